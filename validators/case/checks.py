"""Finds the contradictions within one message, without looking at the rest of its case."""

import re
import unicodedata
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Any, Final

from validators import Pack
from validators.case.fields import JsonField
from validators.case.sentences import contradiction
from validators.case.state import Contradiction, Position
from validators.model import Text, find_node

CLOCK_TOLERANCE_SECONDS: Final = 300
"""How far two clocks may differ before a time counts as wrong."""
_DAYS_IN_UNIT: Final = {"Y": 365.25, "M": 30.44, "W": 7, "D": 1}

# These fields date something that has happened. Others, such as an appointment's `start`, may lie
# ahead.
_PAST_TIMES: Final = (
    *(
        "creation",
        "created",
        "reception",
        "datetime",
        "obsDatime",
        "receptionDatetime",
        "creationDate",
        "decisionDate",
    ),
    *(
        "departSmur",
        "arrivedSmur",
        "departLocation",
        "arrivedDestination",
        "teamAvailable",
        "returnSmur",
    ),
    *("CREATION", "DECL_DATIME", "OBS_DATIME"),
)
# South, north, west and east, in degrees. With its coordinates swapped, none of these lies in a
# French territory.
_TERRITORIES: Final = {
    "mainland and Corsica": (41.0, 51.5, -5.5, 10.0),
    "Antilles": (14.3, 18.2, -63.2, -60.7),
    "Guyane": (2.0, 5.9, -54.7, -51.5),
    "Réunion": (-21.5, -20.8, 55.1, 55.9),
    "Mayotte": (-13.1, -12.5, 44.9, 45.4),
    "Saint-Pierre-et-Miquelon": (46.7, 47.2, -56.5, -56.1),
}
_EARLIEST_MIDNIGHT: Final = "T00:00:00+14:00"
_TIME_FIELDS: Final = frozenset(_PAST_TIMES)
_LATITUDES: Final = ("lat", "LAT")
_CHECKED_FIELDS: Final = frozenset((*_PAST_TIMES, "birthDate", *_LATITUDES, "code"))
"""`check_use_case` finds no contradiction in an object that has none of these fields."""
_NOT_ALPHANUMERIC: Final = re.compile(r"[\W_]+")


def check_envelope(
    message_id: str, envelope: JsonField, now_seconds: float
) -> Iterator[Contradiction]:
    """Yield a contradiction if the envelope says that it was sent in the future."""
    if _is_future(envelope.text("dateTimeSent"), now_seconds):
        yield contradiction(message_id, envelope.get("dateTimeSent").path, "future_time")


def check_header(
    message_id: str, envelope: JsonField, header: JsonField
) -> Iterator[Contradiction]:
    """Yield a contradiction for each field of the header (RC-DE) that differs from the envelope.

    A field that either side lacks is skipped. Times may differ by `CLOCK_TOLERANCE_SECONDS`.
    """

    def differs(in_header: str, in_envelope: str) -> bool:
        return bool(in_header and in_envelope) and in_header != in_envelope

    sent_at = header.seconds("sentAt")
    sent = envelope.seconds("dateTimeSent")
    recipients = [_client_id(each) for each in header.each("recipient")]
    addressee = envelope.text("descriptor.explicitAddress.explicitAddressValue")
    # The envelope has no equivalent of the header's status "System".
    status = "" if header.text("status") == "System" else header.text("status")
    disagreements = {
        ("messageId", "distributionID"): differs(
            header.text("messageId"), envelope.text("distributionID")
        ),
        ("sender.URI", "senderID"): differs(
            _client_id(header.get("sender")), envelope.text("senderID")
        ),
        ("sentAt", "dateTimeSent"): bool(
            sent_at and sent and abs(sent_at - sent) > CLOCK_TOLERANCE_SECONDS
        ),
        ("kind", "distributionKind"): differs(
            header.text("kind"), envelope.text("distributionKind")
        ),
        ("status", "distributionStatus"): differs(status, envelope.text("distributionStatus")),
        ("recipient", "explicitAddressValue"): bool(recipients and addressee)
        and addressee not in recipients,
    }
    for (in_header, in_envelope), disagrees in disagreements.items():
        if disagrees:
            yield contradiction(
                message_id, header.get(in_header).path, "envelope_mismatch", field=in_envelope
            )


def check_use_case(
    message_id: str, root: str, body: JsonField, now_seconds: float, packs: Sequence[Pack]
) -> Iterator[Contradiction]:
    """Yield the contradictions in a message's content, whose root element is `root`.

    They are times in the future, impossible positions, and labels that belong to another code.
    """
    for dotted, trail, fields in body.objects_with(_CHECKED_FIELDS):
        for name in _future_fields(fields, now_seconds):
            yield contradiction(message_id, f"{body.path_of(trail)}.{name}", "future_time")
        if not fields.keys().isdisjoint(_LATITUDES):
            position = position_of(JsonField(fields))
            if position is not None and not _is_possible(position):
                yield contradiction(message_id, body.path_of(trail), "impossible_position")
        if "code" in fields:
            nomenclature = _nomenclature_against(JsonField(fields), root, dotted, packs)
            if nomenclature:
                path = f"{body.path_of(trail)}.label"
                yield contradiction(
                    message_id, path, "label_of_another_code", nomenclature=nomenclature
                )


