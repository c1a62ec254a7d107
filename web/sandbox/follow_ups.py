"""Writes the content of a message that continues a case. No I/O.

A recipient finds a victim, a vehicle or a request by its id, so a message that is about a known one
must repeat that id (docs/how-to/editors/try-messages.md#continue-a-case).
"""

from collections.abc import Iterator, Sequence
from datetime import datetime
from enum import StrEnum
from typing import Any, Final
from uuid import uuid4

from msgspec import Struct

from clientlib.compose import date_time
from clientlib.messages import use_case_of
from router.names import HEALTH_PREFIX
from validators import Pack
from validators.case import Case, Victim
from validators.model import find_node
from web.sandbox import stories

_HEALTH_CASE: Final = "createCaseHealth"
_HEALTH_UPDATE: Final = "createCaseHealthUpdate"
_OPENINGS: Final = ("createCase", _HEALTH_CASE)
_REQUEST: Final = "resourcesRequest"
_VEHICLE_LISTS: Final = ("resourcesInfo", "resourcesInfoCisu")


class FollowUpAction(StrEnum):
    """What a party can do next in a case."""

    UPDATE = "update"
    REQUEST = "request"
    CANCEL_REQUEST = "cancel-request"
    CANCEL = "cancel"


class Earlier(Struct, frozen=True):
    """A message of the case, as the client has it on `vhost`, whose models are `pack`."""

    vhost: str
    pack: Pack
    envelope: dict[str, Any]

    @property
    def root(self) -> str:
        return next(iter(use_case_of(self.envelope)), "")

    @property
    def body(self) -> dict[str, Any]:
        body: dict[str, Any] = use_case_of(self.envelope)[self.root]
        return body


class KnownCase(Struct, frozen=True):
    """What `client` and `partner` have told each other of a case.

    `messages` are valid and oldest first. `state` may also reflect messages in other models.
    `answered_request` is the id of the request that the client replies to, if it has chosen one.
    """

    id: str
    client: str
    partner: str
    messages: Sequence[Earlier]
    state: Case
    answered_request: str = ""

    def latest(self, *roots: str, sender: str = "") -> Iterator[Earlier]:
        """Yield the messages with one of these root elements, newest first."""
        for each in reversed(self.messages):
            if each.root in roots and sender in ("", each.envelope["senderID"]):
                yield each


class Draft(Struct, frozen=True):
    """A message's `distributionKind`, and its content as `{root element: body}`."""

    kind: str
    content: dict[str, Any]


class FollowUp(Struct, frozen=True):
    """A message that the client can send next on `vhost`. `request` is the id that it cancels."""

    action: FollowUpAction
    vhost: str
    draft: Draft
    request: str = ""


def follow_ups(case: KnownCase) -> Iterator[FollowUp]:
    """Yield what the client can do next, each as a valid message in the models of its vhost."""
    opening = next(case.latest(*_OPENINGS), None)
    is_running = bool(case.messages) and not case.state.is_cancelled
    if is_running and opening:
        yield FollowUp(FollowUpAction.UPDATE, opening.vhost, _update(case, opening))
    if is_running:
        yield FollowUp(
            FollowUpAction.REQUEST, (opening or case.messages[0]).vhost, _new_request(case)
        )

    open_requests = {each.id for each in case.state.requests if not each.is_cancelled}
    for request in case.latest(_REQUEST, sender=case.client):
        request_id = request.body["request"]["requestId"]
        if request_id in open_requests:
            open_requests.remove(request_id)
            cancelled = Draft("Cancel", {_REQUEST: request.body | {"status": "ANNULEE"}})
            yield FollowUp(FollowUpAction.CANCEL_REQUEST, request.vhost, cancelled, request_id)

    if is_running and opening:
        yield FollowUp(
            FollowUpAction.CANCEL, opening.vhost, Draft("Cancel", {opening.root: opening.body})
        )


