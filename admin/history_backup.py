"""Saves the history into a file, and brings it back to the broker.

The file has one line of JSON for each copy of a day. A closed day's line never changes, so a backup
stores it only once. Only one day is in memory at a time. See docs/how-to/back-up.md.
"""

from codecs import BOM_UTF8
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from datetime import date
from itertools import chain, islice

import msgspec
from aiormq.abc import AbstractChannel
from aiormq.exceptions import ChannelNotFoundEntity

from admin.directory.writer import DirectoryWriter
from clientlib.connect import BrokerRefusal
from router.broker.management import ManagementError
from router.names import HISTORY, HISTORY_TODAY
from router.settings.config import Config
from watch.asking import EventsError
from watch.history.api import HistoryClient
from watch.history.copies import Copy, CopyStream, Weights

_NewChannel = Callable[[], Awaitable[AbstractChannel]]


def export_history(
    config: Config, write: Callable[[bytes], None], tell: Callable[[str], None]
) -> None:
    """Write the lines of the broker's days, and of what the watch knows beyond them.

    A watch that does not answer is only told, because the closed days are still worth saving.
    Raises ManagementError.
    """
    saved = Weights()

    def save(copy: Copy) -> None:
        if saved.note(copy):
            write(msgspec.json.encode(copy))

    async def read(new_channel: _NewChannel) -> None:
        with suppress(ChannelNotFoundEntity):  # the streams come with the first `apply`
            async for copy in CopyStream(await new_channel(), HISTORY).read_all():
                save(copy)
            for copy in await CopyStream(await new_channel(), HISTORY_TODAY).last_open_days():
                save(copy)

    _on_broker(config, read)
    watch = HistoryClient(config.watch)
    try:
        for day in watch.stored_days():
            if day.weight is None or saved.lacks((day.day, day.origin), day.weight):
                packed = watch.packed_day(day)
                save(Copy(packed.label, packed.packed))
    except EventsError as error:
        tell(f"{error}: the history is saved without the days that are still open")


def days_in(lines: Iterable[bytes], tell: Callable[[str], None]) -> Iterator[Copy]:
    """Return the days of an exported file, and tell each line that is skipped.

    Raises ManagementError at once if the file has lines, and none can be read.
    """
    skipped: list[str] = []

    def readable() -> Iterator[Copy]:
        for number, line in enumerate(lines, 1):
            name = "it"
            try:
                if line.strip():
                    copy = msgspec.json.decode(line.removeprefix(BOM_UTF8), type=Copy)
                    (day, _), _ = copy.about()
                    name = f"the day {day}"
                    copy.day()
                    yield copy
            except ValueError:
                skipped.append(f"line {number} of the history's file is damaged: {name} is skipped")

    def with_warnings(copies: Iterable[Copy]) -> Iterator[Copy]:
        yield from copies
        for warning in skipped:
            tell(warning)

    copies = readable()
    first = list(islice(copies, 1))
    if skipped and not first:
        raise ManagementError(
            "no line of the history's file can be read: it is damaged, or not from "
            "`hubex topology export --history`. Nothing was changed"
        )
    return with_warnings(chain(first, copies))


def restore_history(config: Config, copies: Iterable[Copy]) -> int:
    """Give the broker the days that it lacks, and return their number. Raises ManagementError."""
    restored: set[date] = set()

    async def write(new_channel: _NewChannel) -> None:
        stream = CopyStream(await new_channel(), HISTORY)
        there = Weights()
        async for copy in stream.read_all():
            there.note(copy)
        for copy in copies:
            if there.note(copy):
                await stream.write(copy)
                (day, _), _ = copy.about()
                restored.add(day)

    _on_broker(config, write)
    return len(restored)


def _on_broker(config: Config, work: Callable[[_NewChannel], Awaitable[None]]) -> None:
    with DirectoryWriter(config, print, alone=False) as writer:
        try:
            writer.in_own_vhost(work)
        except BrokerRefusal as error:
            raise ManagementError(f"the history: {error}") from None