def _future_fields(fields: dict[str, Any], now_seconds: float) -> list[str]:
    """Return the names of an object's fields that date a past event in the future."""
    names = [
        name
        for name in _TIME_FIELDS.intersection(fields)
        if _is_future(JsonField(fields[name]).text(), now_seconds)
    ]
    names.sort(key=_PAST_TIMES.index)
    if "birthDate" in fields and _is_future_day(JsonField(fields["birthDate"]).text(), now_seconds):
        names.append("birthDate")
    return names


def position_of(coordinates: JsonField) -> Position | None:
    """Return the position in an object with a latitude and a longitude; None for other values."""
    lat = coordinates.get(*_LATITUDES).value
    if not isinstance(lat, int | float):
        return None
    lon = coordinates.get("lon", "LONG").value
    return Position(lat, lon) if isinstance(lon, int | float) else None


def _client_id(party: JsonField) -> str:
    return party.text("URI").rpartition(":")[2]


def _is_future(time: str, now_seconds: float) -> bool:
    seconds = JsonField(time).seconds()
    return seconds is not None and seconds > now_seconds + CLOCK_TOLERANCE_SECONDS


def _is_future_day(date: str, now_seconds: float) -> bool:
    """Return whether a date is still in the future in every time zone, since it names none."""
    return _is_future(date.partition("T")[0] + _EARLIEST_MIDNIGHT, now_seconds)


def _is_possible(position: Position) -> bool:
    is_on_the_globe = abs(position.lat) <= 90 and abs(position.lon) <= 180
    is_unset = position.lat == 0 and position.lon == 0
    is_swapped = any(
        south <= position.lon <= north and west <= position.lat <= east
        for south, north, west, east in _TERRITORIES.values()
    )
    return is_on_the_globe and not is_unset and not is_swapped


def _nomenclature_against(coded: JsonField, root: str, dotted: str, packs: Sequence[Pack]) -> str:
    """Return the name of a code list in which this label belongs to a different code, or "".

    The result is "" if any pack gives the label to this code. The label of a parent code is
    accepted too. A label that is in no code list is the sender's own wording, and contradicts
    nothing.
    """
    code = coded.text("code")
    label = coded.text("label")
    against = ""
    for pack in packs:
        node = find_node(pack.class_of(root), f"{dotted}.code")
        if not isinstance(node, Text) or node.nomenclature is None:
            continue
        if (code, label) in _published(pack, node.nomenclature):
            return ""  # the usual case, which needs no normalising
        owners = _codes_by_label(pack, node.nomenclature).get(_plain(label), ())
        if code in owners:
            return ""
        if any(not _is_within(code, owner) for owner in owners):
            against = node.nomenclature
    return against


def _is_within(code: str, family: str) -> bool:
    """Return whether a code is a sub-code of `family`, as C02.07.01 is of C02.07.00.

    The family's label is then also correct for the code.
    """
    return code.startswith(re.sub(r"(\.00)+$", "", family) + ".")


@lru_cache(maxsize=64)
def _published(pack: Pack, nomenclature: str) -> frozenset[tuple[str, str]]:
    """Return each code of a list with its label, if that label has a letter or a digit."""
    codes = pack.nomenclatures[nomenclature]
    return frozenset((each.code, each.label) for each in codes if _plain(each.label))


@lru_cache(maxsize=64)
def _codes_by_label(pack: Pack, nomenclature: str) -> dict[str, list[str]]:
    codes: dict[str, list[str]] = {}
    for each in pack.nomenclatures[nomenclature]:
        codes.setdefault(_plain(each.label), []).append(each.code)
    codes.pop("", None)
    return codes


def _plain(label: str) -> str:
    """Normalise a label for comparison: remove case, accents, spaces and punctuation."""
    return _NOT_ALPHANUMERIC.sub("", unicodedata.normalize("NFKD", label.casefold()))


def is_age_possible(
    age: str, birth_date: str, opened_seconds: float | None, now_seconds: float
) -> bool:
    """Return whether a person born on this day had this age at some time since the case opened.

    `age` is a duration such as "P67Y". It may be rounded, so it may be off by one of its units
    and 2 %. The result is True if a value cannot be read, or if the birth date is in the future.
    """
    written = re.fullmatch(r"P(\d{1,4})([YMWD])", age)
    born_seconds = JsonField(f"{birth_date}T00:00:00+00:00").seconds()
    if written is None or born_seconds is None or born_seconds > now_seconds:
        return True
    unit_seconds = _DAYS_IN_UNIT[written[2]] * 86_400
    age_seconds = int(written[1]) * unit_seconds
    margin_seconds = unit_seconds + age_seconds / 50 + 86_400
    youngest_seconds = 0 if opened_seconds is None else opened_seconds - born_seconds
    oldest_seconds = now_seconds - born_seconds
    return youngest_seconds - margin_seconds <= age_seconds <= oldest_seconds + margin_seconds
