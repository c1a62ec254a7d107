"""Builds a robot's replies to a case or a request: an answer, then vehicles and their statuses."""

from collections.abc import Iterator
from typing import Any, Final

from clientlib.messages import Summary
from router.core.directory.clients import Client
from router.core.directory.vhost_view import Directory
from router.core.protocol.error_codes import Code, cut
from validators import Pack
from web.sandbox import stories

_VEHICLES: Final = {
    # By whether the robot, and the sender, are of the health force. Only RC-RI may cross between
    # forces.
    (True, True): ("chest-engaged", "chest-arrived"),
    (True, False): ("fire-smur-engaged", "fire-smur-arrived"),
    (False, True): ("fire-engaged", "fire-arrived"),
}


def answer_to_request(
    robot: Client, pack: Pack, read: Summary, request: dict[str, Any], *, is_granted: bool
) -> bytes | None:
    """Return the response (RS-RR) that accepts or refuses a request for resources (RS-DR).

    Return None if that response is not valid in the pack's models.
    """
    content = stories.content("chest-answer", robot.id, request["caseId"])
    content["resourcesResponse"]["requestId"] = request["request"]["requestId"]
    response = content["resourcesResponse"]["response"]
    if is_granted:
        response["freetext"] = "EXERCICE. Demande acceptée, départ immédiat."
    else:
        response |= {"answer": "REFUSEE", "freetext": "EXERCICE. Ce dossier est annulé ou clos."}
        del response["deadline"]
    return _valid(stories.wrap(content, pack, robot.id, read.sender, "Report", read.status), pack)


def vehicles_for(
    robot: Client, directory: Directory, pack: Pack, read: Summary, case: dict[str, Any]
) -> Iterator[bytes]:
    """Yield the messages that say that vehicles have left for a case, and have arrived.

    Each message is dated at the moment when the caller takes it from the iterator. A message that
    is not valid in the pack is skipped, and there is none if neither the robot nor the sender
    belongs to the health service.
    """
    request_id = case.get("request", {}).get("requestId")
    to_health = directory.routes.clients.get(read.sender, Client(read.sender)).is_health
    if robot.is_health and not directory.carries("RS-RI"):
        to_health = False  # on the fire service's vhost, a SAMU gets RC-RI too
    for name in _VEHICLES.get((robot.is_health, to_health), ()):
        content = stories.content(name, robot.id, case["caseId"])
        for resource in next(iter(content.values())).get("resource", ()):
            resource.pop("requestId", None)
            resource |= {"requestId": request_id} if request_id else {}
        if body := _valid(
            stories.wrap(content, pack, robot.id, read.sender, stories.kind_of(name), read.status),
            pack,
        ):
            yield body


def too_large_to_answer(robot: Client, pack: Pack, read: Summary, limit_bytes: int) -> bytes:
    """Build the error report for a message whose ids would make the robot's answer too large."""
    error = {
        "errorCode": {
            "statusCode": int(Code.INVALID_MESSAGE),
            "statusString": Code.INVALID_MESSAGE.name,
        },
        "errorCause": (
            f"La réponse du robot dépasserait {limit_bytes} octets : "
            "raccourcissez vos identifiants."
            f" / The robot's answer would exceed {limit_bytes} bytes: shorten your ids."
        ),
        "referencedDistributionID": cut(read.distribution_id),
    }
    return stories.wrap({"error": error}, pack, robot.id, read.sender, "Error", read.status)


def _valid(body: bytes, pack: Pack) -> bytes | None:
    return None if pack.validate_message(body).faults else body