def _update(case: KnownCase, opening: Earlier) -> Draft:
    """Return an RS-EDA-MAJ, or the opening again where that model may not be used."""
    are_both_health = all(each.startswith(HEALTH_PREFIX) for each in (case.client, case.partner))
    if opening.root == _HEALTH_CASE and are_both_health:
        return blank(_HEALTH_UPDATE, opening.pack, case)
    return Draft("Update", {opening.root: opening.body})


def _new_request(case: KnownCase) -> Draft:
    request = {
        "requestId": f"{case.client}.request.{uuid4().hex[:8]}",
        "datetime": date_time(datetime.now().astimezone()),
        "purpose": "SMUR",
    }
    return Draft("Report", {_REQUEST: {"caseId": case.id, "request": request}})


def blank(root: str, pack: Pack, case: KnownCase) -> Draft:
    """Return a message of the type `root` that has only what the case already says."""
    model = pack.classes()[2].get(root)
    if case.id and root == "emsi":
        return Draft("Report", {root: {"EVENT": {"MAIN_EVENT_ID": case.id}}})
    if not case.id or find_node(model, "caseId") is None:
        return Draft(stories.kind_of_root(root), {root: {}})
    own_list = next(case.latest(root, sender=case.client), None) if root in _VEHICLE_LISTS else None
    if own_list and own_list.pack.name == pack.name:
        return Draft("Update", {root: own_list.body})

    state = case.state
    body: dict[str, Any] = {"caseId": case.id}
    if root in (_HEALTH_CASE, _HEALTH_UPDATE) and state.victims:
        id_name = "idPat" if find_node(model, "patient.idPat") else "patientId"
        body["patient"] = [_patient(victim, id_name) for victim in state.victims]
    if root == "resourcesStatus" and state.vehicles:
        body["resourceId"] = state.vehicles[-1].id
    if root == "resourcesResponse" and (request_id := _request_to_answer(case)):
        body["requestId"] = request_id
    is_reopened = root in _OPENINGS and state.is_opened
    return Draft("Update" if is_reopened else stories.kind_of_root(root), {root: body})


def _patient(victim: Victim, id_name: str) -> dict[str, Any]:
    """Return a victim's id, with the fields by which a person tells the victims' cards apart."""
    patient: dict[str, Any] = {id_name: victim.id}
    if victim.sex:
        patient["identity"] = {"strictFeatures": {"sex": victim.sex}}
    if victim.name:
        patient.setdefault("identity", {})["nonStrictFeatures"] = {"complete": victim.name}
    if victim.age:
        patient["detail"] = {"age": victim.age}
    return patient


def _request_to_answer(case: KnownCase) -> str:
    """Return the request that was chosen, or else the partner's newest. One that waits is first."""
    if case.answered_request:
        return case.answered_request
    waiting = {each.id for each in case.state.requests if not (each.answers or each.is_cancelled)}
    requests = case.latest(_REQUEST, sender=case.partner)
    ids = [str(each.body["request"]["requestId"]) for each in requests]
    return min(ids, key=lambda each: each not in waiting, default="")


def story(name: str, case: KnownCase) -> Draft:
    """Return a story that is about the case's own victim, request and vehicle, if it has them."""
    content = stories.content(name, case.client, case.id)
    known = {"patientId": [each.id for each in case.state.victims]}
    if _REQUEST not in content and (request_id := _request_to_answer(case)):
        known["requestId"] = [request_id]
    if "resourcesStatus" in content:
        known["resourceId"] = [each.id for each in case.state.vehicles]
    return Draft(stories.kind_of(name), _with_known_ids(content, known))


def _with_known_ids(value: Any, known: dict[str, list[str]], name: str = "") -> Any:
    """Replace each id that the case lacks by its first one. `known` has the ids by field name."""
    if isinstance(value, dict):
        return {key: _with_known_ids(inner, known, key) for key, inner in value.items()}
    if isinstance(value, list):
        return [_with_known_ids(inner, known, name) for inner in value]
    ids = known.get(name)
    return ids[0] if ids and value not in ids else value
