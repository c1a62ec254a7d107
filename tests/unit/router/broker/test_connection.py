"""Tests that aiormq's errors become BrokerError, and that channels are closed safely."""

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest
from aiormq.exceptions import AMQPConnectionError, ChannelClosed, ChannelInvalidStateError
from yarl import URL

from router.broker.connection import Link, broker_errors, ignore
from router.errors import BrokerError


@pytest.mark.parametrize(
    "error",
    [
        AMQPConnectionError("gone"),
        ChannelClosed("closed"),
        ConnectionResetError(),
        TimeoutError(),
        ChannelInvalidStateError("closed"),
        Exception(),
        StopAsyncIteration(),
        asyncio.CancelledError(),
    ],
    ids=lambda error: type(error).__name__,
)
def test_aiormq_and_network_exceptions_are_raised_as_broker_errors(error: BaseException) -> None:
    async def fail() -> None:
        async with broker_errors():
            raise error

    with pytest.raises(BrokerError):
        asyncio.run(fail())


@pytest.mark.parametrize(
    "error", [RuntimeError(), NotImplementedError(), AttributeError(), KeyError(), Exception("bug")]
)
def test_an_error_of_our_own_code_is_not_turned_into_a_broker_error(error: Exception) -> None:
    async def fail() -> None:
        async with broker_errors():
            raise error

    with pytest.raises(type(error)) as raised:
        asyncio.run(fail())
    assert raised.value is error


def test_the_runtime_error_of_a_closed_aiormq_connection_is_raised_as_a_broker_error() -> None:
    async def fail() -> None:
        link = Link(URL("amqp://nowhere"), 0, ignore, ignore, ignore)
        link._connection.connected.set()
        await link.close()
        await link.plain_channel()

    with pytest.raises(BrokerError, match="RuntimeError"):
        asyncio.run(fail())


def test_a_task_cancellation_is_not_turned_into_a_broker_error() -> None:
    async def fail() -> None:
        async with broker_errors():
            await asyncio.Event().wait()

    async def cancelled() -> None:
        task = asyncio.create_task(fail())
        await asyncio.sleep(0)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task

    asyncio.run(cancelled())


def test_closing_a_channel_does_not_affect_a_new_channel_with_the_same_number() -> None:
    """Otherwise the deliveries on the new channel would be ignored, and its queue would stall."""

    async def play() -> None:
        link = Link(URL("amqp://nowhere"), 1000, lambda _: None, ignore, lambda _: None)
        closed = asyncio.Event()

        async def opened(*_: Any, **__: Any) -> Any:
            return SimpleNamespace(number=7, close=closed.wait)

        link._connection = SimpleNamespace(channel=opened)  # type: ignore[assignment]
        first = await link.channel(confirms=False)
        closing = asyncio.create_task(link.close_channel(first))
        await asyncio.sleep(0)
        second = await link.channel(confirms=False)
        closed.set()
        await closing
        assert 7 in link.inbound._hot
        await link.close_channel(second)
        assert 7 not in link.inbound._hot

    asyncio.run(play())
