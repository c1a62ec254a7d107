"""Formats the connection sheet: what a client's software vendor needs to connect."""

from datetime import datetime

from msgspec import Struct

from clientlib.acknowledge import acknowledgement
from clientlib.compose import MessageIdentity, new_id, readdress, sample_case
from clientlib.messages import summary
from clientlib.send import CONFIRM_TIMEOUT_SECONDS, publish_key
from router import names
from router.core.directory.clients import Client, Format
from router.core.directory.vhost_view import Directory
from router.core.message.formats import JSON_TYPE, XML_TYPE
from router.settings.config import Config
from router.settings.sections import host_and_port
from validators import Pack

_KINDS = {
    names.MESSAGE: "Report, Update, Cancel",
    names.ACK: "Ack",
    names.INFO: "Error; the hub's error reports too",
}


class SampleMessage(Struct, frozen=True):
    """A valid message with which a client can test its connection. It is marked as an exercise."""

    kind: str
    body: bytes


def sheet(config: Config, vhost: str, client: Client, sample_of: SampleMessage | None) -> str:
    """Format what a vendor needs to connect to one vhost: address, names, limits and a sample."""
    broker = config.broker
    delivery = config.delivery
    topology = config.topology
    by_password = bool(config.directory.clients_password_file)
    login = (
        "password"
        if by_password
        else "certificate whose CN it is (TLS 1.2 or newer, SASL EXTERNAL)"
    )
    content_type = JSON_TYPE if client.wire_format is Format.JSON else XML_TYPE
    facts = [
        ("address", broker.public_address or host_and_port(broker.host, broker.port)),
        ("vhost", vhost),
        *(("user", f"{user}, by {login}") for user in client.users),
        (
            "publish to",
            f"exchange {names.ENTRANCE}, persistent, content_type {content_type}, UTF-8",
        ),
        *(
            (f"  {kind}", f"key {publish_key(client, kind)}  ({_KINDS[kind]})")
            for kind in names.KINDS
        ),
        (
            "  confirms",
            "the hub has a message once its publish is confirmed; "
            f"when no confirm comes for {CONFIRM_TIMEOUT_SECONDS:.0f} s, "
            "connect anew and send it again as it is",
        ),
        ("read from", "its own queues, which are there; it declares nothing"),
        *((f"  {kind}", f"queue {client.inbox(kind)}") for kind in names.KINDS),
        ("distributionID", f"{client.id}_<an id of its own>"),
        (
            "connections",
            f"at most {topology.client_max_connections}, "
            f"with {topology.max_channels()} channels in all",
        ),
        ("largest body", f"{delivery.max_message_bytes} bytes"),
        (
            "an inbox keeps",
            f"{names.KEPT_MAX_MS // 1000} s, and at most {topology.inbox_max_bytes} bytes",
        ),
    ]
    lines = [f"{name:<16} {text}" for name, text in facts]
    if sample_of is not None:
        lines += [
            f"sample, with the key {publish_key(client, sample_of.kind)}:",
            sample_of.body.decode(),
        ]
    return "\n".join(lines)


def sheet_with_sample(
    config: Config, directory: Directory, client_id: str, pack: Pack, unique: str, now: datetime
) -> str:
    """Format a client's connection sheet, with a sample message that the hub will forward.

    The sample is addressed to the client itself. For a partner hub, it is addressed to a client of
    the kind of emergency service (health, fire, police) that this hub serves. The sheet has no
    sample if there is no such client, or if the pack accepts no sample.
    """
    client = directory.by_id[client_id]
    own = [other.id for other in directory.clients if other.is_of(directory.force)]
    recipient = client.id if client.id in own else next(iter(own), "")
    return sheet(
        config,
        directory.vhost,
        client,
        sample_for(client, recipient, pack, unique, now) if recipient else None,
    )


def sample_for(
    client: Client, recipient: str, pack: Pack, unique: str, now: datetime
) -> SampleMessage | None:
    """Build a sample message in the client's format that the model pack accepts.

    The sample is a case, or else an acknowledgement; None if the pack refuses both. `now` must have
    a UTC offset, and `unique` becomes the end of the message's id.
    """
    case = readdress(
        sample_case(), MessageIdentity(new_id(client.id, unique), client.id, now), recipient
    )
    answered = readdress(
        case, MessageIdentity(new_id(recipient, unique), recipient, now), client.id
    )
    _, answer = acknowledgement(summary(answered), client.id, unique, now, step="")
    for kind, body in ((names.MESSAGE, case), (names.ACK, answer)):
        if not pack.validate_message(body).faults:
            return SampleMessage(
                kind, body if client.wire_format is Format.JSON else pack.xml.write_message(body)
            )
    return None
