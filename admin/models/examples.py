"""Generates an example of each model in which every field is filled.

Values come from the message templates ("stories") where those have a valid one.
"""

from collections.abc import Iterator
from datetime import datetime
from functools import cache
from typing import Any, Final

import orjson

from admin.models.fields import ModelField, Models
from clientlib.compose import KIND_OF_ROOT, MessageIdentity, new_id, new_message
from examples import MESSAGES
from validators.limits import admit
from validators.manifest import UseCase
from validators.pattern_words import DATE_TIME, example_of
from validators.patterns import matcher

_UNIQUE: Final = "4f0c"
_NUMBER: Final = 1
_FREE: Final = {"note": "contenu libre"}


def example(models: Models, root: str) -> Any:
    """Return an example body for the model with this root element."""
    fields = models.by_name[models.entries[root].model]
    inside: dict[str, list[ModelField]] = {}
    for field in fields.values():
        if field.path:
            inside.setdefault(".".join(field.path[:-1]), []).append(field)
    return _group("", inside, models)


def whole(models: Models, case: UseCase, sender: str, recipient: str) -> bytes:
    """Return a model's example inside an envelope, with a fixed id and date."""
    fresh = MessageIdentity(new_id(sender, _UNIQUE), sender, datetime.fromisoformat(DATE_TIME))
    kind = KIND_OF_ROOT.get(case.root, "Report")
    content = {case.root: example(models, case.root)}
    return new_message(fresh, recipient, kind, "Exercise", content, has_header=case.header)


def text_for(field: ModelField) -> str:
    """Return a text that is valid for the field, or "" if no candidate text is valid."""
    if field.is_date:
        return DATE_TIME
    if field.codes:
        codes = [code for code in field.codes if admit(field.limits, len(code))] or field.codes
        return next((text for text in _story_values_of(field) if text in codes), codes[0])
    matches = matcher(field.pattern) if field.pattern else lambda _: True
    fitting = (
        text for text in _texts(field) if text and admit(field.limits, len(text)) and matches(text)
    )
    return next(fitting, "")


def _texts(field: ModelField) -> Iterator[str]:
    """Yield candidate texts for a field, the most realistic first."""
    if field.is_day:
        moment = datetime.fromisoformat(DATE_TIME)
        yield from (
            moment.replace(year).date().isoformat() for year in range(moment.year, 1900, -1)
        )
    if field.path[-1:] == ("age",):
        yield _age()
    yield from (text for text in _story_values_of(field) if isinstance(text, str))
    yield (plain := example_of(field.pattern) if field.pattern else field.french)
    for limit in field.limits:
        length = int(limit.number)
        if limit.is_lower:  # a pattern may let any of the characters repeat
            start = plain or "x"
            yield from (
                start[:at] + start[at] * (length - len(start)) + start[at:]
                for at in range(len(start))[::-1]
            )
        else:
            yield plain[:length]


def _age() -> str:
    """Return the age of the example's patient, which must agree with the date of birth."""
    born = datetime.fromisoformat(_story_values()["birthDate",][0])
    now = datetime.fromisoformat(DATE_TIME)
    is_before_birthday = (now.month, now.day) < (born.month, born.day)
    return f"P{now.year - born.year - is_before_birthday}Y"


def _group(path: str, inside: dict[str, list[ModelField]], models: Models) -> dict[str, Any]:
    example_object: dict[str, Any] = {} if path in inside else dict(_FREE)
    for field in inside.get(path, ()):
        value = (
            _group(field.name, inside, models)
            if field.kind == "group"
            else value_for(field, models)
        )
        example_object[field.path[-1]] = [value] * max(1, field.fewest) if field.is_list else value
        if field.path[-1] == "label":
            code = next(
                (each for each in inside[path] if each.path[-1] == "code" and each.nomenclature),
                None,
            )
            example_object["label"] = (
                models.codes_of(code.nomenclature).get(example_object["code"], value)
                if code
                else value
            )
    return example_object


def value_for(field: ModelField, models: Models) -> Any:
    """Return a valid value for a field that is not a group."""
    if field.kind == "text":
        listed = (
            models.codes_of(field.nomenclature)
            if field.nomenclature and field.codes is None
            else {}
        )
        text = text_for(field)
        return text if text in listed or not listed else next(iter(listed))
    if field.kind == "boolean":
        return next((each for each in _story_values_of(field) if isinstance(each, bool)), False)
    number = next((each for each in _story_values_of(field) if type(each) in (int, float)), _NUMBER)
    return _within(int(number) if field.kind == "integer" else number, field)


def _within(wanted: float, field: ModelField) -> float:
    """Return `wanted` if the field's limits allow it, or else a number at or near those limits.

    If the limits allow none of the numbers tried, `wanted` is returned all the same.
    """
    ends = [limit.number for limit in field.limits]
    near = (wanted, *ends, *(end + step for end in ends for step in (1, -1)), sum(ends) / 2)
    return next((number for number in near if admit(field.limits, number)), wanted)


def _story_values_of(field: ModelField) -> tuple[Any, ...]:
    is_patient_id_of_v1 = field.path[-1:] == ("idPat",)
    return _story_values().get(("patientId",) if is_patient_id_of_v1 else field.path[-2:], ())


@cache
def _story_values() -> dict[tuple[str, ...], tuple[Any, ...]]:
    """Collect the values in all message templates.

    Each value is indexed twice: by the last two names of its path, and by the last name alone.
    """
    found: dict[tuple[str, ...], dict[Any, None]] = {}
    for file in sorted(MESSAGES.glob("stories/*.json")):
        if file.name != "index.json":
            for way, value in _leaves((), orjson.loads(file.read_bytes())):
                found.setdefault(way, {})[value] = None
                found.setdefault(way[-1:], {})[value] = None
    return {way: tuple(values) for way, values in found.items()}


def _leaves(way: tuple[str, ...], value: Any) -> Iterator[tuple[tuple[str, ...], Any]]:
    if isinstance(value, dict):
        for inner, each in value.items():
            yield from _leaves((*way[-1:], inner), each)
    elif isinstance(value, list):
        for each in value:
            yield from _leaves(way, each)
    else:
        yield way, value
