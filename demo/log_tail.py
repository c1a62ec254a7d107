"""Follows the hub's event log as it grows, like `tail -f`."""

import asyncio
from pathlib import Path
from typing import Final

from router.observe.events import MessageEvent, read_line

POLL_SECONDS: Final = 0.01


class LogTail:
    """Reads the events that are appended to `path` from now on. The file need not exist yet."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._offset = path.stat().st_size if path.exists() else 0
        self._lines: list[MessageEvent] = []

    async def find(self, distribution_id: str, actions: frozenset[str]) -> MessageEvent:
        """Return the first event of this message with one of these actions; wait without limit."""
        while True:
            self._read()
            for line in self._lines:
                if line.distribution_id == distribution_id and line.action in actions:
                    return line
            await asyncio.sleep(POLL_SECONDS)

    def _read(self) -> None:
        """Read the new complete lines. A line that is still being written is left for later."""
        try:
            with self._path.open("rb") as file:
                file.seek(self._offset)
                data = file.read()
        except FileNotFoundError:
            return
        whole = data[: data.rfind(b"\n") + 1]
        self._offset += len(whole)
        for line in map(read_line, whole.splitlines()):
            if line is not None:
                self._lines += line.steps()
