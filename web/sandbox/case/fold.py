"""Merges ("folds") the messages of a case into the state that their recipient would have.

A later message replaces the fields that it contains, and leaves the others. No contradiction is
reported if a missing message could explain it: for example, an update whose opening message is not
among the inputs may mention any patient.

The glossary (docs/reference/glossary.md) defines: case, envelope, pack.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Any, Final

from validators import Pack
from web.sandbox.case.checks import check_envelope, check_header, check_use_case, position_of
from web.sandbox.case.fields import Field
from web.sandbox.case.sentences import contradiction
from web.sandbox.case.state import (
    Answer,
    Case,
    Coded,
    Contradiction,
    Note,
    Position,
    Request,
    Vehicle,
    Victim,
)

_OPENINGS: Final = ("createCase", "createCaseHealth")
_CLOSED_STATUSES: Final = ("CLOTURE", "CLASSE", "ARCHIVE")
_IS_GRANTED: Final = {"ACCEPTEE": True, "PARTIELLE": True, "REFUSEE": False}
# The usual order of a vehicle's statuses, in the spellings of all packs.
_WAY_OUT: Final = ("DECISION", "DECLENCHE", "DEPART", "ARRIVE", "ARRIVEE")
_STAGES: Final = (
    *_WAY_OUT,
    *(
        "PEC",
        "BILAN",
        "ORIENTAT",
        "TRANSPOR",
        "TRANSP",
        "ETAPE1",
        "TRANSP2",
        "ETAPE2",
        "TRANSP3",
        "DESTIN",
    ),
    *("FINMED", "FINPEC", "ANNULE", "RETOUR", "RET-BASE", "REN-BASE"),
)

_History = list[tuple[float, Field]]
"""The statuses of one vehicle in one message, each with its epoch seconds."""


def fold_case(messages: Iterable[Any], now_seconds: float, packs: Iterable[Pack]) -> Case:
    """Return the state of a case after these messages, with their contradictions. Never raises.

    `messages` are the parsed JSON envelopes of one case, oldest first, in any pack. A message's
    content under its root element, without an envelope, is accepted too. A duplicate is ignored.

    `now_seconds` is the current epoch time. `packs` are the packs that the messages may be written
    in: they name the message types, and their code lists say which label belongs to which code.
    """
    fold = _Fold(now_seconds, tuple(packs))
    envelopes = [Field(message) for message in messages]
    # An update may overtake the message that opens its case. The opening is still the older of the
    # two.
    opening_index = next((index for index, each in enumerate(envelopes) if _is_opening(each)), 0)
    if opening_index:
        envelopes.insert(0, envelopes.pop(opening_index))
    for envelope in envelopes:
        fold.read(envelope)
    return fold.finish()


class _Fold:
    """Accumulates a case's state: call `read` for each message, and then `finish`."""

    def __init__(self, now_seconds: float, packs: Sequence[Pack]) -> None:
        self._now_seconds = now_seconds
        self._packs = packs
        self._roots = {use_case.root for pack in packs for use_case in pack.manifest.use_cases}
        self._case = Case()
        self._has_health_motive = False
        self._victims: dict[str, Victim] = {}
        self._notes: dict[str | Note, Note] = {}
        self._orientations: dict[str, str] = {}
        self._vehicles: dict[str, Vehicle] = {}
        self._requests: dict[str, Request] = {}
        self._seen_messages: set[str] = set()
        self._seen_statuses: set[tuple[str, str, float]] = set()
        self._position_seconds: dict[str, float] = {}
        """The time of each vehicle's position, by the vehicle's id."""
        self._is_granted: dict[tuple[str, str], bool] = {}
        """Whether the last answer granted a request, by request id and answering client."""
        self._has_patient_list = False
        self._patients_of_updates: list[tuple[str, Contradiction]] = []
        """The patient ids that updates mention, each with the warning for an unknown patient."""
        self._envelope = Field(None)

    def read(self, envelope: Field) -> None:
        self._envelope = envelope
        if self._message_id and self._message_id in self._seen_messages:
            return
        self._seen_messages.add(self._message_id)
        self._case.contradictions += check_envelope(self._message_id, envelope, self._now_seconds)
        for message in _messages_in(envelope):
            self._case.contradictions += check_header(self._message_id, envelope, message)
            for name in message.value if isinstance(message.value, dict) else ():
                if name in self._roots:
                    self._read_use_case(name, message.get(name))

    def finish(self) -> Case:
        case = self._case
        # A note may overtake the update that adds its patient, so the patients of updates are
        # looked up last.
        if self._has_patient_list:
            case.contradictions += [
                found
                for patient, found in self._patients_of_updates
                if patient not in self._victims
            ]
        for note in self._notes.values():
            owner = self._victims.get(note.patient_id, case)
            owner.notes.append(note)
        for victim in self._victims.values():
            victim.orientation = self._orientations.get(victim.id, "")
        case.is_closed = case.status in _CLOSED_STATUSES
        case.victims = list(self._victims.values())
        case.vehicles = list(self._vehicles.values())
        case.requests = list(self._requests.values())
        return case

    @property
    def _message_id(self) -> str:
        return self._envelope.text("distributionID")

    @property
    def _is_cancel(self) -> bool:
        return self._envelope.text("distributionKind") == "Cancel"

    def _warn(self, field: Field, rule: str) -> None:
        self._case.contradictions.append(contradiction(self._message_id, field.path, rule))

    def _read_use_case(self, root: str, body: Field) -> None:
        # Free content has no model, and an error report quotes a message that is not its own.
        if root in ("customContent", "error"):
            return
        self._case.contradictions += check_use_case(
            self._message_id, root, body, self._now_seconds, self._packs
        )
        self._case.id = self._case.id or body.text("caseId")
        match root:
            case "createCase" | "createCaseHealth" | "createCaseHealthUpdate":
                self._read_situation(root, body)
                self._read_place(body)
                self._read_patients(root, body)
            case "resourcesInfo" | "resourcesInfoCisu":
                for resource in body.each("resource", "mobilizedResource"):
                    self._read_vehicle(resource, resource.each("state"))
                    self._patient_meant(root, resource)
            case "resourcesStatus":
                # The first pack has the status beside the vehicle's id, and no `state`.
                self._read_vehicle(body, body.each("state") or [body])
            case "geoPositionsUpdate":
                for position in body.each("position"):
                    self._read_position(position)
            case "resourcesRequest":
                self._read_request(body)
            case "resourcesResponse":
                self._read_answer(body)

    def _read_situation(self, root: str, body: Field) -> None:
        case = self._case
        qualification = body.get("qualification")
        case.priority = qualification.text("details.priority") or case.priority
        case.status = qualification.text("details.status") or case.status
        case.is_opened = case.is_opened or root in _OPENINGS
        case.is_cancelled = case.is_cancelled or self._is_cancel
        case.opened_at = case.opened_at or body.text("creation")
        case.victim_count = qualification.text("victims.count") or case.victim_count

        motives = [
            _coded(each.get("healthMotive")) for each in (qualification, *body.each("patient"))
        ]
        motive = next(filter(None, motives), None)
        if motive is not None:
            case.reason = motive
            self._has_health_motive = True
        elif not self._has_health_motive:
            case.reason = _coded(qualification.get("whatsHappen")) or case.reason

        for alert in (*body.each("initialAlert"), *body.each("newAlert")):
            for each in alert.each("notes"):
                note = Note(each.text("freetext"), at=each.text("creation"))
                self._notes[note] = note

    def _read_place(self, body: Field) -> None:
        place = self._case.place
        location = body.get("location")
        place.kind = body.text("qualification.locationKind.label") or place.kind
        place.name = location.text("name", "locLabel") or place.name
        place.address = (
            location.text("detailedAddress.complete", "detailedAddress.highway.name")
            or place.address
        )
        place.city = location.text("city.name") or place.city
        place.position = position_of(location.get("geometry.point.coord")) or place.position

    def _read_patients(self, root: str, body: Field) -> None:
        self._has_patient_list = self._has_patient_list or root == "createCaseHealth"
        for patient in body.each("patient"):
            self._read_victim(patient)
        for each in body.each("medicalNote"):
            author = each.text("operator.label", "operator.role")
            note = Note(
                each.text("freetext"),
                author,
                each.text("creation"),
                self._patient_meant(root, each),
            )
            self._notes[each.text("medicalNoteId", "idObs") or note] = note
        for decision in body.each("decision"):
            patient_id = self._patient_meant(root, decision)
            if decision.text("orientationType"):
                self._orientations[patient_id] = decision.text("orientationType")

    def _read_victim(self, patient: Field) -> None:
        patient_id = patient.text("patientId", "idPat")
        victim = self._victims.setdefault(patient_id, Victim(patient_id))
        usual = patient.get("identity.nonStrictFeatures")
        official = patient.get("identity.strictFeatures")
        parts = (
            f"{usual.text('firstName')} {usual.text('lastName') or official.text('birthName')}"
        ).strip()
        victim.name = usual.text("complete") or parts or victim.name
        victim.sex = official.text("sex") or victim.sex
        victim.birth_date = official.text("birthDate") or victim.birth_date
        victim.age = patient.text("detail.age") or victim.age
        victim.care_level = patient.text("detail.careLevel") or victim.care_level
        victim.diagnosis = _coded(patient.get("hypothesis.mainDiagnosis")) or victim.diagnosis

    def _patient_meant(self, root: str, item: Field) -> str:
        """Return the patient id in a note, decision or vehicle; warn if the case lacks it."""
        reference = item.get("patientId", "idPat")
        patient_id = reference.text()
        if patient_id and patient_id not in self._victims:
            found = contradiction(self._message_id, reference.path, "unknown_patient")
            if root in _OPENINGS:
                self._case.contradictions.append(found)
            else:
                self._patients_of_updates.append((patient_id, found))
        return patient_id

    def _vehicle(self, vehicle_id: str) -> Vehicle:
        return self._vehicles.setdefault(vehicle_id, Vehicle(vehicle_id))

    def _read_vehicle(self, resource: Field, states: list[Field]) -> None:
        vehicle = self._vehicle(resource.text("resourceId"))
        vehicle.name = resource.text("name") or vehicle.name
        vehicle.type = resource.text("vehicleType", "vehiculeType", "resourceType") or vehicle.type
        vehicle.request_id = resource.text("requestId") or vehicle.request_id
        vehicle.position = (
            _last_position(resource.each("position.coord", "coord")) or vehicle.position
        )

        dated = [
            (seconds, state)
            for state in states
            if (seconds := state.seconds("datetime")) is not None
        ]
        stale = [*_stale_in_history(dated), *self._stale_after_known_status(vehicle, dated)]
        for state in {each.path: each for each in stale}.values():
            self._warn(state.get("datetime"), "stale_status")
        if dated:
            self._keep_newest_status(vehicle, *_newest(dated))
        self._seen_statuses.update(
            (vehicle.id, state.text("status"), seconds) for seconds, state in dated
        )

    def _stale_after_known_status(self, vehicle: Vehicle, dated: _History) -> Iterator[Field]:
        """Yield a vehicle's new statuses that should follow its known one, but predate it."""
        known_seconds = Field(vehicle.status_at).seconds()
        if known_seconds is None or not dated:
            return
        _, newest = _newest(dated)
        for seconds, state in dated:
            # A history may add what happened before the known status. Only on the way out is the
            # order certain.
            follows = state is newest or (
                vehicle.status in _WAY_OUT and _stage(state) > _STAGES.index(vehicle.status)
            )
            if (
                follows
                and seconds < known_seconds
                and not self._is_repeated(vehicle, seconds, state)
            ):
                yield state

    def _is_repeated(self, vehicle: Vehicle, seconds: float, state: Field) -> bool:
        """Return whether a vehicle's status was already sent.

        Lists of vehicles often repeat statuses.
        """
        return (vehicle.id, state.text("status"), seconds) in self._seen_statuses

    def _keep_newest_status(self, vehicle: Vehicle, seconds: float, state: Field) -> None:
        known_seconds = Field(vehicle.status_at).seconds()
        if known_seconds is None or (
            seconds >= known_seconds and not self._is_repeated(vehicle, seconds, state)
        ):
            vehicle.status = state.text("status")
            vehicle.status_at = state.text("datetime")

    def _read_position(self, report: Field) -> None:
        vehicle = self._vehicle(report.text("resourceId", "id"))
        seconds = report.seconds("datetime")
        if seconds is not None:
            if seconds < self._position_seconds.get(vehicle.id, seconds):
                return
            self._position_seconds[vehicle.id] = seconds
        vehicle.position = _last_position(report.each("coord")) or vehicle.position

    def _request(self, request_id: str) -> Request:
        return self._requests.setdefault(request_id, Request(request_id))

    def _read_request(self, body: Field) -> None:
        request = self._request(body.text("request.requestId"))
        request.purpose = body.text("request.purpose") or request.purpose
        request.at = request.at or body.text("request.datetime")
        request.is_cancelled = self._is_cancel or body.text("status") == "ANNULEE"
        # A request that is sent again, changed or cancelled, may get another answer.
        self._is_granted = {
            key: value for key, value in self._is_granted.items() if key[0] != request.id
        }

    def _read_answer(self, body: Field) -> None:
        request = self._request(body.text("requestId"))
        response = body.get("response")
        answer = Answer(
            answer=response.text("answer"),
            at=response.text("datetime"),
            sender=self._envelope.text("senderID"),
            deadline=response.text("deadline"),
            text=response.text("freetext"),
        )
        request.answers.append(answer)
        is_granted = _IS_GRANTED.get(answer.answer)
        if is_granted is None:
            return
        if self._is_granted.get((request.id, answer.sender), is_granted) != is_granted:
            self._warn(response.get("answer"), "reversed_answer")
        self._is_granted[request.id, answer.sender] = is_granted


