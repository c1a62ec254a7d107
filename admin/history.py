"""Saves the broker's copy of the history into a file, and brings it back.

The file has one line of JSON for each day. A closed day's line never changes, so a backup stores it
only once. See docs/how-to/back-up.md.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

import msgspec
from aiormq.abc import AbstractChannel
from aiormq.exceptions import ChannelNotFoundEntity

from admin.directory.writer import DirectoryWriter
from clientlib.connect import BrokerRefusal
from router.broker.management import ManagementError
from router.names import HISTORY, HISTORY_TODAY
from router.settings.config import Config
from watch.history.calendar import first_kept_day
from watch.history.copies import Copy, CopyStream, heaviest

READ_SECONDS: Final = 120.0

_NewChannel = Callable[[], Awaitable[AbstractChannel]]


def export_history(config: Config) -> bytes:
    """Return the file of all days that the broker has, also open ones. Raises ManagementError."""

    async def read(new_channel: _NewChannel) -> list[Copy]:
        try:
            # In this order, because a day goes from the checkpoints to the closed days.
            checkpoints = await _read_all(CopyStream(await new_channel(), HISTORY_TODAY))
            copies = await _read_all(CopyStream(await new_channel(), HISTORY))
        except ChannelNotFoundEntity:  # until the upgrade's `apply`, there is no history
            return []
        for last in checkpoints[-1:]:
            with suppress(ValueError):
                copies += map(Copy.of_day, last.checkpoint().days)
        return copies

    with DirectoryWriter(config, print, alone=False) as writer:
        days = heaviest(writer.in_own_vhost(read))
    first_day = first_kept_day(time.time())
    kept = [days[key] for key in sorted(days) if key[0] >= first_day]
    return msgspec.json.Encoder().encode_lines(kept)


def days_in(file: bytes) -> list[Copy]:
    """Return the days of an exported file. Raises ManagementError if any cannot be read."""
    copies = []
    for number, line in enumerate(file.splitlines(), 1):
        if not line.strip():
            continue
        try:
            copy = msgspec.json.decode(line, type=Copy)
            copy.about()
            copy.day()
        except ValueError:
            raise ManagementError(
                f"line {number} of the history's file is damaged, or not from "
                "`hubex topology export --history`: nothing was changed"
            ) from None
        copies.append(copy)
    return copies


def restore_history(config: Config, copies: list[Copy]) -> int:
    """Give the broker the days that it lacks, and return their number. Raises ManagementError."""

    async def write(new_channel: _NewChannel) -> int:
        stream = CopyStream(await new_channel(), HISTORY)
        there = heaviest(await _read_all(stream))
        lacking = {
            key: copy
            for key, copy in heaviest(copies).items()
            if key not in there or copy.about()[1] > there[key].about()[1]
        }
        for copy in lacking.values():
            await stream.write(copy)
        return len({day for day, _ in lacking})

    with DirectoryWriter(config, print, alone=False) as writer:
        return writer.in_own_vhost(write)


async def _read_all(stream: CopyStream) -> list[Copy]:
    try:
        return await asyncio.wait_for(stream.read_all(), READ_SECONDS)
    except BrokerRefusal as error:
        raise ManagementError(f"the history: {error}") from None
