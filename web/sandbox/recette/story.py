"""Checks a vendor's message against the earlier messages of its run (the "story"). No I/O.

`comparison` looks at one message alone. This module reads the message after the earlier ones, as a
recipient would, and reports where it contradicts itself or them
(docs/reference/acceptance-book.md#the-story).
"""

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final

from msgspec import Struct

from clientlib.messages import use_case_of
from validators import Pack
from validators.case import Case, Contradiction, Position, fold_case
from validators.case.checks import CLOCK_TOLERANCE_SECONDS
from validators.case.fields import JsonField
from web.sandbox.recette.texts import as_seen
from web.sandbox.recette.values import (
    SAME_PLACE_DEGREES,
    FieldPath,
    Value,
    ValueOutcome,
    changed,
    family_of,
    leaves,
    moment_of,
    path_of,
)

Content = dict[str, Any]
"""The content of a message, as `{root element: body}`."""

MESSAGE_PATH: Final = "$.content[0].jsonContent.embeddedJsonContent.message"
_KEPT_CHARACTERS: Final = 300
_COMPARED_CHARACTERS: Final = 200
"""How much of two texts is compared.

This is less than is kept, because ignored blanks shift the place at which a text was cut.
"""
_THIS_MESSAGE: Final = "this message"
_SUBJECTS: Final = {
    **dict.fromkeys(("createCase", "createCaseHealth", "createCaseHealthUpdate"), "case"),
    **dict.fromkeys(("resourcesInfo", "resourcesInfoCisu"), "vehicles"),
    "resourcesRequest": "request",
}
"""What each message type is about. Types with the same subject have the same fields for it."""
_IDS_OF_ELEMENTS: Final = {
    "patient": ("patientId", "idPat"),
    "medicalNote": ("medicalNoteId", "idObs"),
    **dict.fromkeys(("resource", "mobilizedResource"), ("resourceId",)),
}
_EXPECTED_TO_CHANGE: Final = frozenset(("freetext", "state", "position", "coord"))
_STATUS_ROOTS: Final = ("resourcesInfo", "resourcesInfoCisu", "resourcesStatus")


class Story(Struct, frozen=True):
    """The earlier steps of a run, against which a new message is checked.

    `told` has each content that was sent, with whether the vendor sent it. `in_book` has the book's
    files of the same steps, followed by the file of the step that is being checked.
    """

    told: Sequence[tuple[Content, bool]]
    in_book: Sequence[Content]
    pack: Pack
    now_seconds: float

    def believed_after(self, content: Content) -> Case:
        """Return the state of the case after the earlier steps and this content.

        The robot's messages about vehicles and their statuses are left out.
        """
        # The robot's statuses may be dated a little ahead, so `times` compares those with a
        # tolerance.
        earlier = [
            each
            for each, is_editors in self.told
            if is_editors or next(iter(each)) not in _STATUS_ROOTS
        ]
        return fold_case(
            [*earlier, {"distributionID": _THIS_MESSAGE} | content], self.now_seconds, [self.pack]
        )


def abridged(content: Content) -> Content:
    """Return a copy of a content with its long texts cut, for storage in a run."""
    texts = {
        place: value[:_KEPT_CHARACTERS]
        for place, value in leaves(content)
        if isinstance(value, str)
    }
    shorter: Content = changed(content, texts)
    return shorter


def envelope_faults(
    envelope: dict[str, Any], run_started_at: float, now_seconds: float
) -> list[Value]:
    """Return a failed value for each contradiction within an envelope and its header.

    A message also fails if it is dated before the run began, or has more than one content.
    """
    # Without a pack, no use case is read.
    found = fold_case([envelope], now_seconds, packs=()).contradictions
    faults = _differences(found, envelope)

    sent = JsonField(envelope).get("dateTimeSent")
    sent_seconds = sent.seconds()
    if sent_seconds is not None and sent_seconds < run_started_at - CLOCK_TOLERANCE_SECONDS:
        why = (
            "Ce message est daté d'avant le début du cas : "
            "vérifiez l'horloge et le fuseau horaire.",
            "This message is dated before the case began: check the clock and the time zone.",
        )
        faults.append(Value(sent.path, ValueOutcome.CONTRADICTION, received=sent.value, why=why))

    # A step is compared with the first use case alone, but the partner may read them all.
    for block in JsonField(envelope).each("content")[1:]:
        why = (
            "Aucune étape ne demande ce contenu de plus.",
            "No step asks for this further content.",
        )
        for root in use_case_of({"content": [block.value]}):
            faults.append(Value(block.path, ValueOutcome.CONTRADICTION, received=root, why=why))
    return faults


