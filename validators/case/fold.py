"""Merges ("folds") the messages of a case into the state that their recipient would have.

Messages count in the order of their `dateTimeSent`, whatever the order of their arrival. A later
message replaces the fields that it contains, and leaves the others. Notes are never replaced.

No contradiction is reported if a missing message could explain it: for example, an update whose
opening message is not among the inputs may mention any patient.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Any, Final, NamedTuple

from validators import Pack
from validators.case.checks import (
    check_envelope,
    check_header,
    check_use_case,
    is_age_possible,
    position_of,
)
from validators.case.fields import JsonField
from validators.case.sentences import contradiction
from validators.case.state import (
    Answer,
    Case,
    CasePart,
    Coded,
    Contradiction,
    Note,
    Position,
    Request,
    Vehicle,
    Victim,
)
from validators.vehicle_stages import WAY_OUT, stage_of

PART_OF_ROOT: Final = {
    "createCase": CasePart.SITUATION,
    "createCaseHealth": CasePart.SITUATION,
    "createCaseHealthUpdate": CasePart.SITUATION,
    "resourcesRequest": CasePart.REQUESTS,
    "resourcesResponse": CasePart.REQUESTS,
    "resourcesInfo": CasePart.VEHICLES,
    "resourcesInfoCisu": CasePart.VEHICLES,
    "resourcesStatus": CasePart.VEHICLES,
}
"""The part of the state that a message changes, by the root element of its content."""
_UNDEFINED_CANCELS: Final = ("createCaseHealthUpdate", "resourcesResponse")
"""The contents for which the national models do not say what holds after their cancellation."""
_OPENINGS: Final = ("createCase", "createCaseHealth")
_CLOSED_STATUSES: Final = ("CLOTURE", "CLASSE", "ARCHIVE")
_IS_GRANTED: Final = {"ACCEPTEE": True, "PARTIELLE": True, "REFUSEE": False}

_History = list[tuple[float, JsonField]]
"""The statuses of one vehicle in one message, each with its epoch seconds."""


class _Rank(NamedTuple):
    """A message's place in its case. Nothing says in which order messages of one rank were sent."""

    sent_seconds: float
    stage: int
    """At one time, an opening (0) precedes other messages (1), and these a cancellation (2)."""


class _Written(NamedTuple):
    """The message that last gave a field of the state its value."""

    rank: _Rank
    message_id: str
    path: str
    is_disputed: bool = False
    """Whether another message of the same rank gave another value."""


def fold_case(messages: Iterable[Any], now_seconds: float, packs: Iterable[Pack]) -> Case:
    """Return the state of a case after these messages, with their contradictions. Never raises.

    `messages` are the parsed JSON envelopes of one case, in any order and any pack. A duplicate is
    ignored. Contents under their root element, without an envelope, are accepted too. Since they
    have no `dateTimeSent`, they must be given oldest first.

    `now_seconds` is the current epoch time. `packs` are the packs that the messages may be written
    in: they name the message types, and their code lists say which label belongs to which code.
    """
    fold = _Fold(now_seconds, tuple(packs))
    envelopes = [JsonField(message) for message in messages]
    ranked = [(_rank(each, index), each) for index, each in enumerate(envelopes)]
    # The id decides only in which order the notes and vehicles of one rank are listed.
    ranked.sort(key=lambda pair: (pair[0], pair[1].text("distributionID")))
    for rank, envelope in ranked:
        fold.read(envelope, rank)
    return fold.finish()


def contradictions_within(message: Any, now_seconds: float, pack: Pack) -> list[Contradiction]:
    """Return the contradictions that `fold_case` finds in one message alone, in less time."""
    fold = _Fold(now_seconds, (pack,), reads_description=False)
    fold.read(JsonField(message), _Rank(0, 1))
    return fold.finish().contradictions


def _rank(envelope: JsonField, index: int) -> _Rank:
    sent_seconds = envelope.seconds("dateTimeSent")
    if sent_seconds is None:
        return _Rank(index, 1)
    is_cancel = envelope.text("distributionKind") == "Cancel" or any(
        message.text("resourcesRequest.status") == "ANNULEE" for message in _messages_in(envelope)
    )
    if is_cancel:
        return _Rank(sent_seconds, 2)
    return _Rank(sent_seconds, 0 if _is_opening(envelope) else 1)


