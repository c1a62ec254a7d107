"""Generates the messages of a load: thousands of valid bodies, and ten kinds of invalid ones.

The distributionID of a message is `<senderID>_<number>`. The same seed, times, client and number
always give the same message.
"""

import json
import re
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta, timezone
from functools import lru_cache
from random import Random
from typing import Any, Final
from zlib import crc32

import orjson
from msgspec import Struct
from msgspec.structs import replace

from bench.messages.templates import SampleFile, fill, grow, load_samples
from router.conversions.convert import Conversion, Side
from router.conversions.refusals import NotConvertible
from router.conversions.rules import load_rules
from router.names import INFO, KIND_OF_DISTRIBUTION
from router.settings.pack_folders import shipped_packs
from validators import load_pack

BODIES_MIN: Final = 5_000
"""The number of different bodies in a mix: enough to defeat any cache in a router or broker."""
JSON_TYPE = "application/json"
XML_TYPE = "application/xml"
PACK: Final = shipped_packs() / "v3"
"""The model pack of all samples."""
NOBODY: Final = "fr.health.bench.nobody"
"""The id of a recipient that has no inbox and is in no directory."""

HEADLINE: Final[Mapping[str, float]] = {"rc-eda-road": 1.0, "rc-eda-fire": 1.0, "rc-eda-faint": 1.0}
"""The default mix, with the weight of each sample: cases (RC-EDA) of 3.3 KB on average."""
FIRST_PACK: Final[Mapping[str, float]] = {**HEADLINE, "rc-ref": 1.5, "rs-error": 0.5}
"""A mix of cases, acknowledgements and error reports: the types of the first model pack."""
MIXES: Final[Mapping[str, Mapping[str, float]]] = {
    "rc-eda": HEADLINE,
    "first": FIRST_PACK,
    "all": {},
}
"""The weight of each sample, by the mix's name. An empty mix uses all samples equally."""

INVALID: Final[Mapping[str, int]] = {
    "content_type": 101,
    "truncated": 102,
    "not_utf8": 102,
    "missing_field": 300,
    "unknown_field": 300,
    "wrong_type": 300,
    "wrong_sender": 200,
    "not_persistent": 100,
    "expired": 400,
    "no_inbox": 501,
}
"""The status code with which the hub must refuse each kind of invalid message."""
_WAYS: Final = tuple(INVALID)

_ID = "@ID@"
_FROM = "@FROM@"
_TO = "@TO@"
"""`_ID`, `_FROM` and `_TO` stand for the id, the sender and the recipient in a template."""
_ESCAPED_SHARE: Final = 1 / 8
"""The share of bodies written with spaces and escaped non-ASCII letters, as many libraries do."""
_REFERENCE: Final = re.compile(rb'(reference\b[^>{]*[>{]\s*["<]distributionID(?:": ?"|>))[^"<]*')
_TAIL_BYTES: Final = 7
"""The length of `}}}}}]}`, which ends every body by closing the content and its wrappers."""


class LoadMessage(Struct, frozen=True):
    """A message for the load generator to publish.

    `kind` selects its routing key and inbox. `refusal` is the status code with which the hub must
    refuse it, or 0 if the message is valid.
    """

    body: bytes
    kind: str
    content_type: str
    delivery_mode: int
    refusal: int
    is_case: bool = False


class Template(Struct, frozen=True):
    """A message body with placeholders for the id, the sender and the recipient.

    Its dates are written in a time zone that is `offset_hours` ahead of UTC.
    """

    model: str
    kind: str
    body: bytes
    offset_hours: int

    def filled(self, sender: str, recipient: str, number: int) -> bytes:
        """Return the body with its placeholders replaced."""
        body = self.body.replace(_ID.encode(), f"{sender}_{number}".encode())
        return body.replace(_FROM.encode(), sender.encode()).replace(
            _TO.encode(), recipient.encode()
        )


