"""Tests vehicle conversion with generated sequences of RS-RI, RS-SR and Cancel messages.

The fire service must get only statuses that the sender gave for that engagement and has not
cancelled, and the sender must be notified of each omission and substitution.

The checks know what the sender meant, but nothing of the hub's vehicle state. Each status has a
unique date, and each vehicle's name identifies its engagement.
"""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from random import Random
from typing import Any

import orjson
import pytest

from router.conversions.convert import GENERATIONS, PERIMETERS, Side
from router.conversions.refusals import NotConvertible
from tests.support import seeds
from tests.support.scale import Scale
from tests.unit.router.conversions.making import SAMU_A, SDIS, conversion, pack, use_case_in, whole

CASE = f"{SAMU_A}.C1"
VEHICLES = ("a", "b", "c", "private")
START_SECONDS = 1_791_000_000
AHEAD_SECONDS = 7200
STEPS = 30


@dataclass(frozen=True)
class Engagement:
    vehicle: str
    at: int
    request: int = 0
    mission: int = 0

    @property
    def name(self) -> str:
        return f"{self.vehicle} {self.at} {self.request} {self.mission}"


@dataclass(frozen=True)
class Status:
    engagement: Engagement
    at: int
    is_ahead: bool = False


@dataclass(frozen=True)
class Message:
    sent_at: int
    says: dict[Engagement, list[Status]]
    is_list: bool
    cancels: bool = False
    takes_back: frozenset[Status] = frozenset()
    """The statuses that this message cancels, or whose engagement it ends."""
    must_count: Status | None = None
    """A status that must be delivered, because it is real, the newest, and on time."""


@dataclass
class Sender:
    """A control room that engages and releases vehicles, and makes mistakes."""

    random: Random
    clock: int = START_SECONDS
    engaged: dict[Engagement, list[Status]] = field(default_factory=dict)
    ended: list[Engagement] = field(default_factory=list)
    given: dict[int, Status] = field(default_factory=dict)

    def write(self) -> Message:
        acts = (
            self._list,
            self._list,
            self._status,
            self._status,
            self._status,
            self._cancel_status,
        )
        return (
            self.random.choice((*acts, self._cancel_list, self._former_status))()
            if self.engaged
            else self._list()
        )

    def _give(self, engagement: Engagement, at: int, is_ahead: bool = False) -> Status:
        while at in self.given:
            at -= 1
        self.given[at] = Status(engagement, at, is_ahead)
        return self.given[at]

    def _advance(self, engagement: Engagement) -> Status:
        is_ahead = self.random.random() < 0.2
        at = self.clock + (AHEAD_SECONDS if is_ahead else -self.random.randrange(5))
        self.engaged[engagement].append(self._give(engagement, at, is_ahead))
        return self.engaged[engagement][-1]

    def _end(self, engagements: list[Engagement]) -> frozenset[Status]:
        self.ended += engagements
        return frozenset(status for each in engagements for status in self.engaged.pop(each))

    def _list(self) -> Message:
        random, before = self.random, list(self.engaged)
        ended = self._end([each for each in before if random.random() < 0.3])
        for vehicle in VEHICLES:
            if all(each.vehicle != vehicle for each in self.engaged) and (
                random.random() < 0.5 or not self.engaged
            ):
                last = next((each for each in self.ended[::-1] if each.vehicle == vehicle), None)
                choices = [Engagement(vehicle, self.clock - 15)]
                if last is not None:
                    choices += [
                        replace(last, request=self.clock),
                        replace(last, mission=self.clock),
                    ]
                    choices += [] if last in before else [last]
                self.engaged[random.choice(choices)] = []
        for engagement in self.engaged:
            if random.random() < 0.4:
                self._advance(engagement)
        says = {
            each: random.choice(([], known[-1:], known[:1], known[:]))
            for each, known in self.engaged.items()
        }
        return Message(self.clock, says, is_list=True, takes_back=ended)

    def _status(self) -> Message:
        status = self._advance(self.random.choice(list(self.engaged)))
        return Message(
            self.clock,
            {status.engagement: [status]},
            False,
            must_count=None if status.is_ahead else status,
        )

    def _former_status(self) -> Message:
        """Send a late status of an ended engagement. Only its date shows that it is outdated."""
        if not self.ended:
            return self._status()
        engagement = self.random.choice(self.ended)
        return Message(self.clock, {engagement: [self._give(engagement, engagement.at + 1)]}, False)

    def _cancel_status(self) -> Message:
        engagement, known = self.random.choice(list(self.engaged.items()))
        if not known:
            return self._status()
        status = known.pop(self.random.choice((0, -1, -1)))
        return Message(
            self.clock, {engagement: [status]}, False, cancels=True, takes_back=frozenset((status,))
        )

    def _cancel_list(self) -> Message:
        chosen = self.random.sample(list(self.engaged), self.random.randint(1, len(self.engaged)))
        says = {each: self.random.choice(([], self.engaged[each][-1:])) for each in chosen}
        return Message(self.clock, says, True, cancels=True, takes_back=self._end(chosen))


