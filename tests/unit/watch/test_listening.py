"""The ears of the watch without a broker: what it says when it does not hear, and that it says it once."""

import asyncio

import pytest

from client.connect import Login
from router.broker import backoff
from watch.listening import Listener


def test_a_broker_that_is_away_is_told_once_and_tried_again(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(backoff, "FIRST_SECONDS", 0.001)
    said: list[str] = []

    async def try_for_a_while() -> Listener:
        told = asyncio.Event()

        def say(text: str) -> None:
            said.append(text)
            told.set()

        listener = Listener(Login("127.0.0.1", 1, "v", "u", "p"), lambda _: None, say)
        running = asyncio.create_task(listener.run())
        await told.wait()
        await asyncio.sleep(0.2)
        running.cancel()
        await asyncio.wait({running})
        return listener

    listener = asyncio.run(asyncio.wait_for(try_for_a_while(), 20))
    assert said == ["no broker answers at 127.0.0.1:1, or the connection to it was lost"]
    assert listener.why == said[0] and not listener.hears
