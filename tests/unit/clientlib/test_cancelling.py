import asyncio
import time

from clientlib.connect import run_within
from router.tasks import cancel_all
from tests.support.virtual_time import run_in_virtual_time


async def deaf(cancels: int) -> None:
    """Ignore a given number of cancellations before stopping."""
    for _ in range(cancels):
        try:
            await asyncio.sleep(60)
        except asyncio.CancelledError:
            continue
    await asyncio.sleep(60)


async def failing() -> None:
    raise ValueError


def test_cancelling_tasks_also_stops_those_that_swallow_the_first_cancellation() -> None:
    async def work() -> list[bool]:
        tasks = [
            asyncio.create_task(each) for each in (deaf(2), deaf(0), failing(), asyncio.sleep(0))
        ]
        await asyncio.sleep(0.01)
        await cancel_all(*tasks)
        return [task.cancelled() for task in tasks]

    assert run_in_virtual_time(work()) == [True, True, False, False]


def test_a_time_limited_task_returns_at_its_timeout_or_as_soon_as_it_ends() -> None:
    async def work() -> float:
        started = time.monotonic()
        await run_within(deaf(1), 0.05)
        await run_within(failing(), 60)
        await run_within(asyncio.sleep(0), 60)
        return time.monotonic() - started

    assert 0.05 <= run_in_virtual_time(work()) < 5