def tell_story(sender: Sender) -> Iterator[tuple[int, Message]]:
    """Yield the messages in the order in which the hub gets them, each with the hub's time.

    Either the sender's clock is ahead at first, or messages are late and repeated. With both at
    once, their order could not be determined.
    """
    random, now = sender.random, START_SECONDS
    corrected_at = random.choice((0, 0, random.randrange(1, STEPS)))
    taken: list[Message] = []
    delayed: list[Message] = []
    for step in range(STEPS):
        now += random.randrange(30, 200)
        sender.clock = now + AHEAD_SECONDS * (step < corrected_at)
        message = sender.write()
        if corrected_at:
            is_former = not message.is_list and not message.says.keys() <= sender.engaged.keys()
            yield from () if is_former else [(now, message)]
            continue
        # A status that overtook its own list would look like one of the former engagement. The hub
        # keeps that order.
        if random.random() < 0.15 and (message.cancels or not message.is_list):
            delayed.append(replace(message, must_count=None))
            continue
        again = random.choice(
            ([], [], [], taken[-random.randint(1, 4) :], random.sample(taken, min(1, len(taken))))
        )
        late = [delayed.pop(0)] if delayed and random.random() < 0.5 else []
        taken += [replace(each, must_count=None) for each in (message, *late)]
        yield from ((now, each) for each in (message, *late, *again))


