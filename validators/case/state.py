"""The types in which `fold_case` returns the state of a case.

A text that no message provided is "". Times are RFC 3339 strings, as the sender wrote them.
"""

from enum import StrEnum

import msgspec


class CasePart(StrEnum):
    """A part of a case's state. Each type of message changes one part at most."""

    SITUATION = "situation"
    """The reason, the priority, the place, the victims and the notes."""
    REQUESTS = "requests"
    VEHICLES = "vehicles"


class Coded(msgspec.Struct, frozen=True):
    """A code from a national code list, with the label that the sender gave it."""

    code: str
    label: str


class Position(msgspec.Struct, frozen=True):
    """A point in WGS 84 degrees."""

    lat: float
    lon: float


class Place(msgspec.Struct):
    """Where the case happens. `kind` is a label such as "Domicile"."""

    kind: str = ""
    name: str = ""
    address: str = ""
    city: str = ""
    position: Position | None = None


class Note(msgspec.Struct, frozen=True):
    """A medical note, a note of the alert, or a free text. `author` is a name or a role."""

    text: str
    author: str = ""
    at: str = ""
    patient_id: str = ""


class Victim(msgspec.Struct):
    """A patient of the case. `age` is an ISO 8601 duration like "P67Y"; `orientation` is a code."""

    id: str
    name: str = ""
    sex: str = ""
    age: str = ""
    birth_date: str = ""
    care_level: str = ""
    diagnosis: Coded | None = None
    orientation: str = ""
    notes: list[Note] = []


class Vehicle(msgspec.Struct):
    """A vehicle with its newest status. The status's own time decides, not the message order."""

    id: str
    name: str = ""
    type: str = ""
    request_id: str = ""
    status: str = ""
    status_at: str = ""
    is_cancelled: bool = False
    position: Position | None = None


class Answer(msgspec.Struct, frozen=True):
    """An answer to a request for resources, from the client whose id is `sender`.

    `answer` is ACCEPTEE, PARTIELLE, REFUSEE or DIFFEREE (accepted, partly, refused, deferred).
    """

    answer: str
    at: str = ""
    sender: str = ""
    deadline: str = ""
    text: str = ""


class Request(msgspec.Struct):
    """A request for resources. Its answers are in message order, and the last answer counts."""

    id: str
    purpose: str = ""
    at: str = ""
    is_cancelled: bool = False
    answers: list[Answer] = []


class Contradiction(msgspec.Struct, frozen=True):
    """Something in a message that cannot be true. The sentences quote no value of the message.

    `message_id` is the `distributionID`, or "" for content without an envelope. `path` is a JSON
    path like that of a validation fault. `rule` is a key of `validators.case.sentences.SENTENCES`.
    """

    message_id: str
    path: str
    rule: str
    fr: str
    en: str


class Case(msgspec.Struct):
    """The state of an emergency case, as a recipient of all its messages would see it.

    `reason` is the medical reason for the call, or else the nature of the event. `status` is the
    code of the case's state, such as ACTIF. `victim_count` is the fire model's estimate, such as
    PLUSIEURS. `notes` has the notes that belong to no victim. `is_opened` says whether the message
    that creates the case is among the messages.

    `unknown_parts` are the parts of the state of which nothing true can be said. `has_other_models`
    says that some messages, such as reports of interventions, have no defined effect on the state.
    """

    id: str = ""
    is_opened: bool = False
    opened_at: str = ""
    reason: Coded | None = None
    priority: str = ""
    status: str = ""
    is_closed: bool = False
    is_cancelled: bool = False
    place: Place = msgspec.field(default_factory=Place)
    victim_count: str = ""
    victims: list[Victim] = []
    notes: list[Note] = []
    vehicles: list[Vehicle] = []
    requests: list[Request] = []
    contradictions: list[Contradiction] = []
    unknown_parts: set[CasePart] = set()
    has_other_models: bool = False
