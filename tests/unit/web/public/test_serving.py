"""Tests that all public requests share one cached result."""

import asyncio

from web.public.serving import KEPT_SECONDS, CachedResult


def test_concurrent_public_requests_share_one_cached_result_even_if_one_is_cancelled() -> None:
    now, readings, answered = 0.0, 0, asyncio.Event()

    async def read() -> int:
        nonlocal readings
        readings += 1
        await answered.wait()
        return readings

    async def story() -> None:
        nonlocal now
        shared = CachedResult(read, lambda: now)
        leaving = asyncio.create_task(shared.get())
        await asyncio.sleep(0)
        now += 10 * KEPT_SECONDS  # a slow broker is not asked twice at once
        staying = [asyncio.create_task(shared.get()) for _ in range(50)]
        await asyncio.sleep(0)
        leaving.cancel()
        answered.set()
        assert {*await asyncio.gather(*staying), await shared.get()} == {1}
        now += KEPT_SECONDS
        assert await shared.get() == 2

    asyncio.run(story())
