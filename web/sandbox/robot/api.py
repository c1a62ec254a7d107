"""The robot's API, for its page and for scripts (docs/how-to/editors/test-with-the-robot.md)."""

from typing import Final
from uuid import uuid4

from msgspec import Struct
from starlette.requests import Request
from starlette.responses import Response

from clientlib.connect import ClientError
from clientlib.messages import summary
from router.observe.audit import Audit
from web.sandbox import stories
from web.sandbox.messages.contents import message_of
from web.sandbox.openapi import PromisedRoute
from web.sandbox.promised_answers import Robot, RobotMessage
from web.sandbox.robot.partner import Behaviour, Robots
from web.sandbox.robot.replay import replayed
from web.shared.hub import Hub
from web.shared.parties import Party
from web.shared.requests import ApiError, answer, body_of, guest_of, hub_of, off_loop, playable_of


class BehaviourRequest(Struct, forbid_unknown_fields=True):
    """The body of a request that sets the robots' behaviour."""

    behaviour: Behaviour


class StoryRequest(Struct, forbid_unknown_fields=True, rename={"robot": "from"}):
    """The body of a request that makes a robot send a message from a template."""

    story: str
    robot: str = ""
    """The id of the robot that sends; by default the first robot that can send this template."""
    case: str = ""
    """The id of the case that the message continues; by default a new one."""
    continues: bool = False
    """Without `case`: continue the last case that this robot began for the template's group."""


class RobotSettings(Struct):
    """How the robots treat the client, and what each can send to it."""

    behaviour: Behaviour
    robots: list[Robot]


def _robots(request: Request) -> Robots:
    robots: Robots = request.app.state.robots
    return robots


async def describe(request: Request) -> Response:
    """Return the robots' behaviour towards this client, and the templates that each can send."""
    party = await playable_of(request)
    hub = hub_of(request)
    robots = [
        {
            "id": robot.client.id,
            "is_health": robot.client.is_health,
            "trouble": _robots(request).trouble_of(robot.name),
            "stories": await _stories(hub, robot, party),
        }
        for robot in await _robots(request).partners_of(party)
    ]
    return answer(
        {
            "behaviour": _robots(request).behaviours.get(party.client.id, Behaviour.ANSWERS),
            "robots": robots,
        }
    )


async def behave(request: Request) -> Response:
    """Set how the robots treat this client."""
    party = await playable_of(request)
    _robots(request).behaviours[party.client.id] = (
        await body_of(request, BehaviourRequest)
    ).behaviour
    return await describe(request)


async def send_story(request: Request) -> Response:
    """Have a robot send a message template ("story") to this client, and wait for the confirm."""
    party = await playable_of(request)
    hub = hub_of(request)
    order = await body_of(request, StoryRequest)
    partners = [
        each
        for each in await _robots(request).partners_of(party)
        if order.robot in ("", each.client.id)
    ]
    stories_by_robot = {robot: await _stories(hub, robot, party) for robot in partners}
    robot = next((robot for robot, names in stories_by_robot.items() if order.story in names), None)
    if robot is None:
        known = (
            ", ".join(dict.fromkeys(name for names in stories_by_robot.values() for name in names))
            or "–"
        )
        raise ApiError(
            404,
            f"Ce robot ne peut pas envoyer cette histoire à ce client. Possibles : {known}.",
            f"This robot cannot send this story to this client. Possible: {known}.",
        )
    pack = hub.parties.packs[party.vhost]
    case_id = order.case or _case_for(_robots(request), robot, party, order)
    is_real = _robots(request).message_store.lists.is_real_case(
        party.vhost, party.client.id, case_id
    )
    status = "Actual" if is_real else "Exercise"
    body = stories.message(
        order.story, pack, robot.client.id, party.client.id, case_id, status=status
    )
    if body is None or pack.validate_message(body).faults:
        raise ApiError(
            400, "`case` n'est pas un identifiant de dossier.", "`case` is not the id of a case."
        )
    identifier = await _send(request, robot, party, body)
    return answer({"id": identifier, "from": robot.client.id, "case": case_id})