def story_faults(story: Story, content: Content, extras: Sequence[FieldPath]) -> list[Value]:
    """Return a failed value for each contradiction that a content adds to the earlier steps.

    `extras` are the paths in `content` of the fields that the step does not ask for.
    """
    content = abridged(content)
    believed = story.believed_after(content)
    faults = [
        *_new_contradictions(story, content, believed),
        *_contradicting_extras(story, content, extras),
    ]
    if extras:
        asked_for = story.believed_after(_without(content, set(extras)))
        faults += _changes_of_state(next(iter(content)), asked_for, believed)
    return faults


def _without(value: Any, fields: set[FieldPath], place: FieldPath = ()) -> Any:
    if isinstance(value, dict):
        kept = (name for name in value if (*place, name) not in fields)
        return {name: _without(value[name], fields, (*place, name)) for name in kept}
    if isinstance(value, list):
        return [_without(inner, fields, (*place, at)) for at, inner in enumerate(value)]
    return value


def _differences(contradictions: Sequence[Contradiction], message: dict[str, Any]) -> list[Value]:
    return [
        Value(
            each.path.replace(MESSAGE_PATH, "$"),
            ValueOutcome.CONTRADICTION,
            received=_value_at(each.path, message),
            why=(_as_sentence(each.fr), _as_sentence(each.en)),
        )
        for each in contradictions
    ]


def _as_sentence(text: str) -> str:
    return f"{text[0].upper()}{text[1:]}."


def _value_at(path: str, value: Any) -> Any:
    for name, index in re.findall(r"\.(\w+)|\[(\d+)\]", path):
        if isinstance(value, list):
            value = value[int(index)]
        elif isinstance(value, dict):
            value = value.get(name)
        else:
            value = None
    return value


def _new_contradictions(story: Story, content: Content, believed: Case) -> list[Value]:
    """Return the contradictions of this message, except those that the book's own file has."""
    *earlier, due = story.in_book
    by_the_book = fold_case(
        [*earlier, {"distributionID": _THIS_MESSAGE} | due], float("inf"), [story.pack]
    )
    excused = {
        _without_indices(each)
        for each in by_the_book.contradictions
        if each.message_id == _THIS_MESSAGE
    }
    # The book's times and ages were true when it was written, and a tester may copy them.
    times_of_the_book = [
        value
        for place, value in leaves(due)
        if moment_of(place, value) or place[-1] in ("age", "birthDate")
    ]
    found = [
        each
        for each in believed.contradictions
        if each.message_id == _THIS_MESSAGE and _without_indices(each) not in excused
    ]
    return [each for each in _differences(found, content) if each.received not in times_of_the_book]


def _without_indices(contradiction: Contradiction) -> tuple[str, str]:
    return contradiction.rule, re.sub(r"\[\d+\]", "", contradiction.path)


def _contradicting_extras(
    story: Story, content: Content, extras: Sequence[FieldPath]
) -> Iterator[Value]:
    """Yield a failed value for each extra field that contradicts an earlier message."""
    earlier_values: dict[FieldPath, list[Any]] = {}
    for earlier, _ in story.told:
        # One message may give a fact several values: a published file gives one id to two notes.
        in_message: dict[FieldPath, list[Any]] = {}
        for fact, _, value in _facts(earlier):
            in_message.setdefault(fact, []).append(value)
        earlier_values |= in_message
    extra_places = set(extras)
    why = (
        "L'étape ne demande pas ce champ, et il contredit un message précédent.",
        "The step does not ask for this field, and it contradicts an earlier message.",
    )
    for fact, place, value in _facts(content):
        is_extra = any(place[:length] in extra_places for length in range(len(place) + 1))
        if (
            is_extra
            and fact in earlier_values
            and _plain(value) not in map(_plain, earlier_values[fact])
        ):
            yield Value(
                path_of(place), ValueOutcome.CONTRADICTION, earlier_values[fact][-1], value, why
            )


