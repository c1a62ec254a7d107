"""Wait for a condition, never for a time; tell a stall from progress, never slow from fast."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

PATIENCE_SECONDS = 60.0
"""A busy machine takes ten times as long as an idle one. Whoever passes waits no longer than it
takes."""
FAILOVER_PATIENCE_SECONDS = 2 * PATIENCE_SECONDS
"""A failover may have to wait for a missing confirm, and then for the longest back-off."""
STALL_CPU_SECONDS = 5.0
"""Twenty times the cost of the worst message. Quadratic work on an input of a mebibyte takes
minutes."""


def wait_until[T](
    what: str, test: Callable[[], T | None], patience_seconds: float = PATIENCE_SECONDS
) -> T:
    """The first true value of `test`; an AssertionError that names `what` after the patience."""
    began = time.monotonic()
    while not (value := test()):
        waited_seconds = time.monotonic() - began
        assert waited_seconds < patience_seconds, f"not within {patience_seconds} s: {what}"
        # The pause grows, because asking takes the processor from what the test waits for.
        time.sleep(min(0.02 + waited_seconds / 10, 0.25))
    return value


@contextmanager
def no_stall(what: object = "") -> Iterator[None]:
    """Fail if the block uses more than `STALL_CPU_SECONDS`. Give it an input large enough to show a
    stall."""
    began = time.process_time()
    yield
    used_seconds = time.process_time() - began
    assert used_seconds < STALL_CPU_SECONDS, f"stalled for {used_seconds:.0f} s of CPU: {what}"
