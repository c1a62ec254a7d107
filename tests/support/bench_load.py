"""Waits for the progress of the bench's load, and judges its order."""

from bench.accounting.ledger import LedgerResult
from bench.generator.load_run import LoadRun


def wait_confirmed(load: LoadRun, count: int, seconds: float = 60.0) -> None:
    """Wait for `count` confirms in all. Raises LoadError after `seconds` without progress."""
    load.wait_count("no publish was confirmed", lambda: load.progress().confirmed, count, seconds)


def wait_more(load: LoadRun, count: int, seconds: float = 60.0) -> None:
    """Like `wait_received`, but count only the messages and reports read from now on."""
    load.wait_received(load.progress().arrived + count, seconds)


def is_in_order(result: LedgerResult) -> bool:
    """Return whether no message was overtaken, with or without the duplicate flag."""
    return not (result.disorder or result.marked_disorder)
