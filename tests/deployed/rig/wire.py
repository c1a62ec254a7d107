"""`wire.py INTERFACE INTERFACE FILE`: a cable between two new TAP interfaces, which delays each
frame.

FILE holds the delay in milliseconds, and may change at any time. Not every kernel has netem, which
would do the same.
"""

import fcntl
import os
import select
import struct
import sys
import time
from collections import deque
from contextlib import suppress
from pathlib import Path

TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x0002, 0x1000
FRAME_BYTES = 65536
REREAD_SECONDS = 0.5


def open_tap(name: str) -> int:
    descriptor = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(descriptor, TUNSETIFF, struct.pack("16sH", name.encode(), IFF_TAP | IFF_NO_PI))
    return descriptor


def carry(one: int, other: int, delay_file: Path) -> None:
    """Pass frames in both directions, in their order, for ever."""
    far_end = {one: other, other: one}
    in_flight: deque[tuple[float, int, bytes]] = deque()
    delay_seconds = reread_at = 0.0
    while True:
        timeout = max(0.0, in_flight[0][0] - time.monotonic()) if in_flight else None
        readable = select.select(far_end, [], [], timeout)[0]
        now = time.monotonic()
        if now >= reread_at:
            delay_seconds, reread_at = (
                float(delay_file.read_text() or 0) / 1000,
                now + REREAD_SECONDS,
            )
        for end in readable:
            with suppress(BlockingIOError):
                while True:
                    in_flight.append((now + delay_seconds, far_end[end], os.read(end, FRAME_BYTES)))
        while in_flight and in_flight[0][0] <= now:
            _, end, frame = in_flight.popleft()
            with suppress(OSError):  # the interface is down
                os.write(end, frame)


if __name__ == "__main__":
    carry(open_tap(sys.argv[1]), open_tap(sys.argv[2]), Path(sys.argv[3]))