async def replay(request: Request) -> Response:
    """Have a robot send the request's body to this client, and wait for the confirm."""
    party = await playable_of(request)
    wanted = request.query_params.get("from", "")
    partners = await _robots(request).partners_of(party)
    robots = [each.client for each in partners if wanted in ("", each.client.id)]
    rules = await hub_of(request).parties.rules(party.vhost)
    if not robots or rules is None:
        known = ", ".join(each.client.id for each in partners) or "–"
        raise ApiError(
            404,
            f"Ce robot n'écrit pas à ce client. Possibles : {known}.",
            f"This robot does not write to this client. Possible: {known}.",
        )
    written = await request.body()
    sender, body = await off_loop(request, lambda: replayed(written, rules, robots, party.client))
    robot = next(each for each in partners if each.client == sender)
    identifier = await _send(request, robot, party, body)
    case_id = await off_loop(request, lambda: message_of(body, rules.pack, party.vhost, "").case_id)
    return answer({"id": identifier, "from": sender.id, "case": case_id})


async def _send(request: Request, robot: Party, party: Party, body: bytes) -> str:
    """Audit and publish a robot's message to a client, and return its id. Raises ApiError."""
    identifier = await off_loop(request, lambda: summary(body).distribution_id)
    guest = guest_of(request, party)
    audit = Audit.of(hub_of(request).parties.config, guest.person)
    try:
        with audit.begin("ihm robot", guest=guest.name, client=party.client.id, id=identifier):
            await _robots(request).send(robot, body, _robots(request).copies_for(party.client.id))
    except ClientError as error:
        raise ApiError(502, f"Pas envoyé : {error}", f"Not sent: {error}") from None
    return identifier


def _case_for(robots: Robots, robot: Party, party: Party, order: StoryRequest) -> str:
    """Return the id of the case for a template: the one that it continues, or else a new one.

    A new id names the template's group, by which the message store finds the case again. A case
    that the client has cancelled or closed is not continued.
    """
    group = next(
        each for each in stories.groups() if stories.cards()[order.story] in each["stories"]
    )
    prefix = f"{robot.client.id}.EX{group['name'].upper()}"
    new_id = prefix + uuid4().hex[:8]
    if not order.continues:
        return new_id
    guest = party.client.id
    last_id = robots.message_store.copies.last_case_of_robot(
        robot.client.id, guest, prefix, len(new_id)
    )
    if not last_id or robots.case_of(robot, guest, "Exercise", last_id).has_ended:
        return new_id
    return last_id


async def _stories(hub: Hub, robot: Party, party: Party) -> list[str]:
    """Return the names of the message templates that this robot may send to this client."""
    perimeter = (await hub.parties.directory(party.vhost)).perimeter
    both_health = robot.client.is_health and party.client.is_health
    return [
        card["name"]
        for card in stories.cards().values()
        if party.pack in card["packs"]
        and perimeter.carries(card["model"])
        and (both_health or not card["health_only"])
    ]


ROUTES: Final = [
    PromisedRoute(
        "/api/c/{client}/robot",
        describe,
        name="getRobots",
        summary="List the robots and their stories.",
        answers={200: RobotSettings},
    ),
    PromisedRoute(
        "/api/c/{client}/robot",
        behave,
        name="setBehaviour",
        summary="Set how the robots treat the client.",
        takes=BehaviourRequest,
        answers={200: RobotSettings},
    ),
    PromisedRoute(
        "/api/c/{client}/robot/send",
        send_story,
        name="sendStory",
        summary="Have a robot send a story to the client.",
        takes=StoryRequest,
        answers={200: RobotMessage},
    ),
    PromisedRoute(
        "/api/c/{client}/robot/replay",
        replay,
        name="replayMessage",
        summary="Have a robot send this message or bare use case to the client.",
        takes=bytes,
        query={"from": "The robot; by default one of the force of the message's sender."},
        answers={200: RobotMessage},
    ),
]
