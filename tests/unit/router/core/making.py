"""Builds clients, rules, messages and deliveries for the unit tests of the core and session."""

from collections.abc import Sequence
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any, ClassVar

import msgspec
import orjson
from msgspec.structs import replace
from pamqp.commands import Basic
from pamqp.header import ContentHeader

import schemas
from router import names
from router.amqp.properties import parse
from router.conversions.convert import Side
from router.core.directory.clients import Client, Format, Naming
from router.core.directory.sharing import OPEN
from router.core.directory.version import Content, next_version
from router.core.directory.vhost_view import Directory
from router.core.directory.vhosts import Vhost
from router.core.publishing.outputs import Output, build_report
from router.core.routing.decisions import Decision, OtherVhost, Rules
from router.core.routing.delivery import Delivery, Role
from router.core.routing.parking import report_due
from tests.unit.router.conversions.making import conversion
from validators import Pack, Verdict, load_pack
from validators.manifest import Manifest
from validators.xml import XmlForm

NOW = 1_750_000_000.0
"""2025-06-15T15:06:40Z, the wall clock of the tests."""
DAY_SECONDS = 86_400
MAX_MESSAGE_BYTES = 64 * 1024

SDIS = Client("fr.fire.nexsis.sdis-50", format=Format.JSON)
FIRE = Client("fr.fire.hub", naming=Naming.FLAT, format=Format.JSON)
SAMU = Client("fr.health.hub.samu050")
SAMU2 = Client("fr.health.samu76")
FLAT = Client("fr.health.flat", naming=Naming.FLAT)
XML = Client("fr.health.xml", format=Format.XML)
POLICE = Client("fr.police.hub", format=Format.JSON)
CLIENTS = (SDIS, FIRE, SAMU, SAMU2, FLAT, XML, POLICE)


@cache
def pack() -> Pack:
    """Return the model pack that ships with the hub."""
    return load_pack(Path(schemas.__path__[0]) / "v3")


class EasyPack:
    """A fake pack that accepts any content as RS-ERROR or RC-REF, to test the later steps."""

    renames: ClassVar[dict[str, Any]] = {}

    def validate_content(self, content: bytes | msgspec.Raw) -> Verdict:
        return Verdict(("RS-ERROR" if b'"error":' in bytes(content) else "RC-REF",))

    def validate_message(self, body: bytes, value: Any = None) -> Verdict:
        return Verdict(())

    @property
    def manifest(self) -> Manifest:
        return pack().manifest

    @property
    def xml(self) -> XmlForm:
        return pack().xml


def rules(pack_in_use: Any = None, clients: tuple[Client, ...] = CLIENTS, **changes: Any) -> Rules:
    """Return the rules of the test vhost, with the shipped pack unless another is given."""
    values: dict[str, Any] = {
        "vhost": "test",
        "directory": Directory(clients, "test"),
        "pack": pack_in_use or pack(),
        "max_message_bytes": MAX_MESSAGE_BYTES,
        "inbox_ttl_ms": DAY_SECONDS * 1000,
        "sharing": OPEN,
    }
    return Rules(**{**values, **changes})


def rules_between(
    here: Side, there: Side, clients: Sequence[Client], others: Sequence[Client]
) -> Rules:
    """Return the rules of vhost "test" with `clients`, and of a vhost "there" with `others`."""
    vhosts = (Vhost("test", "v3", here.perimeter), Vhost("there", "v3", there.perimeter))
    placed = [
        replace(each, vhosts=(name,))
        for name, some in (("test", clients), ("there", others))
        for each in some
    ]
    version = next_version(
        None, Content(tuple(placed), vhosts=vhosts), by="a test", at=datetime.now(UTC)
    )
    directories = version.directories(names.DEFAULT_HUB_ID)
    other = OtherVhost("there", directories["there"], pack(), conversion(here, there))
    return rules(pack(), directory=directories["test"], other_vhosts={"there": other})


def when(seconds_from_now: float) -> str:
    """Return a date-time in the models' format, at an offset in seconds from `NOW`."""
    return datetime.fromtimestamp(NOW + seconds_from_now, UTC).strftime("%Y-%m-%dT%H:%M:%S+00:00")


def reference(**fields: Any) -> dict[str, Any]:
    """Return a content element with a complete acknowledgement (RC-REF)."""
    message = {
        "messageId": "m-1",
        "sender": {"name": "samu050", "URI": "hubex:fr.health.hub.samu050"},
        "sentAt": when(0),
        "kind": "Ack",
        "status": "Actual",
        "recipient": [{"name": "sdis-50", "URI": "hubex:fr.fire.nexsis.sdis-50"}],
        "reference": {"distributionID": "fr.fire.nexsis.sdis-50_1", **fields},
    }
    return {"jsonContent": {"embeddedJsonContent": {"message": message}}}


