"""A client's connection sheet: the values that its editor must configure, and which first steps already work."""

from contextlib import suppress

from msgspec import Struct

from clientlib.send import publish_key
from ihm.history import Software
from ihm.parties import Party
from ihm.software import software_connections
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
        *(("user", login) for login in client.users),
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


def connected_and_reading(config: Config, party: Party) -> tuple[str, int]:
    """Return the name of the client's own software if it is connected, and how many inboxes it reads. Blocks.

    Without the management API, nothing is proven: ("", 0).
    """
    own = [each for each in software_connections(config, party.client) or () if each.vhost == party.vhost]
    if not own or (api := monitor_api(config)) is None:
        return "", 0
    own_names, readers = {each.name for each in own}, 0
    with suppress(ManagementError, KeyError, TypeError):
        for inbox in party.client.inboxes:
            consumers = api.get("queues", party.vhost, inbox)["consumer_details"]
            readers += any(consumer["channel_details"]["connection_name"] in own_names for consumer in consumers)
    return f"{own[-1].software} ({'TLS' if own[-1].has_tls else 'sans TLS / no TLS'})", readers


def checklist(by: str, readers: int, software: Software) -> list[Step]:
    """Return the first steps, each done only by the client's own software. `by` and `readers` are its connection's."""
    return [
        Step("connected", bool(by), by),
        Step("reads", readers == len(names.KINDS), f"{readers}/{len(names.KINDS)}" if by else ""),
        Step("firstAccepted", software.has_sent),
        Step("firstAnswered", software.was_acknowledged),
        Step("firstAcknowledged", software.has_acknowledged),
    ]