def _messages_in(envelope: Field) -> list[Field]:
    """Return the objects of an envelope that each contain a header and a message's content.

    For content without an envelope, return the argument itself.
    """
    contents = [
        each.get("jsonContent.embeddedJsonContent.message") for each in envelope.each("content")
    ]
    return contents or [envelope]


def _is_opening(envelope: Field) -> bool:
    return any(message.get(*_OPENINGS).value is not None for message in _messages_in(envelope))


def _newest(dated: _History) -> tuple[float, Field]:
    return max(dated, key=lambda each: (each[0], _stage(each[1])))


def _stale_in_history(dated: _History) -> list[Field]:
    """Return a vehicle's statuses that are a later stage than the one before, but dated earlier."""
    times = [seconds for seconds, _ in dated]
    goes_backwards = any(
        _stage(state) < _stage(previous) for (_, previous), (_, state) in pairwise(dated)
    )
    if goes_backwards and times == sorted(times, reverse=True):
        return []  # the history is listed newest first
    return [
        state
        for (previous_seconds, previous), (seconds, state) in pairwise(dated)
        if seconds < previous_seconds and _stage(state) > _stage(previous)
    ]


def _coded(field: Field) -> Coded | None:
    return Coded(field.text("code"), field.text("label")) if field.text("code") else None


def _last_position(coordinates: list[Field]) -> Position | None:
    return position_of(coordinates[-1]) if coordinates else None


def _stage(state: Field) -> int:
    status = state.text("status")
    return _STAGES.index(status) if status in _STAGES else -1
