"""A guest's costly work waits for that guest alone."""

import asyncio

from ihm.fairness import turn


def test_a_guest_passes_the_queue_of_another_whose_turns_end_also_by_errors() -> None:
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