class _Fold:
    """Accumulates a case's state: call `read` for each message, and then `finish`."""

    def __init__(
        self, now_seconds: float, packs: Sequence[Pack], *, reads_description: bool = True
    ) -> None:
        self._reads_description = reads_description
        """Whether to read the reason, place and free texts, which only another message disputes."""
        self._now_seconds = now_seconds
        self._packs = packs
        self._roots = {use_case.root for pack in packs for use_case in pack.manifest.use_cases}
        self._case = Case()
        self._has_health_motive = False
        self._written: dict[tuple[int, str], _Written] = {}
        """The origin of each value, by the identity of its part of the state and the field."""
        self._victims: dict[str, Victim] = {}
        self._notes: dict[tuple[str, str, str], Note] = {}
        """The notes by patient, id and text, so that only an exact repetition is dropped."""
        self._victims_decided_on: dict[str, Victim] = {}
        """The orientations by patient id. A decision may precede the message with its patient."""
        self._vehicles: dict[str, Vehicle] = {}
        self._requests: dict[str, Request] = {}
        self._seen_messages: set[tuple[str, str]] = set()
        self._seen_statuses: set[tuple[str, str, float]] = set()
        self._status_ranks: dict[str, _Rank] = {}
        """The rank of the message that gave each vehicle its status."""
        self._position_seconds: dict[str, float] = {}
        """The time of each vehicle's position, by the vehicle's id."""
        self._is_granted: dict[tuple[str, str], bool] = {}
        """Whether the last answer granted a request, by request id and answering client."""
        self._last_answers: dict[str, tuple[_Rank, str]] = {}
        """The rank and the code (such as ACCEPTEE) of each request's last answer."""
        self._has_patient_list = False
        self._patients_of_updates: list[tuple[str, Contradiction]] = []
        """The patient ids that updates mention, each with the warning for an unknown patient."""
        self._envelope = JsonField(None)
        self._message_id = ""
        self._rank = _Rank(0, 0)
        self._case_id_of_envelope = ""
        """The case of the envelope's first content. Its further contents may be about others."""
        self._decision_seconds: dict[str, float] = {}
        """The time of each patient's orientation, by the patient's id."""

    def read(self, envelope: JsonField, rank: _Rank) -> None:
        self._envelope = envelope
        self._message_id = envelope.text("distributionID")
        self._rank = rank
        identity = envelope.text("senderID"), self._message_id
        if self._message_id and identity in self._seen_messages:
            return
        self._seen_messages.add(identity)
        self._case.contradictions += check_envelope(self._message_id, envelope, self._now_seconds)
        self._case_id_of_envelope = ""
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
            victim.orientation = self._victims_decided_on.get(victim.id, victim).orientation
            self._check_age(victim)
        case.is_closed = case.status in _CLOSED_STATUSES
        case.victims = list(self._victims.values())
        case.vehicles = list(self._vehicles.values())
        case.requests = list(self._requests.values())
        return case

    @property
    def _is_cancel(self) -> bool:
        return self._envelope.text("distributionKind") == "Cancel"

    def _warn(self, field: JsonField, rule: str) -> None:
        self._case.contradictions.append(contradiction(self._message_id, field.path, rule))

    def _write(self, part: object, name: str, field: JsonField, value: object = None) -> None:
        """Set the attribute `name` of `part` to `value`, or else to the text of `field`.

        An empty value changes nothing. If two messages of one rank disagree, the state's field is
        emptied and the second message gets a warning.
        """
        value = value or field.text()
        if not value:
            return
        key = id(part), name
        before = self._written.get(key)
        if before is None or before.rank != self._rank or before.message_id == self._message_id:
            is_disputed = before is not None and before.rank == self._rank and before.is_disputed
        else:
            is_disputed = before.is_disputed or getattr(part, name) != value
        self._written[key] = _Written(self._rank, self._message_id, field.path, is_disputed)
        if is_disputed:
            self._warn(field, "same_time")
            value = "" if isinstance(value, str) else None
        setattr(part, name, value)

    def _forget(self, part: object, *names: str) -> None:
        """Empty these fields of the state, unless a message of the current rank has given them."""
        for name in names:
            written = self._written.get((id(part), name))
            if written is not None and written.rank < self._rank:
                setattr(part, name, "" if isinstance(getattr(part, name), str) else None)

    def _check_age(self, victim: Victim) -> None:
        opened_seconds = JsonField(self._case.opened_at).seconds()
        if not is_age_possible(victim.age, victim.birth_date, opened_seconds, self._now_seconds):
            origin = max(self._written[id(victim), name] for name in ("age", "birth_date"))
            age = self._written[id(victim), "age"]
            blamed = age if age.message_id == origin.message_id else origin
            self._case.contradictions.append(
                contradiction(blamed.message_id, blamed.path, "age_of_another_birth")
            )

    def _read_use_case(self, root: str, body: JsonField) -> None:
        # Free content has no model, and an error report quotes a message that is not its own.
        if root in ("customContent", "error"):
            return
        self._case.contradictions += check_use_case(
            self._message_id, root, body, self._now_seconds, self._packs
        )
        case_id = body.text("caseId")
        self._case_id_of_envelope = self._case_id_of_envelope or case_id
        if case_id not in ("", self._case_id_of_envelope):
            return
        self._case.id = self._case.id or case_id
        match root:
            case _ if self._is_cancel and root in _UNDEFINED_CANCELS:
                self._case.unknown_parts.add(PART_OF_ROOT[root])
            case "createCase" | "createCaseHealth" if self._is_cancel and self._case.is_opened:
                # A cancellation repeats the opening, whose values may have changed since.
                self._case.is_cancelled = True
            case "createCase" | "createCaseHealth" | "createCaseHealthUpdate":
                self._read_opening(root, body)
                if self._reads_description:
                    self._read_situation(body)
                    self._read_place(body)
                self._read_patients(root, body)
                if self._reads_description:
                    self._read_free_texts(body)
            case "resourcesInfo" | "resourcesInfoCisu" if self._is_cancel:
                for resource in body.each("resource", "mobilizedResource"):
                    self._cancel_vehicle(resource)
            case "resourcesStatus" if self._is_cancel:
                self._cancel_status(body)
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
            case _:
                self._case.has_other_models = True

    def _read_opening(self, root: str, body: JsonField) -> None:
        case = self._case
        if root in _OPENINGS:
            case.is_opened = True
            case.is_cancelled = self._is_cancel
        case.opened_at = case.opened_at or body.text("creation")

    def _read_situation(self, body: JsonField) -> None:
        case = self._case
        qualification = body.get("qualification")
        self._write(case, "priority", qualification.get("details.priority"))
        self._write(case, "status", qualification.get("details.status"))
        self._write(case, "victim_count", qualification.get("victims.count"))

        motives = (each.get("healthMotive") for each in (qualification, *body.each("patient")))
        motive = next(filter(_coded, motives), None)
        if motive is not None:
            if not self._has_health_motive:
                # A medical reason replaces the nature of the event, and does not dispute it.
                self._written.pop((id(case), "reason"), None)
            self._write(case, "reason", motive, _coded(motive))
            self._has_health_motive = True
        elif not self._has_health_motive:
            event = qualification.get("whatsHappen")
            self._write(case, "reason", event, _coded(event))

        for alert in (*body.each("initialAlert"), *body.each("newAlert")):
            for each in alert.each("notes"):
                note = Note(each.text("freetext"), at=each.text("creation"))
                self._notes["", note.at, note.text] = note

    def _read_free_texts(self, body: JsonField) -> None:
        """Keep a case's free texts as notes. In v3, nothing else can correct an address."""
        # The fire service's model has a list of texts.
        fields = body.get("location.freetext"), body.get("freetext"), *body.each("freetext")
        for text in filter(None, (field.text() for field in fields)):
            # A repeated text moves to the end, because it may undo a correction.
            self._notes.pop(("", "", text), None)
            self._notes["", "", text] = Note(text, at=self._envelope.text("dateTimeSent"))

    def _read_place(self, body: JsonField) -> None:
        place = self._case.place
        location = body.get("location")
        address = location.get("detailedAddress.complete", "detailedAddress.highway.name")
        coordinates = location.get("geometry.point.coord")
        # What earlier messages said of another town or address is not true of the new one.
        if place.city and location.text("city.name") not in ("", place.city):
            self._forget(place, "name", "address", "position")
        elif place.address and address.text() not in ("", place.address):
            self._forget(place, "name", "position")
        self._write(place, "kind", body.get("qualification.locationKind.label"))
        self._write(place, "name", location.get("name", "locLabel"))
        self._write(place, "address", address)
        self._write(place, "city", location.get("city.name"))
        self._write(place, "position", coordinates, position_of(coordinates))

    def _read_patients(self, root: str, body: JsonField) -> None:
        self._has_patient_list = self._has_patient_list or root == "createCaseHealth"
        for patient in body.each("patient"):
            self._read_victim(patient)
        for each in body.each("medicalNote"):
            author = each.text("operator.label", "operator.role")
            patient_id = self._patient_meant(root, each)
            note = Note(each.text("freetext"), author, each.text("creation"), patient_id)
            self._notes[patient_id, each.text("medicalNoteId", "idObs"), note.text] = note
        for decision in body.each("decision"):
            self._read_decision(self._patient_meant(root, decision), decision)

    def _read_decision(self, patient_id: str, decision: JsonField) -> None:
        """Keep the orientation that was decided last, wherever a message lists it."""
        seconds = decision.seconds("creation")
        if seconds is not None and decision.text("orientationType"):
            if seconds < self._decision_seconds.get(patient_id, seconds):
                return
            self._decision_seconds[patient_id] = seconds
        victim = self._victims_decided_on.setdefault(patient_id, Victim(patient_id))
        self._write(victim, "orientation", decision.get("orientationType"))

    def _read_victim(self, patient: JsonField) -> None:
        patient_id = patient.text("patientId", "idPat")
        victim = self._victims.setdefault(patient_id, Victim(patient_id))
        usual = patient.get("identity.nonStrictFeatures")
        official = patient.get("identity.strictFeatures")
        last_name = usual.text("lastName") or official.text("birthName")
        name = usual.text("complete") or f"{usual.text('firstName')} {last_name}".strip()
        diagnosis = patient.get("hypothesis.mainDiagnosis")
        self._write(victim, "name", usual, name)
        self._write(victim, "sex", official.get("sex"))
        self._write(victim, "birth_date", official.get("birthDate"))
        self._write(victim, "age", patient.get("detail.age"))
        self._write(victim, "care_level", patient.get("detail.careLevel"))
        self._write(victim, "diagnosis", diagnosis, _coded(diagnosis))

    def _patient_meant(self, root: str, item: JsonField) -> str:
        """Return the patient id in a note, decision or vehicle; warn if the case lacks the patient.

        Unless the message opens the case, `finish` decides on the warning.
        """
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

    def _cancel_vehicle(self, resource: JsonField) -> None:
        """Withdraw a vehicle of a cancelled list, until a later message names it again."""
        vehicle = self._vehicle(resource.text("resourceId"))
        vehicle.name = vehicle.name or resource.text("name")
        vehicle.is_cancelled = True
        vehicle.status = vehicle.status_at = ""

    def _cancel_status(self, body: JsonField) -> None:
        """Leave a vehicle without a status, unless the cancelled status was already superseded."""
        vehicle = self._vehicle(body.text("resourceId"))
        status = body.text("state.status", "status")
        seconds = body.seconds("state.datetime", "datetime")
        if status == vehicle.status or (vehicle.id, status, seconds) not in self._seen_statuses:
            vehicle.status = vehicle.status_at = ""

    def _read_vehicle(self, resource: JsonField, states: list[JsonField]) -> None:
        vehicle = self._vehicle(resource.text("resourceId"))
        vehicle.is_cancelled = False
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

    def _stale_after_known_status(self, vehicle: Vehicle, dated: _History) -> Iterator[JsonField]:
        """Yield a vehicle's new statuses that should follow its known one, but predate it."""
        known_seconds = JsonField(vehicle.status_at).seconds()
        if known_seconds is None or not dated or self._status_ranks[vehicle.id] == self._rank:
            return
        _, newest = _newest(dated)
        for seconds, state in dated:
            # A history may add what happened before the known status. Only on the way out is the
            # order certain.
            follows = state is newest or (
                vehicle.status in WAY_OUT and _stage(state) > stage_of(vehicle.status)
            )
            if (
                follows
                and seconds < known_seconds
                and not self._is_repeated(vehicle, seconds, state)
            ):
                yield state

    def _is_repeated(self, vehicle: Vehicle, seconds: float, state: JsonField) -> bool:
        """Return whether a vehicle's status was already sent.

        Lists of vehicles often repeat statuses.
        """
        return (vehicle.id, state.text("status"), seconds) in self._seen_statuses

    def _keep_newest_status(self, vehicle: Vehicle, seconds: float, state: JsonField) -> None:
        """Give the vehicle this status, unless it is older than the known one or a repetition.

        Statuses are compared by their time, then by their message's rank, then by their stage.
        """
        known_seconds = JsonField(vehicle.status_at).seconds()
        if known_seconds is not None:
            known = known_seconds, self._status_ranks[vehicle.id], stage_of(vehicle.status)
            is_older = (seconds, self._rank, _stage(state)) < known
            if is_older or self._is_repeated(vehicle, seconds, state):
                return
        vehicle.status = state.text("status")
        vehicle.status_at = state.text("datetime")
        self._status_ranks[vehicle.id] = self._rank

    def _read_position(self, report: JsonField) -> None:
        vehicle = self._vehicle(report.text("resourceId", "id"))
        seconds = report.seconds("datetime")
        if seconds is not None:
            if seconds < self._position_seconds.get(vehicle.id, seconds):
                return
            self._position_seconds[vehicle.id] = seconds
        vehicle.position = _last_position(report.each("coord")) or vehicle.position

    def _request(self, request_id: str) -> Request:
        return self._requests.setdefault(request_id, Request(request_id))

    def _read_request(self, body: JsonField) -> None:
        request = self._request(body.text("request.requestId"))
        is_cancelled = self._is_cancel or body.text("status") == "ANNULEE"
        purpose = body.get("request.purpose")
        has_new_purpose = request.purpose and purpose.text() not in ("", request.purpose)
        if not is_cancelled and (request.is_cancelled or has_new_purpose):
            request.answers.clear()  # They answered another question.
        self._write(request, "purpose", purpose)
        request.at = request.at or body.text("request.datetime")
        request.is_cancelled = is_cancelled
        # A request that is sent again, changed or cancelled, may get another answer.
        self._is_granted = {
            key: value for key, value in self._is_granted.items() if key[0] != request.id
        }

    def _read_answer(self, body: JsonField) -> None:
        request = self._request(body.text("requestId"))
        response = body.get("response")
        answer = Answer(
            answer=response.text("answer"),
            at=response.text("datetime"),
            sender=self._envelope.text("senderID"),
            deadline=response.text("deadline"),
            text=response.text("freetext"),
        )
        rank, last_word = self._last_answers.get(request.id, (None, ""))
        if rank == self._rank and last_word != answer.answer:
            self._warn(response.get("answer"), "same_time")
            self._case.unknown_parts.add(CasePart.REQUESTS)
        self._last_answers[request.id] = self._rank, answer.answer
        request.answers.append(answer)
        is_granted = _IS_GRANTED.get(answer.answer)
        if is_granted is None:
            return
        if self._is_granted.get((request.id, answer.sender), is_granted) != is_granted:
            self._warn(response.get("answer"), "reversed_answer")
        self._is_granted[request.id, answer.sender] = is_granted


def _messages_in(envelope: JsonField) -> list[JsonField]:
    """Return the objects of an envelope that each contain a header and a message's content.

    For content without an envelope, return the argument itself.
    """
    contents = [
        each.get("jsonContent.embeddedJsonContent.message") for each in envelope.each("content")
    ]
    return contents or [envelope]


def _is_opening(envelope: JsonField) -> bool:
    return any(message.get(*_OPENINGS).value is not None for message in _messages_in(envelope))


def _newest(dated: _History) -> tuple[float, JsonField]:
    return max(dated, key=lambda each: (each[0], _stage(each[1])))


def _stale_in_history(dated: _History) -> list[JsonField]:
    """Return a vehicle's statuses that are a later stage than the one before, but dated earlier.

    The result is empty for a history that is listed newest first.
    """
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


def _coded(field: JsonField) -> Coded | None:
    return Coded(field.text("code"), field.text("label")) if field.text("code") else None


def _last_position(coordinates: list[JsonField]) -> Position | None:
    return position_of(coordinates[-1]) if coordinates else None


def _stage(state: JsonField) -> int:
    return stage_of(state.text("status"))
