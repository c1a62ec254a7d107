"""A shovel whose PUT gets no answer is deleted and put again, and a failure names the cure."""

import itertools
from collections.abc import Iterable, Iterator

import pytest

from admin.topology import shovels
from admin.topology.desired import desired_vhost
from admin.topology.operations import PutShovel
from admin.topology.shovels import ShovelInDoubt, put_shovel
from router.broker.management import (
    TIMEOUT_SECONDS,
    Management,
    ManagementError,
    NoAnswer,
    NotFound,
    Refused,
    Unauthorized,
    Unreachable,
    UnusableAnswer,
)
from router.core.directory.clients import Client
from router.core.directory.links import partner_of, shovels_of
from router.core.directory.vhosts import PartnerLink
from tests.unit.admin.topology.support import FIRE, LINK, VHOST, config_in, version

SHOVEL = desired_vhost(config_in(), VHOST, version(FIRE, links=(LINK,))).shovels[0]
SILENCE = NoAnswer("no answer in time")
FINAL_ERRORS = (
    Refused("PUT", 400, "Validation failed"),
    Unauthorized("refuses user"),
    Unreachable("cannot be reached"),
    UnusableAnswer("failed (500)"),
)
Outcome = BaseException | None


class Scene(Management):
    """A management API whose requests end as `outcomes` say, with a clock and an operator."""

    def __init__(self) -> None:
        self.outcomes: Iterator[Outcome] = iter(())
        self.requests: list[str] = []
        self.said: list[str] = []
        self.seconds = 0.0
        self.request_seconds = TIMEOUT_SECONDS
        self.has_lock = True

    def _request(self, method: str, path: tuple[str, ...], body: object, query: str = "") -> None:
        assert path == ("parameters", "shovel", VHOST, SHOVEL.name)
        assert body == ({"value": SHOVEL.value} if method == "PUT" else None)
        self.requests.append(method)
        self.sleep(self.request_seconds)
        if error := next(self.outcomes):
            raise error

    def monotonic(self) -> float:
        return self.seconds

    def sleep(self, seconds: float) -> None:
        self.seconds += seconds

    def check_lock(self) -> None:
        if not self.has_lock:
            raise ManagementError("the lock is lost")

    def play(self, outcomes: Iterable[Outcome]) -> None:
        self.outcomes = iter(outcomes)
        put_shovel(self, PutShovel(VHOST, SHOVEL), self.said.append, self.check_lock)


@pytest.fixture
def scene(monkeypatch: pytest.MonkeyPatch) -> Scene:
    made = Scene()
    monkeypatch.setattr(shovels, "time", made)
    return made


def has_cure(text: object) -> bool:
    return all(f"hubex clients {verb} {FIRE.id}" in str(text) for verb in ("block", "unblock"))


def test_a_put_that_is_answered_deletes_nothing_and_says_nothing(scene: Scene) -> None:
    scene.play([None])
    assert (scene.requests, scene.said) == (["PUT"], [])


def test_an_unanswered_put_is_repeated_after_a_delete_until_both_are_answered(scene: Scene) -> None:
    scene.play([SILENCE, SILENCE, NotFound("deleted meanwhile"), SILENCE, None, None])
    assert scene.requests == ["PUT", "DELETE", "DELETE", "PUT", "DELETE", "PUT"]
    (line,) = scene.said
    assert line.startswith("waiting") and SHOVEL.name in line and has_cure(line)


@pytest.mark.parametrize("request_seconds", (TIMEOUT_SECONDS, 0), ids=("timed out", "cut off"))
def test_the_command_gives_up_with_the_cure_after_four_minutes_for_each_shovel(
    scene: Scene, request_seconds: float
) -> None:
    scene.request_seconds = request_seconds
    for _ in range(2):
        began = scene.seconds
        with pytest.raises(ShovelInDoubt, match="4 minutes") as caught:
            scene.play(itertools.repeat(SILENCE, 300))
        assert 240 <= scene.seconds - began <= 240 + 2 * TIMEOUT_SECONDS
        assert has_cure(caught.value)


@pytest.mark.parametrize("error", FINAL_ERRORS, ids=str)
def test_a_first_put_that_is_refused_or_cannot_connect_is_not_repeated(
    scene: Scene, error: ManagementError
) -> None:
    with pytest.raises(ManagementError) as caught:
        scene.play([error])
    assert caught.value is error
    assert (scene.requests, scene.said) == (["PUT"], [])


@pytest.mark.parametrize("error", FINAL_ERRORS, ids=str)
@pytest.mark.parametrize("before", ([SILENCE], [SILENCE, None]), ids=("DELETE", "PUT"))
def test_a_later_request_that_is_refused_or_cannot_connect_ends_the_command_with_the_cure(
    scene: Scene, before: list[Outcome], error: ManagementError
) -> None:
    with pytest.raises(ShovelInDoubt) as caught:
        scene.play([*before, error])
    assert str(error) in str(caught.value) and has_cure(caught.value)


def test_a_command_that_has_lost_its_lock_deletes_no_shovel(scene: Scene) -> None:
    scene.has_lock = False
    with pytest.raises(ShovelInDoubt, match="the lock is lost"):
        scene.play([SILENCE])
    assert scene.requests == ["PUT"]


@pytest.mark.parametrize("before", ([], [SILENCE]), ids=("the first PUT", "the DELETE"))
def test_ctrl_c_during_a_request_prints_the_cure(scene: Scene, before: list[Outcome]) -> None:
    with pytest.raises(KeyboardInterrupt):
        scene.play([*before, KeyboardInterrupt()])
    assert scene.said[-1].startswith("interrupted") and has_cure(scene.said[-1])


@pytest.mark.parametrize("far_queues", ((), ("a", "b")))
@pytest.mark.parametrize("partner", ("fr.fire.hub", "fr.fire.nexsis.sdis-50", "from-to-1"))
def test_each_shovels_name_leads_back_to_its_partner(
    partner: str, far_queues: tuple[str, ...]
) -> None:
    link = PartnerLink(partner, "host", VHOST, "ca.pem", "link.pem", far_queues=far_queues)
    (named,) = shovels_of([link], [Client(partner)])
    assert {partner_of(name) for name in (*named.sending, *named.fetching)} == {partner}
