"""Summarises one message of a case in a short sentence, such as "VSAV 1 leaves"."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from validators import Pack
from validators.case.fold import fold_case
from validators.case.state import Case, Request, Vehicle

Labels = Mapping[str, Mapping[str, str]]
"""The label of each code, by the name of the state's field."""
_Words = tuple[str, str]
"""A phrase in French and in English."""

_MOST_PHRASES: Final = 3
_MOST_CHARACTERS: Final = 120
_ARRIVES: Final = "arrive sur les lieux", "arrives at the scene"
_VERBS: Final = {"DEPART": ("part", "leaves"), "ARRIVE": _ARRIVES, "ARRIVEE": _ARRIVES}
"""The words for the commonest statuses. Any other status is told by its national label."""
_ANSWERS: Final = {
    "ACCEPTEE": ("acceptée", "accepted"),
    "PARTIELLE": ("acceptée en partie", "partly accepted"),
    "REFUSEE": ("refusée", "refused"),
    "DIFFEREE": ("différée", "deferred"),
}


def sentence_of(
    envelopes: Sequence[dict[str, Any]],
    vehicle_names: Mapping[str, str],
    labels: Labels,
    packs: Sequence[Pack],
    request_ids: Sequence[str] = (),
) -> dict[str, str] | None:
    """Return a message's sentence as {"fr": …, "en": …}, or None if there is nothing to tell.

    `envelopes` are the bodies of the message. `vehicle_names` gives names by id, because a status
    has only its vehicle's id. The sentence of a cancellation tells what is cancelled. If the case
    has several `request_ids`, a request is numbered by its place among them.
    """
    reports = [each | {"distributionKind": "Report"} for each in envelopes]
    told = fold_case(reports, float("inf"), packs)
    if any(each.get("distributionKind") == "Cancel" for each in envelopes):
        for request in told.requests:
            request.is_cancelled = False  # its status says again what the kind says
    phrases = [
        *_situation(told),
        *(words for each in told.requests for words in _request(each, request_ids, labels)),
        *(_vehicle(each, vehicle_names, labels) for each in told.vehicles),
    ]
    if not phrases:
        return None
    if len(phrases) > _MOST_PHRASES:
        phrases[_MOST_PHRASES:] = [("…", "…")]
    french, english = (_shortened(", ".join(each)) for each in zip(*phrases, strict=True))
    return {"fr": french, "en": english}


def _situation(told: Case) -> Iterator[_Words]:
    reason = (told.reason.label or told.reason.code) if told.reason else ""
    if told.is_opened:
        yield (f"Dossier : {reason}", f"Case: {reason}") if reason else ("Dossier", "Case")
    elif reason:
        yield f"motif : {reason}", f"reason: {reason}"
    if told.is_closed:
        yield "dossier clos", "case closed"
    if told.priority:
        yield f"priorité {told.priority}", f"priority {told.priority}"
    if told.is_opened:
        return
    if place := told.place.address or told.place.name or told.place.city:
        yield f"lieu : {place}", f"place: {place}"
    notes = [*told.notes, *(note for victim in told.victims for note in victim.notes)]
    if notes:
        yield f"« {notes[-1].text} »", f"“{notes[-1].text}”"
    elif told.victims:
        yield "informations sur un patient", "details of a patient"


def _request(request: Request, request_ids: Sequence[str], labels: Labels) -> Iterator[_Words]:
    is_numbered = len(request_ids) > 1 and request.id in request_ids
    number = f" {request_ids.index(request.id) + 1}" if is_numbered else ""
    if request.answers:
        if request.answers[-1].answer in _ANSWERS:
            french, english = _ANSWERS[request.answers[-1].answer]
            yield f"Demande{number} {french}", f"Request{number} {english}"
    elif request.is_cancelled:
        yield f"Demande{number} annulée", f"Request{number} cancelled"
    else:
        purpose = labels.get("purpose", {}).get(request.purpose, request.purpose)
        # Most national labels are sentences such as "Demander une régulation médicale".
        wanted = purpose.removeprefix("Demander de ").removeprefix("Demander ")
        says_request = "demande" in wanted.lower() and not is_numbered
        french = wanted if says_request else f"Demande{number} : {wanted}"
        yield french, f"Request{number}: {wanted}"


def _vehicle(vehicle: Vehicle, names: Mapping[str, str], labels: Labels) -> _Words:
    name = vehicle.name or names.get(vehicle.id) or vehicle.id.rpartition(".")[2]
    if vehicle.status in _VERBS:
        french, english = _VERBS[vehicle.status]
        return f"{name} {french}", f"{name} {english}"
    if not vehicle.status:
        return name, name
    label = labels.get("status", {}).get(vehicle.status, vehicle.status)
    return f"{name} : {label}", f"{name}: {label}"


def _shortened(text: str) -> str:
    text = text[:1].upper() + text[1:]
    return text if len(text) <= _MOST_CHARACTERS else f"{text[: _MOST_CHARACTERS - 1]}…"