class Bodies:
    """Generates the messages of a run from a fixed set of templates.

    `started` (epoch seconds) is the default dateTimeSent. A body smaller than `size_bytes` is
    padded in a free-text field, if it has one. With `xml`, each message is also available as XML.
    `pack` is the shipped version of the models in which they are written. Raises ValueError for a
    mix with a sample that is unknown, or that this version lacks.
    """

    def __init__(
        self,
        seed: int,
        started: float,
        mix: Mapping[str, float] = HEADLINE,
        invalid_share: float = 0.0,
        count: int = BODIES_MIN,
        size_bytes: int = 0,
        xml: bool = False,
        pack: str = PACK.name,
    ) -> None:
        self._seed = seed
        self._started = int(started)
        self._invalid_share = invalid_share
        self.templates = make_templates(seed, started, mix, count, size_bytes)
        if pack != PACK.name:
            self.templates = _converted(self.templates, pack)
        self._as_xml: list[Template] = []
        if xml:
            write = load_pack(shipped_packs() / pack).xml.write_message
            self._as_xml = [replace(each, body=write(each.body)) for each in self.templates]

    def message(
        self,
        client: int,
        sender: str,
        recipient: str,
        number: int,
        like: int | None = None,
        xml: bool = False,
        sent_at: float | None = None,
    ) -> LoadMessage:
        """Return message `number` of the client with index `client`.

        For a resend, `like` is the original's number. `sent_at` is the dateTimeSent, in epoch
        seconds. Invalid messages are always JSON.
        """
        original = number if like is None else like
        index = self._index(client, original)
        # Never make an error report invalid: the hub notifies nobody when it refuses one, so the
        # ledger would count it as lost.
        defect = "" if self.templates[index].kind == INFO else self._way(client, original)
        in_xml = xml and not defect
        template = (self._as_xml if in_xml else self.templates)[index]
        body = template.filled(sender, NOBODY if defect == "no_inbox" else recipient, number)
        if sent_at is not None:
            hours = template.offset_hours
            # The envelope's dateTimeSent, and the header's sentAt if it has one.
            body = body.replace(
                _date(self._started, hours).encode(), _date(int(sent_at), hours).encode(), 2
            )
        content_type = XML_TYPE if in_xml else JSON_TYPE
        message = LoadMessage(body, template.kind, content_type, 2, 0, "-EDA" in template.model)
        return spoil(message, defect) if defect else message

    def one_of_each_model(self, client: int) -> list[int]:
        """Return a value of `like` for each type of message in the mix."""
        numbers = range(1, len(self.templates) + 1)
        by_model = {self.templates[self._index(client, each)].model: each for each in numbers}
        return list(by_model.values())

    def _index(self, client: int, number: int) -> int:
        # A prime step visits all bodies before it repeats one, and clients start far apart.
        return (number * 7919 + client * 104_729) % len(self.templates)

    def _way(self, client: int, number: int) -> str:
        """Return the message's defect (a key of `INVALID`), or "" if it is valid.

        A hash spreads the invalid messages evenly.
        """
        mixed = crc32(f"{self._seed} {client} {number}".encode())
        is_invalid = (mixed & 0xFFFF) / 0x10000 < self._invalid_share
        return _WAYS[(mixed >> 16) % len(_WAYS)] if is_invalid else ""


def make_templates(
    seed: int, started: float, mix: Mapping[str, float], count: int, size_bytes: int = 0
) -> tuple[Template, ...]:
    """Generate `count` different bodies in the proportions of the mix, shuffled."""
    samples = load_samples()
    weights = mix or dict.fromkeys(samples, 1.0)
    if unknown := sorted(set(weights) - set(samples)):
        raise ValueError(f"no sample called {', '.join(unknown)}; there are {', '.join(samples)}")
    chance = Random(seed)
    names = chance.choices(list(weights), list(weights.values()), k=count)
    seen: set[bytes] = set()
    return tuple(_distinct(samples[name], started, chance, seen, size_bytes) for name in names)


def _converted(templates: Iterable[Template], pack: str) -> tuple[Template, ...]:
    """Rewrite the templates for an older version of the models. Raises ValueError."""
    rules = load_rules(shipped_packs())
    target = load_pack(shipped_packs() / pack)
    convert = Conversion(rules, Side(PACK.name), Side(pack), target, load_pack(PACK)).convert
    converted = []
    for template in templates:
        try:
            converted.append(replace(template, body=convert(template.body).messages[0]))
        except NotConvertible:
            raise ValueError(f"the mix's {template.model} cannot be written in {pack}") from None
    return tuple(converted)


