"""The router's processes: a supervisor, and the workers that it starts and watches.

Importing this package turns off the writing of bytecode if the disk is nearly full. Before 3.12.8
and 3.13.1, Python keeps a partly written bytecode file, and no process can import that module
afterwards.
"""

import os
import sys
from contextlib import suppress

MIN_FREE_BYTES = 64 * 1024 * 1024
"""The free disk space needed to write bytecode: several times what the hub and its imports take."""


def _free_bytes(folder: str) -> int:
    stats = os.statvfs(folder)
    return stats.f_bavail * stats.f_frsize


with suppress(OSError):
    _folders = (sys.pycache_prefix or sys.prefix, os.path.dirname(__file__))
    if min(map(_free_bytes, _folders)) < MIN_FREE_BYTES:
        sys.dont_write_bytecode = True
