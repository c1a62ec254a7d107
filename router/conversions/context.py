"""The message that rules change, the fields that they lose or fill, and helpers to reach a
field."""

import re
from collections.abc import Callable
from hashlib import blake2b
from typing import Any, Final

from msgspec import Struct

from router.conversions.room import Room

Element = dict[str, Any]
Way = tuple[str, ...]
"""The path to a field, as its names."""
ALERT_NOTES: Final = "initialAlert.notes"
LATER_CALLS: Final = "newAlert"
_LETTERS: Final = bytes(b"abcdefghijklmnopqrstuvwxyz0123456789"[byte % 36] for byte in range(256))
"""Maps each byte to a letter or a digit."""
MARK: Final = ":hub-"
"""When one message becomes several, the second and later ones have this mark and their number
behind its id."""
_CAN_BEGIN_ID: Final = re.compile(r"[\w-]+(\.[\w-]+){2,7}", re.ASCII).fullmatch
_NOT_DIGIT: Final = re.compile(r"\D")
_MADE: Final = re.compile(rf"{MARK}\d+\Z").search


def own_id(identifier: str) -> str:
    """Return the id that the sender gave its message, without the hub's mark."""
    found = _MADE(identifier)
    return identifier[: found.start()] if found else identifier


def about_call(text: str, call_id: str) -> str:
    """Return a text that ends with the id of the later call that it is about."""
    return f"{text} (appel {call_id})"


class Context(Struct):
    """The state of one conversion. `lost` and `filled` are ordered sets of field names, and never
    hold a value."""

    root: Element
    """The body of the use case."""
    identifier: str
    sender: str
    recipient: str
    sent: str
    room: Room
    lost: dict[str, None] = {}
    """The fields that the target does not have as they were."""
    filled: dict[str, None] = {}
    """The fields whose values the hub made up."""
    outer: Element = {}
    """The element whose list the current rule walks."""
    note_owner: str = ""
    """Whose ids the hub's medical notes get, while the case names no owner. Default: the sender."""
    note_ids: tuple[str, str] = ("patientId", "medicalNoteId")
    """What a medical note calls the id of its patient, and its own."""
    hashes: dict[int, blake2b] = {}
    """The hash of the message's id, by digest length. A long id is hashed once, not for each
    note."""

    def derive_id(self, place: str, length: int) -> str:
        """Return letters and digits that depend only on the message's id and on `place`."""
        if length not in self.hashes:
            self.hashes[length] = blake2b(
                f"{self.identifier}|".encode("utf-8", "surrogatepass"), digest_size=length
            )
        hashed = self.hashes[length].copy()
        hashed.update(place.encode())
        return hashed.digest().translate(_LETTERS).decode("ascii")

    def expand(self, template: str) -> str:
        """Replace the placeholders `{recipient}` and `{stamp}`. All messages about one case have
        the same stamp."""
        if "{" not in template:
            return template
        if "{stamp" not in template:
            return template.format(recipient=self.recipient)
        time = _NOT_DIGIT.sub("", self.root.get("creation", "")[:19])
        case = blake2b(
            self.root.get("caseId", "").encode("utf-8", "surrogatepass"), digest_size=4
        ).digest()
        return template.format(
            recipient=self.recipient, stamp=f"{time}-{case.translate(_LETTERS).decode('ascii')}"
        )

    def write_note(self, element: Element, into: str, text: str) -> None:
        """Add a text to the field `into` of the element: `x[]` is a list of texts, `../x[]` one of
        the outer element, `/x[]` one of the use case. Without `into`, or for the notes of an absent
        alert, add a medical note.

        A text that leaves a patient, a decision or a later call says which one it is about.
        """
        if into == ALERT_NOTES and type(alert := self.root.get("initialAlert")) is dict:
            alert.setdefault("notes", []).append({"freetext": text})
        elif not into or into == ALERT_NOTES:
            self._write_medical_note(element, text)
        elif into.endswith("[]"):
            start, slash, name = into[:-2].rpartition("/")
            holder = self.outer if start else self.root if slash else element
            is_later_call = "id" in element and element is not self.root.get("initialAlert")
            if slash and is_later_call:
                text = about_call(text, element["id"])
            holder.setdefault(name, []).append(text)
        else:
            way = tuple(into.split("."))
            before = get(element, way)
            put(element, way, f"{before}\n{text}" if before else text)

    def _write_medical_note(self, element: Element, text: str) -> None:
        notes = self.root.setdefault("medicalNote", [])
        patient = element.get("patientId") or element.get("idPat") or ""
        patient_field, id_field = self.note_ids
        has_usual_form = ".patient." in patient
        about = {patient_field: patient} if has_usual_form else {}
        if patient and not has_usual_form:  # the note's field would refuse this id
            text += f" (patient {patient})"
        if "decisionType" in element and "creation" in element:  # a decision has no id
            text += f" (décision {element['decisionType']} du {element['creation']})"
        case_owner = self.root.get("owner") or self.note_owner or self.sender
        owner = ".".join(patient.split(".")[:3]) if has_usual_form else case_owner
        owner = owner if _CAN_BEGIN_ID(owner) else self.note_owner or self.sender
        self.room.take(len(owner) + len(patient))  # each note repeats them
        identifier = f"{owner}.medicalNote.{self.derive_id(f'medicalNote[{len(notes)}]', 7)}"
        notes.append(
            {**about, id_field: identifier, "freetext": text, "operator": {"role": "INCONNU"}}
        )
        self.filled[f"medicalNote.{id_field}"] = self.filled["medicalNote.operator.role"] = None


Rule = Callable[[Element, Context], None]


def find_messages(envelope: Element) -> list[Element]:
    """Return the header and use case of each content of a whole message."""
    return [
        content["jsonContent"]["embeddedJsonContent"]["message"] for content in envelope["content"]
    ]


def get(element: Element, way: Way) -> Any:
    """Return the value at a path, or None."""
    value: Any = element
    for name in way:
        if type(value) is not dict:
            return None
        value = value.get(name)
    return value


def put(element: Element, way: Way, value: Any) -> None:
    """Write a value, and create the objects on its path."""
    for name in way[:-1]:
        element = element.setdefault(name, {})
    element[way[-1]] = value


def take(element: Element, way: Way) -> Any:
    """Remove and return the value at a path, or None. Remove the objects that this leaves empty."""
    if len(way) == 1:
        return element.pop(way[0], None)
    holder: Any = element
    for name in way[:-1]:
        if type(holder := holder.get(name)) is not dict:
            return None
    found = holder.pop(way[-1], None)
    if not holder and found is not None:
        take(element, way[:-1])
    return found
