"""An event between threads, whose timeout no step of the wall clock changes.

`threading.Event` waits by the wall clock in a Python that was built for an old C library, as
conda-forge's is. A clock that is set back by an hour would stop the log and health for that hour.
"""

import os
import select
import threading
import weakref


class MonotonicEvent:
    """Has the methods of `threading.Event`. It is set while its pipe holds a byte."""

    def __init__(self) -> None:
        self._reader, self._writer = pipe = os.pipe()
        for end in pipe:
            weakref.finalize(self, os.close, end).atexit = False  # a daemon thread may still wait
        self._lock = threading.Lock()
        self._is_set = False

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        with self._lock:
            if not self._is_set:
                self._is_set = True
                os.write(self._writer, b"!")

    def clear(self) -> None:
        with self._lock:
            if self._is_set:
                self._is_set = False
                os.read(self._reader, 1)

    def wait(self, seconds: float) -> bool:
        poll = select.poll()
        poll.register(self._reader, select.POLLIN)
        return bool(poll.poll(1000 * seconds))
