"""Asks the broker whether a client's own software is connected.

A connection belongs to the software if it uses one of the client's logins and is not the page's.
"""

from contextlib import suppress
from typing import Any, Final

from msgspec import Struct

from router.broker.listings import client_properties
from router.broker.management import (
    Management,
    ManagementError,
    NotFound,
    UnusableAnswer,
    monitor_api,
)
from router.core.directory.clients import Client
from router.settings.config import Config

PAGE_CONNECTION_NAME: Final = "hubex ihm page"
"""The name of each connection by which the page reads or sends as a client."""
_COLUMNS: Final = "name,user,vhost,ssl"


class SoftwareConnection(Struct, frozen=True):
    """One AMQP connection of a client's software.

    `name` is the broker's name for the connection, and `software` is how the software names itself.
    """

    name: str
    vhost: str
    software: str
    has_tls: bool


def software_connections(config: Config, client: Client) -> list[SoftwareConnection] | None:
    """Return the connections of a client's software, as the management API lists them.

    Return None if that API is not configured or fails. The call blocks.
    """
    if (api := monitor_api(config)) is None:
        return None
    try:
        listed = _connections_of(api, client)
    except ManagementError:
        return None
    connections = []
    for connection in listed:
        if client_properties(connection, "connection_name") == [PAGE_CONNECTION_NAME]:
            continue
        texts = client_properties(connection, "connection_name", "product", "version")
        connections.append(
            SoftwareConnection(
                connection.get("name", ""),
                connection.get("vhost", ""),
                " ".join(text[:80] for text in texts) or "?",
                bool(connection.get("ssl")),
            )
        )
    return connections


def _connections_of(api: Management, client: Client) -> list[dict[str, Any]]:
    """List the connections of a client's logins, each with its properties if the API gives them."""
    with suppress(UnusableAnswer):
        listed = api.get("connections", columns=f"{_COLUMNS},client_properties")
        return [each for each in listed if each.get("user") in client.users]
    # Some client's properties spoil the list. Only the properties tell the page's connections from
    # the software's, so ask for them one connection at a time.
    connections = []
    for each in api.get("connections", columns=_COLUMNS):
        if each.get("user") not in client.users or "name" not in each:
            continue
        try:
            properties = api.get("connections", each["name"], columns="client_properties")
        except NotFound:  # it has closed meanwhile
            continue
        except UnusableAnswer:  # the page's own properties are always usable
            properties = {}
        connections.append({**each, **properties})
    return connections
