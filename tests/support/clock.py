"""A wall clock that a test can step, for the processes that it starts. The machine's own clock is
not touched.

Debian's libfaketime cannot serve: if it leaves the monotonic clock alone, as NTP does, `time.sleep`
fails.
"""

import struct
import subprocess
from pathlib import Path

from tests.support.needs import COMPILER, need


class Clock:
    """One machine's clock, kept in `file`. It begins right."""

    def __init__(self, file: Path) -> None:
        need(COMPILER)
        self._file, library = file, file.with_suffix(".so")
        subprocess.run(
            [
                "cc",
                "-std=gnu23",
                "-shared",
                "-fPIC",
                "-o",
                library,
                Path(__file__).with_suffix(".c"),
                "-ldl",
            ],
            check=True,
        )
        file.write_bytes(struct.pack("q", 0))
        self.within = "env", f"LD_PRELOAD={library}", f"TEST_CLOCK_FILE={file}"
        """A command that runs another one with this clock, and is replaced by it."""

    def set_ahead(self, seconds: int) -> None:
        """Step it to so many seconds ahead of the true time."""
        with self._file.open("r+b") as file:  # in place, because the processes have mapped it
            file.write(struct.pack("q", seconds))