def as_date(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat()


def encode(message: Message, generation: str) -> bytes:
    """Write a message in the models of a generation."""
    is_v1, listed = generation == "v1", []
    for engagement, statuses in message.says.items():
        family, kind = ("TSU", "VSL") if engagement.vehicle == "private" else ("SMUR", "VLM")
        states = [{"datetime": as_date(each.at), "status": "DEPART"} for each in statuses]
        vehicle: dict[str, Any] = {
            "datetime": as_date(engagement.at),
            "resourceId": f"{SAMU_A}.resource.{engagement.vehicle}",
            "requestId": f"{SAMU_A}.request.{engagement.request}",
            "missionId": str(engagement.mission),
            "name": engagement.name,
        }
        vehicle |= (
            {"resourceType": "AUTRE", "vehiculeType": kind}
            if is_v1
            else {"vehicleType": f"{family}.{kind}"}
        )
        listed.append(vehicle | ({"state": states} if states else {}))
    if message.is_list:
        root, body = (
            "resourcesInfo",
            {"caseId": CASE, "mobilizedResource" if is_v1 else "resource": listed},
        )
    else:
        root, body = "resourcesStatus", {"caseId": CASE, "resourceId": vehicle["resourceId"]}
        body |= states[0] if is_v1 else {"state": states[0]}
    assert pack(generation).use_cases[root].validate(body).faults == ()
    envelope = {
        "dateTimeSent": as_date(message.sent_at),
        "distributionKind": "Cancel" if message.cancels else "Update",
    }
    return orjson.dumps(orjson.loads(whole({root: body}, SAMU_A, SDIS)) | envelope)


class Judge:
    """Tracks the messages that the hub has received, and checks each conversion's result."""

    def __init__(self, sender: Sender, seen: Counter[str]) -> None:
        self._sender, self._seen = sender, seen
        self._taken_back: set[Status] = set()
        self._listed: set[str] = set()
        self._listed_at = 0
        self._first_taken_at: dict[int, int] = {}

    def _follow(self, message: Message, now: int) -> None:
        self._taken_back |= message.takes_back
        sent_at = min(message.sent_at, self._first_taken_at.setdefault(message.sent_at, now))
        vehicles = {each.vehicle for each in message.says}
        if message.is_list and sent_at > self._listed_at:
            if message.cancels:
                self._listed -= vehicles
            else:
                self._listed, self._listed_at = vehicles, sent_at

    def check(
        self,
        message: Message,
        now: int,
        delivered: list[dict[str, Any]],
        report: str,
        is_refused: bool,
    ) -> None:
        self._follow(message, now)
        read: dict[str, Status] = {}
        for each in delivered:
            status = self._sender.given[
                int(datetime.fromisoformat(each["state"]["datetime"]).timestamp())
            ]
            assert each["name"] == status.engagement.name, "a status of another engagement"
            assert each["datetime"] == as_date(status.engagement.at)
            assert message.cancels or status not in self._taken_back, "a status has come back"
            read[status.engagement.vehicle] = status
        own = {each.vehicle for each in message.says}
        due = own if message.cancels or is_refused else own | self._listed
        newest = (
            max(statuses, key=lambda each: each.at)
            for statuses in message.says.values()
            if statuses
        )
        replaced = {
            each.engagement.vehicle for each in newest if read.get(each.engagement.vehicle) != each
        }
        replaced |= {
            each.vehicle
            for each in message.says
            if each.vehicle in read and read[each.vehicle].engagement != each
        }
        assert read.keys() <= due
        for half in report.split(" / ") if report else [""]:
            assert set(re.findall(r"resource\.(\w+)", half)) == (due - read.keys()) | replaced
        assert not report or ("was delivered" if delivered else "was not delivered") in report
        if (status := message.must_count) is not None and status.engagement.vehicle != "private":
            assert read.get(status.engagement.vehicle) == status, "a real status is hidden"
        self._seen.update(
            read=len(read), omitted=len(due - read.keys()), replaced=len(replaced & read.keys())
        )


@pytest.mark.parametrize(
    "generation",
    [pytest.param(each, marks=() if each == "v3" else pytest.mark.ci) for each in GENERATIONS],
)
def test_the_fire_service_gets_only_vehicle_statuses_really_sent_and_omissions_are_reported(
    generation: str, scale: Scale
) -> None:
    way, seen = conversion(Side(generation), Side("v3", PERIMETERS[1])), Counter[str]()
    for seed in range(scale(100, 3000)):
        sender, fleet = Sender(seeds.chance(f"{generation} {seed}")), None
        judge = Judge(sender, seen)
        for now, message in tell_story(sender):
            try:
                made = way.convert(encode(message, generation), fleet, now=now)
            except NotConvertible as refused:
                judge.check(message, now, [], refused.cause, is_refused=True)
                continue
            fleet = made.fleet
            assert not any(pack("v3").validate_message(each).faults for each in made.messages)
            delivered = [
                each
                for text in made.messages
                for each in use_case_in(text)["resourcesInfoCisu"]["resource"]
            ]
            judge.check(message, now, delivered, made.left_out, is_refused=False)
    assert min(seen[what] for what in ("read", "omitted", "replaced")) > 100, seen
