"""A worker that ends must not be kept alive by its link to the clients directory."""

import asyncio
from contextlib import suppress

import pytest
from yarl import URL

from router.broker.connection import Link, ignore
from router.directory.reader import DirectoryLink
from tests.support.virtual_time import run_in_virtual_time


def test_the_directory_reader_stops_on_cancel_even_if_a_closing_connection_swallows_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """This happens if the broker closes the connection while the worker is stopping."""
    is_closing = asyncio.Event()

    async def close_and_swallow_a_cancel(_: Link) -> None:
        if not is_closing.is_set():
            is_closing.set()
            with suppress(asyncio.CancelledError):
                await asyncio.Event().wait()

    async def play() -> None:
        link = DirectoryLink(URL("amqp://127.0.0.1:1"), lambda: None, ignore, ignore)
        task = asyncio.create_task(link.run())
        await is_closing.wait()
        task.cancel()
        done, _ = await asyncio.wait([task], timeout=0.1)
        task.cancel()
        assert done == {task}

    monkeypatch.setattr(Link, "close", close_and_swallow_a_cancel)
    run_in_virtual_time(play())
