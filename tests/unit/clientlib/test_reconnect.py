"""When a client connects again: each kind of error, before and after it was connected."""

import asyncio

import pytest

from clientlib.connect import BrokerRefusal, ClientError
from clientlib.inboxes import InboxInUse
from clientlib.reconnect import AGAIN_SECONDS, Retries

LOST = BrokerRefusal("the connection was lost")
GHOST = InboxInUse("somebody else reads")


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now


def test_a_lost_connection_is_made_again_for_ever_and_told() -> None:
    said: list[str] = []
    clock = Clock()
    retries = Retries(said.append, for_ever=True, clock=clock)
    retries.connected()
    assert said == []
    for _ in range(50):
        pause = retries.pause_after(LOST)
        assert 0.0 < pause <= 30.0
        clock.now += pause
    assert len(said) == 50 and said[0].startswith("the connection was lost; trying again in 0.")
    retries.connected()
    assert said[50:] == ["connected again"]


@pytest.mark.parametrize(("for_ever", "worked"), ((True, False), (False, False), (False, True)))
def test_what_does_not_work_in_its_time_is_told(for_ever: bool, worked: bool) -> None:
    """The first connection may meet a balancer that is being replaced; the last try is when the time is up."""
    said: list[str] = []
    clock = Clock()
    retries = Retries(said.append, for_ever, clock=clock)
    if worked:
        retries.connected()
    while clock.now < AGAIN_SECONDS:
        clock.now += retries.pause_after(LOST)
    assert clock.now == pytest.approx(AGAIN_SECONDS) and len(said) > 5
    with pytest.raises(BrokerRefusal, match="lost"):
        retries.pause_after(LOST)


@pytest.mark.parametrize("error", [*(BrokerRefusal("no", code) for code in (312, 403, 404, 530)), ClientError("no")])
@pytest.mark.parametrize("worked", (False, True))
def test_a_refusal_ends_at_once_also_later(error: ClientError, worked: bool) -> None:
    retries = Retries(lambda _: None)
    if worked:
        retries.connected()
    retries.pause_after(LOST)
    with pytest.raises(ClientError, match="no"):
        retries.pause_after(error)


def test_what_comes_before_the_connection_is_tried_again_and_is_none_yet() -> None:
    said: list[str] = []
    answers: list[BrokerRefusal | str] = [BrokerRefusal("lost"), "found"]

    async def work() -> str:
        answer = answers.pop(0)
        if isinstance(answer, BrokerRefusal):
            raise answer
        return answer

    retries = Retries(said.append, for_ever=True)
    assert asyncio.run(retries.run(work)) == "found"
    assert len(said) == 1 and not retries._was_connected
    retries.connected()
    assert said[1:] == ["connected"]


def test_what_comes_before_the_connection_ends_when_the_time_is_up() -> None:
    """`recv --timeout` with a broker that is away."""

    async def work() -> None:
        raise LOST

    async def tried() -> None:
        await Retries(lambda _: None, for_ever=True).run(work, asyncio.get_running_loop().time() + 0.05)

    with pytest.raises(BrokerRefusal, match="lost"):
        asyncio.run(asyncio.wait_for(tried(), 5.0))


def test_ones_own_consumer_of_before_is_waited_for_and_nobody_elses() -> None:
    clock = Clock()
    retries = Retries(lambda _: None, True, 60.0, clock)
    retries.pause_after(LOST)
    with pytest.raises(InboxInUse):
        retries.pause_after(GHOST)
    retries.connected()
    with pytest.raises(InboxInUse):
        retries.pause_after(GHOST)
    retries.pause_after(LOST)
    clock.now = 59.0
    retries.pause_after(GHOST)
    clock.now = 60.0
    with pytest.raises(InboxInUse):
        retries.pause_after(GHOST)
