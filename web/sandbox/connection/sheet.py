"""A client's connection sheet: the values that its editor must configure, and which first steps
already work."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import product

from msgspec import Struct

from clientlib.send import publish_key
from router import names
from router.broker.management import ManagementError, monitor_api
from router.core.directory.clients import Format
from router.core.message.formats import JSON_TYPE, XML_TYPE
from router.settings.config import Config
from router.settings.sections import host_and_port
from web.sandbox.connection.software import software_connections
from web.sandbox.messages.history import Software
from web.shared.parties import Party


def facts(
    config: Config, party: Party, robot: str, receiving_vhosts: Sequence[str]
) -> list[tuple[str, str]]:
    """Return the values that an editor copies into the software, each with the key of its label."""
    client = party.client
    broker = config.broker
    return [
        ("address", broker.public_address or host_and_port(broker.host, broker.port)),
        ("vhost", party.vhost),
        *(("otherVhost", vhost) for vhost in receiving_vhosts if vhost != party.vhost),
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


def connected_and_reading(
    config: Config, party: Party, receiving_vhosts: Sequence[str]
) -> tuple[str, dict[str, int]]:
    """Return the name of the client's own software if it is connected to the party's vhost, and how
    many inboxes it reads on each of `receiving_vhosts`. Blocks.

    Without the management API, nothing is proven: the name is "", and each count is 0.
    """
    connections = software_connections(config, party.client) or ()
    own = [each for each in connections if each.vhost == party.vhost]
    readers = dict.fromkeys(receiving_vhosts, 0)
    if not own or (api := monitor_api(config)) is None:
        return "", readers
    own_names = {each.name for each in connections}
    for vhost, inbox in product(receiving_vhosts, party.client.inboxes):
        with suppress(ManagementError, KeyError, TypeError):
            consumers = api.get("queues", vhost, inbox)["consumer_details"]
            readers[vhost] += any(
                each["channel_details"]["connection_name"] in own_names for each in consumers
            )
    return f"{own[-1].software} ({'TLS' if own[-1].has_tls else 'sans TLS / no TLS'})", readers


def checklist(by: str, readers: Mapping[str, int], software: Software) -> list[Step]:
    """Return the first steps, each done only by the client's own software. `by` and `readers` are
    its connections'."""
    inboxes = len(names.KINDS)
    evidence = ", ".join(f"{count}/{inboxes} ({vhost})" for vhost, count in readers.items())
    return [
        Step("connected", bool(by), by),
        Step("reads", set(readers.values()) == {inboxes}, evidence if by else ""),
        Step("firstAccepted", software.has_sent),
        Step("firstAnswered", software.was_acknowledged),
        Step("firstAcknowledged", software.has_acknowledged),
    ]
