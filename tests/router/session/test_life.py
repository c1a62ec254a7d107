"""Waiting for the broker's answer: the time of a resource alarm is no silence (docs/delivery.md#silence-and-alarms)."""

import asyncio

import pytest

from router.core.outcomes import Failure
from router.errors import BrokerError
from router.session.life import Life

TIMEOUT_SECONDS = 0.2


@pytest.mark.parametrize("alarm_timeouts", [0.5, 1.5])
def test_after_an_alarm_the_broker_has_a_whole_timeout_to_answer(alarm_timeouts: float) -> None:
    async def scenario() -> None:
        life, clock = Life(dict.fromkeys(Failure, 0)), asyncio.get_running_loop().time
        waiting = asyncio.create_task(life.answer(asyncio.Event().wait(), TIMEOUT_SECONDS, "silent"))
        life.alarm(True)
        await asyncio.sleep(alarm_timeouts * TIMEOUT_SECONDS)
        unblocked_at = clock()
        life.alarm(False)
        with pytest.raises(BrokerError):
            await asyncio.wait_for(waiting, 30)
        assert clock() - unblocked_at >= TIMEOUT_SECONDS
        assert life.ended.result() == "silent"

    asyncio.run(scenario())
