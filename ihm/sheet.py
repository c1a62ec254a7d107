"""A client's connection sheet: the values that its editor must configure, and which first steps already work."""

from contextlib import suppress

from msgspec import Struct

from client.connect import CLIENT_NAME_PREFIX
from client.send import publish_key
from ihm.history import Software
from ihm.parties import Party
from router import names
from router.broker.management import ManagementError, monitor_api
from router.core.clients import Format
from router.core.formats import JSON_TYPE, XML_TYPE
from router.settings.config import Config
from router.settings.sections import host_and_port


def facts(config: Config, party: Party, robot: str) -> list[tuple[str, str]]:
    """Return the values that an editor copies into the software, each with the key of its label."""
    client, broker = party.client, config.broker
    return [
        ("address", broker.public_address or host_and_port(broker.host, broker.port)),
        ("vhost", party.vhost),
        ("user", client.id),
        ("exchange", names.ENTRANCE),
        *((f"key_{kind}", publish_key(client, kind)) for kind in names.KINDS),
        *((f"queue_{kind}", client.inbox(kind)) for kind in names.KINDS),
        *[("firstRecipient", robot)] * bool(robot),
        ("content_type", JSON_TYPE if client.wire_format is Format.JSON else XML_TYPE),
        ("distribution_id", f"{client.id}_…"),
        ("largest", str(config.delivery.max_message_bytes)),
    ]


class Step(Struct, frozen=True):
    """One step of the checklist. `name` is the key of its label, and `what` the evidence."""

    name: str
    done: bool
    what: str = ""


def software_connection(config: Config, party: Party) -> tuple[str, int]:
    """Return the name of the client's own software if it is connected, and how many inboxes it reads. Blocks.

    Without the management API, nothing is known: ("", 0).
    """
    api = monitor_api(config)
    if api is None:
        return "", 0
    by, readers = "", 0
    with suppress(ManagementError, KeyError, TypeError):
        own = set()
        for connection in api.get("connections"):
            properties = connection.get("client_properties") or {}
            is_ours = str(properties.get("connection_name")).startswith(CLIENT_NAME_PREFIX)
            if connection.get("user") == party.client.id and connection.get("vhost") == party.vhost and not is_ours:
                secured = "TLS" if connection.get("ssl") else "sans TLS / no TLS"
                by = " ".join(filter(None, (properties.get("product"), properties.get("version"), f"({secured})")))
                own.add(connection["name"])
        for inbox in party.client.inboxes if own else ():
            consumers = api.get("queues", party.vhost, inbox)["consumer_details"]
            readers += any(consumer["channel_details"]["connection_name"] in own for consumer in consumers)
    return by, readers


def checklist(by: str, readers: int, software: Software) -> list[Step]:
    """Return the first steps, each done only by the client's own software. `by` and `readers` are its connection's."""
    reads = readers == len(names.KINDS)
    return [
        Step("connected", bool(by), by),
        Step("reads", reads, f"{readers}/{len(names.KINDS)}"),
        Step("firstAccepted", software.has_sent),
        Step("firstReceived", software.has_acknowledged or (reads and software.has_mail)),
        Step("firstAcknowledged", software.has_acknowledged),
    ]
