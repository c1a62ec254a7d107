"""A time that has surely passed, although the wall clock may be wrong for up to an hour. No I/O.

Whatever the watch deletes for its age, it deletes by this time
(docs/delivery/history.md#wrong-clocks).
"""

from typing import Final

from msgspec import Struct

PERIODS: Final = 6
PERIOD_SECONDS: Final = 620.0
"""All periods together are a little longer than an hour."""


class SureClock(Struct):
    """Keeps the lowest reading of the wall clock in the last hour for which the watch has run.

    One of these readings was right, so the lowest is not ahead. Only the time in which the watch
    runs counts, and it adds up across restarts. `lowest` has one reading for each period of that
    time, and the last period has lasted for `running_seconds`.
    """

    lowest: list[float] = []
    running_seconds: float = 0.0

    def read(self, now: float, passed_seconds: float) -> None:
        """Note a reading of the wall clock, some monotonic seconds after the one before."""
        if not self.lowest:
            self.lowest = [now]
            return
        ended, self.running_seconds = divmod(self.running_seconds + passed_seconds, PERIOD_SECONDS)
        self.lowest[-1] = min(self.lowest[-1], now)
        self.lowest += [now] * min(int(ended), PERIODS)
        del self.lowest[: -PERIODS - 1]

    @property
    def sure_at(self) -> float:
        """An epoch time that has surely passed, or 0 in the first hour."""
        return min(self.lowest) if len(self.lowest) > PERIODS else 0.0
