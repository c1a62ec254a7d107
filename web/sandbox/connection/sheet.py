"""Builds a client's connection sheet: the values to configure, and a checklist of first steps."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import product

from msgspec import Struct

from clientlib.send import publish_key
from router import names
from router.broker.management import ManagementError
from router.broker.monitor import monitor_of
from router.core.directory.clients import Format
from router.core.message.formats import JSON_TYPE, XML_TYPE
from router.http_client import reused_connections
from router.settings.config import Config
from router.settings.sections import host_and_port
from web.sandbox.connection.software import software_connections
from web.sandbox.messages.rows import Software
from web.shared.parties import Party


def facts(
    config: Config, party: Party, robot: str, receiving_vhosts: Sequence[str]
) -> list[tuple[str, str]]:
    """Return the settings that a vendor copies into the software, as (label key, value) pairs."""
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


class ChecklistStep(Struct, frozen=True):
    """One step of the checklist. `name` is the key of its label, and `what` is the evidence."""

    name: str
    done: bool
    what: str = ""


@reused_connections()
def connected_and_reading(
    config: Config, party: Party, receiving_vhosts: Sequence[str]
) -> tuple[str, dict[str, int]]:
    """Ask the broker whether the client's own software is connected and consuming. Blocks.

    Return the software's name with a note on whether it uses TLS, and the number of inboxes that it
    consumes on each of `receiving_vhosts`. If the software is not connected to the party's vhost,
    or the management API is unavailable, the name is "" and each count is 0.
    """
    connections = software_connections(config, party.client) or ()
    own = [each for each in connections if each.vhost == party.vhost]
    readers = dict.fromkeys(receiving_vhosts, 0)
    if not own or (monitor := monitor_of(config)) is None:
        return "", readers
    own_names = {each.name for each in connections}
    for vhost, inbox in product(receiving_vhosts, party.client.inboxes):
        with suppress(ManagementError):
            consumers = monitor.consumers_of(vhost, inbox)
            readers[vhost] += any(
                each.channel_details.connection_name in own_names for each in consumers
            )
    return f"{own[-1].software} ({'TLS' if own[-1].has_tls else 'sans TLS / no TLS'})", readers


def checklist(by: str, readers: Mapping[str, int], software: Software) -> list[ChecklistStep]:
    """Return the checklist of first steps. Only the client's own software can complete a step.

    `by` and `readers` are the two results of `connected_and_reading`.
    """
    inboxes = len(names.KINDS)
    evidence = ", ".join(f"{count}/{inboxes} ({vhost})" for vhost, count in readers.items())
    return [
        ChecklistStep("connected", bool(by), by),
        ChecklistStep("reads", set(readers.values()) == {inboxes}, evidence if by else ""),
        ChecklistStep("firstAccepted", software.has_sent),
        ChecklistStep("firstAnswered", software.was_acknowledged),
        ChecklistStep("firstAcknowledged", software.has_acknowledged),
    ]
