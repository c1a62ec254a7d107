"""Rejects messages of an inbox in its client's place, so that their senders get error reports.

The administrator may read an inbox only while this module does so
(docs/concepts/broker.md#rabbitmqs-own-tools). The caller must hold the directory's lock, because
any other command would take that right away again.
"""

import time
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from aiormq.abc import AbstractChannel
from aiormq.exceptions import ChannelAccessRefused
from pamqp.commands import Basic

from admin.directory.writer import DirectoryWriter
from router.broker.connection import RPC_TIMEOUT_SECONDS
from router.broker.management import Management, ManagementError
from router.broker.queues import ADMINISTRATOR_READ
from router.broker.transport import is_position
from router.directory.reader import ANSWER_SECONDS
from router.names import exactly

RIGHT_ATTEMPTS: Final = 25
RIGHT_PAUSE_SECONDS: Final = 0.2
"""The pause after a refusal: the connection's node may learn of a right later than the API's."""


def reject_all(api: Management, writer: DirectoryWriter, vhost: str, inbox: str) -> int:
    """Reject all messages of an inbox, and return their number. Raises ManagementError."""
    return _with_right(api, writer, vhost, inbox, partial(_reject_all, inbox))


def reject_matching(
    api: Management,
    writer: DirectoryWriter,
    vhost: str,
    inbox: str,
    is_wanted: Callable[[bytes], bool],
) -> bool:
    """Reject the wanted message of an inbox, and return whether it was found.

    `is_wanted` is given a body. The other messages keep their order if nobody else reads. Of the
    positions that were never delivered, only the first is looked at. Raises ManagementError.
    """
    return _with_right(api, writer, vhost, inbox, partial(_reject_matching, inbox, is_wanted))


def _with_right[T](
    api: Management,
    writer: DirectoryWriter,
    vhost: str,
    inbox: str,
    work: Callable[[AbstractChannel], Awaitable[T]],
) -> T:
    def allow(read: str) -> None:
        body = {"configure": ".*", "write": ".*", "read": read}
        api.put("permissions", vhost, api.user, body=body)

    async def unless_refused(channel: AbstractChannel) -> T | None:
        try:
            result = await work(channel)
        except ChannelAccessRefused:
            return None
        # The broker does not reply to a rejection. But a channel works in order, so all rejections
        # are done when this call returns.
        await channel.basic_qos(prefetch_count=0, timeout=RPC_TIMEOUT_SECONDS)
        await channel.close()
        return result

    try:
        allow(f"{ADMINISTRATOR_READ}|{exactly(inbox)}")
        for _ in range(RIGHT_ATTEMPTS):
            if (result := writer.on_new_channel(vhost, unless_refused)) is not None:
                return result
            time.sleep(RIGHT_PAUSE_SECONDS)
    finally:
        allow(ADMINISTRATOR_READ)
    raise ManagementError(f"[{vhost}] the broker does not let {api.user} read {inbox}")


async def _reject_matching(
    inbox: str, is_wanted: Callable[[bytes], bool], channel: AbstractChannel
) -> bool:
    is_found = False
    other_tags = []
    while True:
        message = await channel.basic_get(inbox, timeout=ANSWER_SECONDS)
        got = message.delivery
        if not isinstance(got, Basic.GetOk):
            break
        assert got.delivery_tag is not None
        if is_wanted(message.body):
            await channel.basic_reject(got.delivery_tag, requeue=False)
            is_found = True
        else:
            other_tags.append(got.delivery_tag)
        # A requeued message goes behind those that were requeued earlier, so all of these must be
        # taken. It also goes before every new case, so new positions must not be.
        if not got.redelivered and (is_found or is_position(message)):
            break
    for tag in other_tags:
        await channel.basic_reject(tag, requeue=True)
    return is_found


async def _reject_all(inbox: str, channel: AbstractChannel) -> int:
    count = 0
    while isinstance(
        got := (await channel.basic_get(inbox, timeout=ANSWER_SECONDS)).delivery, Basic.GetOk
    ):
        assert got.delivery_tag is not None
        await channel.basic_reject(got.delivery_tag, requeue=False)
        count += 1
    return count
