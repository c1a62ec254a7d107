"""Parses one client's entry in a national file. YAML, Helm values and CSV have the same keys.

Invariant: no key is ignored silently. Each is applied, reported as harmless, or reported as an
error, because an unknown key might decide who receives which messages. This module does no I/O.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from difflib import get_close_matches
from typing import Any, Final

from admin.national.findings import ImportFindings
from admin.national.published import SHORT_NAMES
from router.core.directory.clients import EMAIL_MAX_CHARACTERS, EMAIL_PATTERN, PHONE_PATTERN
from router.names import HEALTH_PREFIX
from validators.java_classes import CLASSES

Facts = dict[str, Any]
"""The parsed values of one client, under the keys of `_READERS` and those from `versions_key`."""

VERSIONS: Final = "versions of "
_HARMLESS: Final = {
    "lrm_test": "lrm_test makes no test client here, and the national test interface can read "
    "only test clients, because it acknowledges automatically. Set `test = true` for each client "
    "that is no real room"
}
_FLAGS: Final = {
    **dict.fromkeys(("true", "1", "yes", "on", "oui", "vrai"), True),
    **dict.fromkeys(("false", "0", "no", "off", "non", "faux"), False),
}
_VERSION: Final = re.compile(r"[A-Za-z0-9]+([.-][A-Za-z0-9]+)*")
_PERIMETER_COLUMN: Final = re.compile(r"(?:p: *)?([0-9]+-[a-z0-9-]+)")
_AS_A_NUMBER: Final = re.compile(r"(33)?[1-9]\d{8}|\d([.,]\d+)?E\+\d+")
"""What a spreadsheet makes of 0233000015 or of +33233000015."""
_HELM_VERSIONS: Final = re.compile(r"(.+)perimeterversions")


class WrongValue(ValueError):
    """A value cannot be used. The text continues a sentence that starts with the value's key."""


def versions_key(perimeter: str) -> str:
    """Return the key in `Facts` for the model versions that a client uses in a perimeter."""
    return VERSIONS + perimeter


def plain(key: object) -> str:
    """Normalise a key as the national hub does (lower case, no `_` or `-`), and drop blanks."""
    return re.sub(r"[\s_-]", "", str(key)).lower()


def text(value: object) -> str:
    """Return a value as a stripped string, and None as "". Raises WrongValue for other types."""
    if value is None or isinstance(value, str):
        return (value or "").strip()
    raise WrongValue("is not a text")


def flag(value: object) -> bool:
    """Parse a yes-or-no value; an empty value is false. Raises WrongValue."""
    if (found := _FLAGS.get(text(value).lower() or "false")) is None:
        raise WrongValue(f"is {value!r}, not true or false")
    return found


def texts(value: object) -> tuple[str, ...]:
    """Return the items of a list, or of a comma-separated string. Raises WrongValue."""
    if isinstance(value, dict):
        raise WrongValue("is not a list")
    items = value if isinstance(value, list) else text(value).split(",")
    return tuple(filter(None, map(text, items)))


def phone(value: object) -> str:
    """Return a telephone number with plain blanks. Raises WrongValue."""
    number = " ".join(text(value).removeprefix("'").split())
    if _AS_A_NUMBER.fullmatch(number):
        raise WrongValue(
            f"is {number!r}: a spreadsheet has taken it for a number, and dropped its 0 or +; "
            "write it with blanks"
        )
    if not re.fullmatch(PHONE_PATTERN, number):
        raise WrongValue(f"is {number!r}, not a telephone number")
    return number


def email(value: object) -> str:
    """Return one email address, or "". Raises WrongValue."""
    address = text(value).removeprefix("mailto:")
    if not re.fullmatch(EMAIL_PATTERN, address) or len(address) > EMAIL_MAX_CHARACTERS:
        raise WrongValue(f"is {address!r}, not one email address")
    return address


def use_cases(value: object) -> tuple[str, ...]:
    """Translate the national hub's Java class names for message types into hubex's names."""
    known = {name.lower(): cases for name, cases in CLASSES.items()}
    names = texts(value)
    if unknown := [
        f"{name}{suggestion(name, CLASSES)}" for name in names if name.lower() not in known
    ]:
        raise WrongValue(f"has the unknown class {', '.join(unknown)}")
    return tuple(dict.fromkeys(case for name in names for case in known[name.lower()]))


def suggestion(given: str, known: Mapping[str, object]) -> str:
    """Return " (name?)" with the known name that is closest to a misspelt one, or ""."""
    return "".join(f" ({near}?)" for near in get_close_matches(given, known, n=1, cutoff=0.8))