def error(**fields: Any) -> dict[str, Any]:
    """Return a content element with a complete error report (RS-ERROR)."""
    code = {"statusCode": 300, "statusString": "INVALID_MESSAGE"}
    said = {
        "errorCode": code,
        "errorCause": "c",
        "referencedDistributionID": "fr.fire.nexsis.sdis-50_1",
        **fields,
    }
    return {"jsonContent": {"embeddedJsonContent": {"message": {"error": said}}}}


def content_of(kind: str) -> list[dict[str, Any]]:
    """Return valid content for a distributionKind."""
    return [error() if kind == "Error" else reference()]


def envelope(
    sender: Client | str = SAMU, recipient: Client | str = SDIS, **changes: Any
) -> dict[str, Any]:
    """Return a complete message as a dictionary. Passing None for a field removes that field."""
    sender_id = sender if isinstance(sender, str) else sender.id
    value = {
        "distributionID": f"{sender_id}_1",
        "senderID": sender_id,
        "dateTimeSent": when(0),
        "dateTimeExpires": when(3600),
        "distributionStatus": "Actual",
        "distributionKind": "Report",
        "descriptor": {
            "language": "fr-FR",
            "explicitAddress": {
                "explicitAddressScheme": "hubex",
                "explicitAddressValue": recipient if isinstance(recipient, str) else recipient.id,
            },
        },
        "content": [reference()],
    }
    return {name: found for name, found in {**value, **changes}.items() if found is not None}


def body(sender: Client | str = SAMU, recipient: Client | str = SDIS, **changes: Any) -> bytes:
    """Return the result of `envelope` as JSON bytes."""
    return orjson.dumps(envelope(sender, recipient, **changes))


def raw_properties(**values: Any) -> bytes:
    """Encode AMQP properties, by default JSON and persistent. None omits a property."""
    values = {"content_type": "application/json", "delivery_mode": 2, **values}
    return ContentHeader(0, 0, Basic.Properties(**values)).marshal()[12:]


def decoded(first: bytes, last: bytes) -> Basic.Properties:
    """Return an output's properties as the recipient would parse them, with publish number 1."""
    read = ContentHeader()
    read.unmarshal(
        b"\x00\x3c\x00\x00" + bytes(8) + first + b"\x00\x00\x00\x00\x00\x00\x00\x01" + last
    )
    parse(first + b"\x00\x00\x00\x00\x00\x00\x00\x01" + last)  # both must be of one mind
    return read.properties


def delivery(
    payload: bytes,
    key: str = SAMU.publish_keys[0],
    *,
    role: Role = Role.DISPATCH,
    queue: str | None = None,
    tag: int = 1,
    redelivered: bool = False,
    exchange: str = names.ENTRANCE,
    raw: bytes | None = None,
    received_at: float = 100.0,
    **values: Any,
) -> Delivery:
    """Return a delivery; by default a client's message in that client's dispatch queue."""
    return Delivery(
        queue=queue
        or names.dispatch_queue(names.sender_of(key)[0].encode(errors="replace").decode()),
        role=role,
        tag=tag,
        redelivered=redelivered,
        exchange=exchange,
        routing_key=key,
        raw_properties=raw_properties(**values) if raw is None else raw,
        body=payload,
        received_at=received_at,
    )


def published_by(key: str = SAMU.publish_keys[0]) -> dict[str, str]:
    """Return the hub headers that name the publishing client and the kind of its routing key."""
    client_id, kind = names.sender_of(key)
    return {names.HEADER_CLIENT: client_id, **({names.HEADER_PUBLISHED: kind} if kind else {})}


def from_hub(payload: bytes, key: str = SAMU.publish_keys[0], **values: Any) -> Delivery:
    """Return a delivery that the hub put back into a dispatch queue, after a retry or a replay."""
    headers = {**published_by(key), **values.pop("headers", {})}
    queue = names.dispatch_queue(names.sender_of(key)[0])
    values.setdefault("queue", queue)
    return delivery(payload, queue, exchange=names.SHARD_EXCHANGE, headers=headers, **values)


def report_for(given: Delivery, decision: Decision, in_force: Rules, now: float) -> Output | None:
    """Return the error report that a decision needs, as the pipeline makes it; None if nobody gets
    one."""
    given.decision = decision
    said = report_due(given)
    return (
        None
        if said is None or said.client is None
        else build_report(given, said, said.client, in_force, now)
    )
