"""Asks the broker whether a client's own software is connected.

A connection belongs to the software if it uses one of the client's logins and is not the page's.
"""

from typing import Final

from msgspec import Struct

from router.broker.management import ManagementError, monitor_api
from router.core.directory.clients import Client
from router.settings.config import Config

PAGE_CONNECTION_NAME: Final = "hubex ihm page"
"""The name of each connection by which the page reads or sends as a client."""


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
        listed = api.get("connections", columns="name,user,vhost,ssl,client_properties")
    except ManagementError:
        return None
    connections = []
    for connection in listed:
        properties = connection.get("client_properties") or {}
        if (
            connection.get("user") in client.users
            and properties.get("connection_name") != PAGE_CONNECTION_NAME
        ):
            words = " ".join(
                str(properties[key])[:80]
                for key in ("connection_name", "product", "version")
                if properties.get(key)
            )
            connections.append(
                SoftwareConnection(
                    connection.get("name", ""),
                    connection.get("vhost", ""),
                    words or "?",
                    bool(connection.get("ssl")),
                )
            )
    return connections