def _distinct(
    sample: SampleFile, started: float, chance: Random, seen: set[bytes], size_bytes: int
) -> Template:
    while True:
        offset_hours = chance.choice((0, 1, 2))
        document = _document(sample, int(started), offset_hours, chance)
        if size_bytes:
            grow(document, size_bytes - len(orjson.dumps(document)), chance)
        body = _write(document, chance)
        if body not in seen:
            seen.add(body)
            return Template(
                sample.model, KIND_OF_DISTRIBUTION[document["distributionKind"]], body, offset_hours
            )


@lru_cache(maxsize=64)
def _date(epoch_seconds: int, offset_hours: int) -> str:
    return datetime.fromtimestamp(
        epoch_seconds, timezone(timedelta(hours=offset_hours))
    ).isoformat()


def _document(
    sample: SampleFile, started: int, offset_hours: int, chance: Random
) -> dict[str, Any]:
    sent = _date(started, offset_hours)
    kind = fill(sample.kind, chance)
    header: dict[str, Any] = {}
    if sample.header:
        header = {
            "messageId": _ID,
            "sender": {"name": _FROM, "URI": f"hubex:{_FROM}"},
            "sentAt": sent,
            "kind": kind,
            "status": "Actual",
            "recipient": [{"name": _TO, "URI": f"hubex:{_TO}"}],
        }
    message = {**header, **fill(sample.message, chance)}
    return {
        "distributionID": _ID,
        "senderID": _FROM,
        "dateTimeSent": sent,
        "dateTimeExpires": _date(started + 3600 * chance.choice((10, 20, 72)), offset_hours),
        "distributionStatus": "Actual",
        "distributionKind": kind,
        "descriptor": {
            "language": "fr-FR",
            "explicitAddress": {"explicitAddressScheme": "hubex", "explicitAddressValue": _TO},
        },
        "content": [{"jsonContent": {"embeddedJsonContent": {"message": message}}}],
    }


def _write(document: dict[str, Any], chance: Random) -> bytes:
    if chance.random() < _ESCAPED_SHARE:
        return json.dumps(document).encode()
    return orjson.dumps(document)


def acknowledging(message: LoadMessage, distribution_id: str) -> LoadMessage:
    """Return an acknowledgement (RC-REF), in JSON or XML, with this id as its reference."""
    body = _REFERENCE.sub(lambda found: found[1] + distribution_id.encode(), message.body, 1)
    return replace(message, body=body)


def spoil(message: LoadMessage, defect: str) -> LoadMessage:
    """Give a valid message one of the defects in `INVALID`, and leave its id readable."""
    body = message.body
    content_type = message.content_type
    mode = message.delivery_mode
    if defect == "content_type":
        content_type = "application/octet-stream"
    elif defect == "truncated":
        body = body[: len(body) * 2 // 3]
    elif defect == "not_utf8":
        body = body.replace(b'"fr-FR"', b'"fr-\xff"', 1)
    elif defect == "missing_field":
        body = re.sub(rb'"dateTimeSent": ?"[^"]*", ?', b"", body, count=1)
    elif defect == "unknown_field":
        body = body[:-_TAIL_BYTES] + b',"surplus":1' + body[-_TAIL_BYTES:]
    elif defect == "wrong_type":
        body = body.replace(b'"fr-FR"', b"33", 1)
    elif defect == "wrong_sender":
        body = re.sub(rb'"senderID": ?"[^"]*"', b'"senderID":"%s"' % NOBODY.encode(), body, count=1)
    elif defect == "not_persistent":
        mode = 1
    elif defect == "expired":
        body = re.sub(rb'("dateTimeExpires": ?")20..', rb"\g<1>2020", body, count=1)
    return LoadMessage(body, message.kind, content_type, mode, INVALID[defect])


def parse_mix(text: str) -> Mapping[str, float]:
    """Parse the name of a mix, or `sample=weight,…`. Raises ValueError."""
    named = MIXES.get(text)
    if named is not None:
        return named
    try:
        return dict(_weights(text.split(",")))
    except ValueError:
        raise ValueError(
            f"a mix is one of {', '.join(MIXES)} or sample=weight,…, not {text!r}"
        ) from None


def _weights(parts: Iterable[str]) -> Iterable[tuple[str, float]]:
    for part in parts:
        name, _, weight = part.partition("=")
        if not 0 < float(weight or 1) < 1e6:
            raise ValueError
        yield name.strip(), float(weight or 1)
