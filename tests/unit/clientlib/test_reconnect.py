"""Tests after which errors a client reconnects, before and after its first connection."""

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


def test_a_client_reconnects_indefinitely_after_a_lost_connection_and_reports_each_attempt() -> (
    None
):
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
def test_retries_end_after_the_retry_period_unless_set_to_for_ever_and_already_connected(
    for_ever: bool, worked: bool
) -> None:
    """Even a first connection is retried, because a load balancer may be being replaced.

    The last attempt is made when the retry period ends.
    """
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


@pytest.mark.parametrize(
    "error", [*(BrokerRefusal("no", code) for code in (312, 403, 404, 530)), ClientError("no")]
)
@pytest.mark.parametrize("worked", (False, True))
def test_a_permanent_broker_refusal_stops_reconnecting_at_once(
    error: ClientError, worked: bool
) -> None:
    retries = Retries(lambda _: None)
    if worked:
        retries.connected()
    retries.pause_after(LOST)
    with pytest.raises(ClientError, match="no"):
        retries.pause_after(error)


def test_a_setup_step_before_connecting_is_retried_and_does_not_count_as_connected() -> None:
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


def test_retries_of_a_setup_step_stop_at_the_deadline() -> None:
    """This is the case of `hubex recv --timeout` while the broker is unreachable."""

    async def work() -> None:
        raise LOST

    async def tried() -> None:
        await Retries(lambda _: None, for_ever=True).run(
            work, asyncio.get_running_loop().time() + 0.05
        )

    with pytest.raises(BrokerRefusal, match="lost"):
        asyncio.run(asyncio.wait_for(tried(), 5.0))


def test_an_inbox_in_use_is_retried_only_briefly_after_the_client_lost_its_own_connection() -> None:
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