def _versions(value: object) -> tuple[str, ...]:
    versions = texts(value)
    if wrong := [version for version in versions if not _VERSION.fullmatch(version)]:
        raise WrongValue(f"has {wrong[0]!r}, which is no version")
    # A client receives in its last version by default, so keep the last occurrence of a version
    # that is listed twice.
    return tuple(dict.fromkeys(reversed(versions)))[::-1]


def _perimeters(value: object) -> Iterator[tuple[str, tuple[str, ...]]]:
    if not isinstance(value, list) or not value:
        raise WrongValue("must list at least one perimeter")
    for item in value:
        table = {plain(key): each for key, each in item.items()} if isinstance(item, dict) else {}
        if unknown := [key for key in table if key not in ("name", "versions")]:
            raise WrongValue(f"has the unknown key {unknown[0]}")
        if not (name := text(table.get("name")).lower()):
            raise WrongValue("has an item without `name`")
        if not (versions := _versions(table.get("versions"))):
            raise WrongValue(f"has {name} without a version")
        yield versions_key(name), versions


def _annuaire(value: object) -> tuple[str, ...] | None:
    """Return the perimeters for which the public list (annuaire) shows a client, or None.

    None means that the client is not listed at all. Raises WrongValue.
    """
    if not isinstance(value, dict):
        if flag(value):
            raise WrongValue("is not a table")
        return None
    flags = {plain(key): flag(each) for key, each in value.items()}
    if unknown := [key for key in flags if key not in SHORT_NAMES]:
        raise WrongValue(f"has the unknown perimeter {unknown[0]}")
    return tuple(perimeter for short, perimeter in SHORT_NAMES.items() if flags.get(short))


def full_id(client_id: str) -> str:
    """Return a client id with the prefix that the national hub's older Helm values leave out.

    An id that contains a dot is returned unchanged.
    """
    return client_id if "." in client_id else HEALTH_PREFIX + client_id


_READERS: Final[Mapping[str, Callable[[object], object]]] = {
    "client_id": text,
    "common_name": text,
    "editor": text,
    "phone": phone,
    "email": email,
    "useXML": flag,
    "directCISU": flag,
    "isLinkedToNexsis": flag,
    "authorized": flag,
    "inhibitedUseCases": use_cases,
    "additional_permissions": lambda value: tuple(map(full_id, texts(value))),
    "client_name": text,
    "client_type": text,
    "annuaire": _annuaire,
}
_KEYS: Final = {plain(key): key for key in (*_READERS, *_HARMLESS, "perimeters")} | {
    **dict.fromkeys(("telephone", "téléphone"), "phone"),
    **dict.fromkeys(("mail", "courriel"), "email"),
}


def absent(key: str) -> object:
    """Return the value that a key has when an entry leaves it out."""
    return _READERS.get(key, _versions)(None)


def read_entry(
    entry: Mapping[Any, object], file: str, place: str, findings: ImportFindings
) -> Facts:
    """Parse a client's entry. An invalid value is added to `findings` as an error and skipped."""
    facts: Facts = {}
    for written, value in entry.items():
        key = _KEYS.get(plain(written), str(written))
        try:
            if key in _HARMLESS:
                findings.unapplied.add(_HARMLESS[key])
            elif (found := _facts_of(key, value)) is not None:
                for name, fact in found:
                    if facts.setdefault(name, fact) != fact:
                        raise WrongValue(f"gives {name} a second time, differently")
            elif value in (None, "", []):
                findings.unapplied.add(f"{file}: the key {key} is unknown, and empty", place)
            else:
                problem = (
                    f"the key {key}{suggestion(key, dict.fromkeys(_KEYS.values()))} is unknown"
                )
                findings.faults.add(
                    f"{file}: {problem}; take it out if it does not decide who gets what", place
                )
        except WrongValue as error:
            findings.faults.add(f"{file}: {written} {error}", place)
    return facts


def _facts_of(key: str, value: object) -> list[tuple[str, object]] | None:
    """Return the (name, value) facts that one key of an entry gives; None for an unknown key."""
    if key in _READERS:
        return [(key, _READERS[key](value))]
    if key == "perimeters":
        return [*_perimeters(value)]
    if column := _PERIMETER_COLUMN.fullmatch(key.lower()):
        return [(versions_key(column[1]), _versions(value))]
    if helm := _HELM_VERSIONS.fullmatch(plain(key)):
        return [(versions_key(SHORT_NAMES.get(helm[1], f"15-{helm[1]}")), _versions(value))]
    return None
