"""Tells the operator that a client has lost its rights, but that the directory lacks its block.

Until the directory has the block, the next command that changes the hub restores those rights. A
command that is killed can print nothing, so the warning comes while the command still waits.
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from admin.topology.command import Say
from router.core.directory.version import NotPossible

WARN_AFTER_SECONDS: Final = 2.0
"""How long a step of a block may take without a warning, for example on a slow broker."""


class BlockWarning:
    """The warning about one block. It is printed once at most, and never after `withdraw`."""

    def __init__(self, client_id: str, say: Say) -> None:
        self._client_id = client_id
        self._say = say
        self._is_due = True
        self._lock = threading.Lock()

    def show(self) -> None:
        with self._lock:
            if self._is_due:
                self._is_due = False
                self._say(
                    f"{self._client_id}: the block is not recorded yet. If this command ends here, "
                    "the next command that changes the hub lets it in again, "
                    "unless you run this one once more"
                )

    def withdraw(self) -> None:
        """Note that the directory has the block."""
        with self._lock:
            self._is_due = False

    @contextmanager
    def shown_if_slow_or_failed(self) -> Iterator[None]:
        """Show the warning if the `with` block takes long, fails or is interrupted."""
        timer = threading.Timer(WARN_AFTER_SECONDS, self.show)
        timer.start()
        try:
            yield
        except NotPossible:
            raise  # The directory lacks the client, so no command gives it rights.
        except BaseException:
            self.show()
            raise
        finally:
            timer.cancel()
