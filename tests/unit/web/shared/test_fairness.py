"""Tests that a guest's costly work delays only that guest."""

import asyncio

from web.shared.fairness import turn


def test_a_web_ui_user_does_not_wait_behind_the_queued_failing_requests_of_another_user() -> None:
    began = []

    async def work(guest: str) -> None:
        async with turn(guest):
            began.append(guest)
            await asyncio.sleep(0)
            raise ValueError

    async def play() -> None:
        await asyncio.gather(*map(work, "aaab"), return_exceptions=True)

    asyncio.run(play())
    assert began == [*"abaa"]