def _plain(value: Any) -> Any:
    return as_seen(value)[:_COMPARED_CHARACTERS] if isinstance(value, str) else value


def _facts(content: Content) -> Iterator[tuple[FieldPath, FieldPath, Any]]:
    """Yield (name, path, value) for each field that should stay the same between messages.

    A name is like a path, but identifies a list element by its id, and so is the same in every
    message. Elements without an id are skipped, because they add to a list and replace nothing.
    """
    ((root, body),) = content.items()
    if root not in _SUBJECTS:
        return
    subject = _SUBJECTS[root], JsonField(body).text("request.requestId")
    waiting: list[tuple[FieldPath, FieldPath, Any]] = [(subject, (root,), body)]
    while waiting:
        fact, place, value = waiting.pop()
        if isinstance(value, dict):
            # A code says what its label says, and each side words its labels.
            names = value.keys() - _EXPECTED_TO_CHANGE - ({"label"} if "code" in value else set())
            if "medicalNote" in place:  # another text under a note's id replaces that note
                names |= value.keys() & {"freetext"}
            waiting += [
                ((*fact, name), (*place, name), value[name]) for name in sorted(names, reverse=True)
            ]
        elif isinstance(value, list):
            for at, element in enumerate(value):
                ids = [element.get(name) for name in _IDS_OF_ELEMENTS.get(str(place[-1]), ())]
                waiting += [((*fact, str(each)), (*place, at), element) for each in ids if each]
        elif not moment_of(place, value) and family_of(place) not in ("local", "free"):
            yield fact, place, value


def _are_apart(one: Position, other: Position) -> bool:
    return max(abs(one.lat - other.lat), abs(one.lon - other.lon)) > SAME_PLACE_DEGREES


def _changes_of_state(root: str, asked_for: Case, believed: Case) -> Iterator[Value]:
    """Yield a failed value for each important change that extra fields make to the case.

    `asked_for` is the case's state without the extra fields, and `believed` is the state with them.
    """

    def change(field: str, due: Any, received: Any, french: str, english: str) -> Value:
        why = (
            f"L'étape ne demande pas ce champ, et il {french}.",
            f"The step does not ask for this field, and it {english}.",
        )
        return Value(f"$.{root}.{field}", ValueOutcome.CONTRADICTION, due, received, why)

    if believed.is_closed and not asked_for.is_closed:
        status = asked_for.status or None
        yield change(
            "qualification.details.status",
            status,
            believed.status,
            "clôt le dossier",
            "closes the case",
        )
    if 0 < len(asked_for.victims) < len(believed.victims):
        counts = len(asked_for.victims), len(believed.victims)
        yield change(
            "patient", *counts, "ajoute un patient au dossier", "adds a patient to the case"
        )
    due_position = asked_for.place.position
    position = believed.place.position
    if due_position and position and _are_apart(due_position, position):
        due_text, text = (f"{each.lat}, {each.lon}" for each in (due_position, position))
        yield change(
            "location.geometry.point.coord", due_text, text, "déplace le dossier", "moves the case"
        )
    cancelled = {request.id for request in asked_for.requests if request.is_cancelled}
    if any(request.is_cancelled and request.id not in cancelled for request in believed.requests):
        yield change("status", None, "ANNULEE", "annule la demande", "cancels the request")
    statuses = {vehicle.id: vehicle.status for vehicle in asked_for.vehicles}
    for vehicle in believed.vehicles:
        due = statuses.get(vehicle.id) or None
        if vehicle.status != (due or "") and (due or vehicle.status == "ANNULE"):
            yield change(
                "resource",
                due,
                vehicle.status,
                "change le statut d'un véhicule",
                "changes a vehicle's status",
            )
