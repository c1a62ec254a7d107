"""A worker that ends must not be kept alive by its link to the clients directory."""

import asyncio
from contextlib import suppress
from typing import Any

import pytest
from yarl import URL

from router.directory.reader import DirectoryLink
from tests.support.virtual_time import run_in_virtual_time


def test_the_directory_reader_stops_on_cancel_even_if_a_closing_connection_swallows_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """This happens if the broker closes the connection while the worker is stopping."""
    told: list[str] = []

    async def lost(*_: Any) -> None:
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()

    async def play() -> None:
        monkeypatch.setattr(DirectoryLink, "_use", lost)
        link = DirectoryLink(URL("amqp://127.0.0.1:1"), lambda: None, lambda _: None, told.append)
        task = asyncio.create_task(link.run())
        await asyncio.sleep(0.01)
        task.cancel()
        done, _ = await asyncio.wait([task], timeout=0.1)
        task.cancel()
        assert done == {task}

    run_in_virtual_time(play())
