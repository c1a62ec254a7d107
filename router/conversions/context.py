"""Defines the state that the rules of one conversion share, and helpers to access nested fields."""

import re
from collections.abc import Callable
from functools import lru_cache
from hashlib import blake2b
from typing import Any, Final

from msgspec import Struct

from router.conversions.size_budget import SizeBudget

Element = dict[str, Any]
FieldPath = tuple[str, ...]
"""The path to a field, as a tuple of field names."""
ALERT_NOTES: Final = "initialAlert.notes"
MEDICAL_NOTES: Final = "medicalNote"
LATER_CALLS: Final = "newAlert"
_LETTERS: Final = bytes(b"abcdefghijklmnopqrstuvwxyz0123456789"[byte % 36] for byte in range(256))
"""A translation table that turns the bytes of a hash into lower-case letters and digits."""
PART_SUFFIX: Final = ":hub-"
"""The suffix, followed by a number, in the ids of the parts of a message that was split.

The second message gets the id `<original id>:hub-2`, the third `<original id>:hub-3`, and so on.
"""
_CAN_BEGIN_ID: Final = re.compile(r"[\w-]+(\.[\w-]+){2,7}", re.ASCII).fullmatch
_MADE: Final = re.compile(rf"{PART_SUFFIX}\d+\Z").search


def own_id(identifier: str) -> str:
    """Return the id that the sender gave its message, without the hub's `:hub-<number>` suffix."""
    found = PART_SUFFIX in identifier and _MADE(identifier)
    return identifier[: found.start()] if found else identifier


def about_call(text: str, call_id: str) -> str:
    """Append the id of a follow-up call (`newAlert`) to a text about that call."""
    return f"{text} (appel {call_id})"


def _make_stamp(creation: str, case_id: str) -> str:
    hashed = blake2b(case_id.encode("utf-8", "surrogatepass"), digest_size=4).digest()
    time = "".join(filter(str.isdecimal, creation[:19]))
    return f"{time}-{hashed.translate(_LETTERS).decode('ascii')}"


