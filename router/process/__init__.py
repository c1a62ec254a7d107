"""The processes of a hub: a supervisor without an event loop, and the workers that it starts and
watches.

Importing this package turns off bytecode writing on a nearly full disk. Before 3.12.8 and 3.13.1,
Python keeps a partly written file, and no process can import that module afterwards.
"""

import os
import sys
from contextlib import suppress

ROOM_BYTES = 64 * 1024 * 1024
"""Several times the bytecode of the hub and of all that it imports."""


def _free_bytes(folder: str) -> int:
    found = os.statvfs(folder)
    return found.f_bavail * found.f_frsize


with suppress(OSError):
    if (
        min(map(_free_bytes, (sys.pycache_prefix or sys.prefix, os.path.dirname(__file__))))
        < ROOM_BYTES
    ):
        sys.dont_write_bytecode = True
