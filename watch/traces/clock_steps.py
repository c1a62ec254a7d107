"""Notices when the wall clock is set, so that the index can correct the dates that it has given.

A wall clock that has run beside the monotonic one for an hour is right. What was dated since the
clock was last right, or since the process began, follows each of its steps. So these dates are
right again as soon as the clock is, even if the routers' clocks were wrong in the same way.
"""

import time

from watch.traces.dates import HOUR_SECONDS, SKEW_SECONDS


class ClockSteps:
    """Compares the readings of the wall clock with the monotonic clock, in one process."""

    def __init__(self) -> None:
        self._offset: float | None = None
        self._read_at = 0.0
        self._steady_since = 0.0
        self._doubtful_since = 0.0
        self.first_doubtful = 0
        """The number of the first event whose date follows the steps."""
        self.lacking: set[str] = set()
        """The clients of the gaps that were noted since then."""

    @property
    def is_right(self) -> bool:
        """Whether the last reading can be believed."""
        return self._read_at - self._steady_since >= HOUR_SECONDS

    @property
    def doubtful_seconds(self) -> float:
        """How long ago the doubt began."""
        return self._read_at - self._doubtful_since

    def read(self, now: float, next_number: int) -> float:
        """Note a reading, and return by how many seconds the doubtful dates must move."""
        read_at = time.monotonic()
        step = 0.0 if self._offset is None else now - read_at - self._offset
        has_stepped = abs(step) > SKEW_SECONDS
        doubt_begins = self._offset is None or (has_stepped and self.is_right)
        self._offset = now - read_at
        self._read_at = read_at
        if has_stepped or doubt_begins:
            self._steady_since = read_at
        if doubt_begins:
            self._doubtful_since = read_at
            self.first_doubtful = next_number
            self.lacking.clear()
        return step if has_stepped and not doubt_begins else 0.0
