"""A client's connection sheet: the values that its editor must configure, and which first steps already work."""

from contextlib import suppress
from typing import Final

from msgspec import Struct

from admin.watch.state import State
from client.send import publish_key
from ihm.hub import Hub
from ihm.parties import Party
from router import names
from router.broker.management import ManagementError, monitor_api
from router.core.clients import Format
from router.core.formats import JSON_TYPE, XML_TYPE
from router.settings.config import Config
from router.settings.sections import host_and_port

OUR_CONNECTIONS: Final = "hubex client "
"""What the names of `client.connect.client_login` begin with."""
ARRIVED: Final = (State.DELIVERED, State.ACKNOWLEDGED, State.FAILED)


def facts(config: Config, party: Party) -> list[tuple[str, str]]:
    """Return the values that an editor copies into the software, each with the key of its label."""
    client, broker = party.client, config.broker
    return [
        ("address", broker.public_address or host_and_port(broker.host, broker.port)),
        ("vhost", party.vhost),
        ("user", client.id),
        ("exchange", names.ENTRANCE),
        *((f"key_{kind}", publish_key(client, kind)) for kind in names.KINDS),
        *((f"queue_{kind}", client.inbox(kind)) for kind in names.KINDS),
        ("content_type", JSON_TYPE if client.wire_format is Format.JSON else XML_TYPE),
        ("distribution_id", f"{client.id}_…"),
        ("largest", str(config.delivery.max_message_bytes)),
    ]


class Step(Struct, frozen=True):
    """One step of the checklist. `name` is the key of its label, and `what` the evidence."""

    name: str
    done: bool
    what: str = ""


def connection_steps(config: Config, party: Party, read_here: bool) -> list[Step]:
    """Check whether the client's own software is connected and reads its three inboxes. Blocks.

    Without the management API, neither counts as done. `read_here` means that this program is the reader.
    """
    api = monitor_api(config)
    by, readers = "", 0
    with suppress(ManagementError, KeyError, TypeError):
        for connection in api.get("connections") if api is not None else ():
            properties = connection.get("client_properties") or {}
            is_ours = str(properties.get("connection_name")).startswith(OUR_CONNECTIONS)
            if connection.get("user") == party.client.id and connection.get("vhost") == party.vhost and not is_ours:
                secured = "TLS" if connection.get("ssl") else "sans TLS / no TLS"
                by = " ".join(filter(None, (properties.get("product"), properties.get("version"), f"({secured})")))
        for inbox in party.client.inboxes if api is not None and not read_here else ():
            readers += bool(api and api.get("queues", party.vhost, inbox).get("consumers"))
    return [Step("connected", bool(by), by), Step("reads", readers == len(party.client.inboxes), f"{readers}/3")]


def message_steps(hub: Hub, party: Party) -> list[Step]:
    """Check whether a first message was accepted, received and acknowledged."""
    messages = hub.history.messages(party.vhost, party.client.id)
    sent = [message for message in messages if message.sender == party.client.id]
    received = [message for message in messages if message.recipient == party.client.id]
    return [
        Step("firstAccepted", any(message.state in ARRIVED for message in sent)),
        Step("firstReceived", any(message.state in ARRIVED for message in received)),
        Step("firstAcknowledged", any(message.state == State.ACKNOWLEDGED for message in received)),
    ]
