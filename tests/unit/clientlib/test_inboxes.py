"""An unexpected error in the background of `Inboxes` reaches the reader, who can start again."""

from unittest.mock import AsyncMock, Mock

import pytest

from clientlib import inboxes
from clientlib.inboxes import Inboxes
from router.core.directory.clients import Client
from tests.support.virtual_time import run_in_virtual_time

CLIENT = Client("fr.health.a", test=True)


@pytest.mark.parametrize("failing", ("guard", "consumer"))
def test_an_error_in_the_background_is_raised_by_next_and_a_new_subscription_works(
    failing: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    channel = AsyncMock(on_consumer_cancel_callbacks=set())
    channel.queue_declare.return_value = Mock(consumer_count=0)
    connection = Mock(channel=AsyncMock(return_value=channel))
    decode = Mock()
    monkeypatch.setattr(inboxes, "_received", decode)

    async def deliver() -> None:
        _, consume = channel.basic_consume.call_args.args
        await consume(Mock())

    async def scenario() -> None:
        async with Inboxes(connection, Mock(), CLIENT) as first:
            if failing == "guard":
                channel.queue_declare.side_effect = KeyError
            else:
                decode.side_effect = KeyError
                await deliver()
            with pytest.raises(KeyError):
                await first.next()
        channel.close.assert_awaited_once()
        channel.basic_ack.assert_not_called()

        channel.queue_declare.side_effect = decode.side_effect = None
        async with Inboxes(connection, Mock(), CLIENT) as second:
            await deliver()
            assert await second.next() is decode.return_value

    run_in_virtual_time(scenario())