class Context(Struct):
    """The state that the rules share while they convert one message.

    `lost` and `filled` are dicts used as ordered sets. They hold field names, never payload values.
    """

    root: Element
    """The body of the use case that is being converted."""
    identifier: str
    sender: str
    recipient: str
    sent: str
    budget: SizeBudget
    lost: dict[str, None] = {}
    """The fields whose values were removed or changed for the recipient."""
    filled: dict[str, None] = {}
    """The fields whose values the hub supplied, because the sender gave none."""
    outer: Element = {}
    """The parent of the list that the current `each` rule iterates over."""
    note_owner: str = ""
    """The prefix of the ids of medical notes that the hub adds, if the case names no owner.

    When it is empty, the sender's id is used.
    """
    note_ids: tuple[str, str] = ("patientId", "medicalNoteId")
    """The names of two fields of a medical note: the patient's id, and the note's own id."""
    may_have_marks: bool = False
    """Whether the content comes from the fire service and may hold a mark (see `marks.disarm`)."""
    hashes: dict[int, blake2b] = {}
    """A cache of the hash of the message's id, by digest length, so that an id is hashed once."""
    stamps: dict[tuple[str, str], str] = {}
    """A cache of the stamp (see `expand`), by the case's creation time and id."""

    def derive_id(self, place: str, length: int) -> str:
        """Return letters and digits for a new id, made only from the message's id and `place`."""
        if length not in self.hashes:
            self.hashes[length] = blake2b(
                f"{self.identifier}|".encode("utf-8", "surrogatepass"), digest_size=length
            )
        hashed = self.hashes[length].copy()
        hashed.update(place.encode())
        return hashed.digest().translate(_LETTERS).decode("ascii")

    def expand(self, template: str) -> str:
        """Replace the placeholders `{recipient}` and `{stamp}` in a template.

        The stamp depends on the case's creation time and id, so all messages of a case share it.
        """
        if "{" not in template:
            return template
        if "{stamp" not in template:
            return template.format(recipient=self.recipient)
        case = self.root.get("creation", ""), self.root.get("caseId", "")
        if case not in self.stamps:
            self.stamps[case] = _make_stamp(*case)
        return template.format(recipient=self.recipient, stamp=self.stamps[case])

    def write_note(self, element: Element, into: str, text: str) -> None:
        """Append a text to the free-text field `into` of an element.

        `into` has one of these forms:

        - `a.b`: a string field, which gets the text as a new line;
        - `x[]`: a list of texts in the element;
        - `../x[]`: a list of texts in `outer`;
        - `/x[]`: a list of texts at the root of the use case.

        If `into` is empty, or names the notes of an absent initial alert, add a medical note
        instead. A text that is moved out of a patient, a decision or a follow-up call names its
        origin.
        """
        if into == ALERT_NOTES and type(alert := self.root.get("initialAlert")) is dict:
            alert.setdefault("notes", []).append({"freetext": text})
        elif not into or into == ALERT_NOTES:
            self._write_medical_note(element, text)
        elif into.endswith("[]"):
            start, slash, name = into[:-2].rpartition("/")
            if start:
                holder = self.outer
            elif slash:
                holder = self.root
            else:
                holder = element
            is_later_call = "id" in element and element is not self.root.get("initialAlert")
            if slash and is_later_call:
                text = about_call(text, element["id"])
            holder.setdefault(name, []).append(text)
        else:
            way = split_path(into)
            before = get(element, way)
            put(element, way, f"{before}\n{text}" if before else text)

    def write_first(self, element: Element, into: str, text: str) -> None:
        """Put a text before the notes of the initial alert, or before a string field's lines."""
        way = split_path(into)
        if into == ALERT_NOTES:
            put(element, way, [{"freetext": text}, *(get(element, way) or ())])
        else:
            after = get(element, way)
            put(element, way, f"{text}\n{after}" if after else text)

    def _write_medical_note(self, element: Element, text: str) -> None:
        notes = self.root.setdefault(MEDICAL_NOTES, [])
        patient = element.get("patientId") or element.get("idPat") or ""
        patient_field, id_field = self.note_ids
        has_usual_form = ".patient." in patient
        about = {patient_field: patient} if has_usual_form else {}
        if patient and not has_usual_form:  # the note's field would refuse this id
            text += f" (patient {patient})"
        if "decisionType" in element and "creation" in element:  # a decision has no id
            text += f" (décision {element['decisionType']} du {element['creation']})"
        case_owner = self.root.get("owner") or self.note_owner or self.sender
        owner = ".".join(patient.split(".", 3)[:3]) if has_usual_form else case_owner
        owner = owner if _CAN_BEGIN_ID(owner) else self.note_owner or self.sender
        self.budget.take(len(owner) + len(patient))  # each note repeats them
        identifier = f"{owner}.medicalNote.{self.derive_id(f'medicalNote[{len(notes)}]', 7)}"
        notes.append(
            {**about, id_field: identifier, "freetext": text, "operator": {"role": "INCONNU"}}
        )
        self.filled[f"medicalNote.{id_field}"] = self.filled["medicalNote.operator.role"] = None


Rule = Callable[[Element, Context], None]


def find_messages(envelope: Element) -> list[Element]:
    """Return the `message` object (header and use case) of each content element of an envelope."""
    return [
        content["jsonContent"]["embeddedJsonContent"]["message"] for content in envelope["content"]
    ]


@lru_cache(maxsize=256)
def split_path(path: str) -> FieldPath:
    """Return the names in a dotted path that a rule gives."""
    return tuple(path.split("."))


def get(element: Element, way: FieldPath) -> Any:
    """Return the value at a path, or None."""
    value: Any = element
    for name in way:
        if type(value) is not dict or (value := value.get(name)) is None:
            return None
    return value


def put(element: Element, way: FieldPath, value: Any) -> None:
    """Write a value, and create the objects on its path."""
    for name in way[:-1]:
        element = element.setdefault(name, {})
    element[way[-1]] = value


def take(element: Element, way: FieldPath) -> Any:
    """Remove and return the value at a path, or None. Remove the objects that this leaves empty."""
    if len(way) == 1:
        return element.pop(way[0], None)
    holder: Any = element
    for name in way[:-1]:
        if name not in holder or type(holder := holder[name]) is not dict:
            return None
    found = holder.pop(way[-1], None)
    if not holder and found is not None:
        take(element, way[:-1])
    return found
