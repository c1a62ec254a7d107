"""Reports the failures of the pages' background tasks and request handlers.

A part that exists once for each client is named `KIND: CLIENT`. Only the log shows the client.
"""

import logging

from router.observe.crash_output import traceback_of
from router.observe.logs import complain_on_stderr
from router.tasks import RestartedParts


def log_failure(part: str, error: BaseException) -> None:
    """Log an error's class and traceback. Its text is left out, as it may quote a message."""
    complain_on_stderr(f"internal error in {part}: {type(error).__name__} at {traceback_of(error)}")


def divert_exception(record: logging.LogRecord) -> bool:
    """Filter a log: pass a record's exception to `log_failure`, and drop that record."""
    error = record.exc_info[1] if record.exc_info else None
    if error is not None:
        log_failure("a request", error)
    return error is None


def public_faults(parts: RestartedParts) -> list[str]:
    """Return a sentence for each kind of part that has failed recently, without any client's id."""
    return sorted({f"{part.partition(':')[0]} {fault}" for part, fault in parts.faults().items()})
