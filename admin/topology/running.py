"""Runs the operations of a plan on the broker, and checks that the broker has kept them."""

import time
from collections.abc import Sequence
from typing import Final

from admin.directory.writer import DirectoryWriter
from admin.topology.broker_state import read_actual
from admin.topology.command import ChangeOptions, Say
from admin.topology.diff import plan
from admin.topology.operations import CreateQueue, DeleteQueue, Operation, PutShovel
from admin.topology.shovels import put_shovel
from admin.topology.summary import SCREEN_LINES, operation_lines
from router.broker.management import Management, ManagementError
from router.broker.queues import NACK_DELAY_MS
from router.core.directory.version import (
    Version,
)
from router.settings.config import Config
from router.settings.strict import SettingsFault

READ_BACK_ATTEMPTS: Final = 10
"""How often to look for a change on the broker before concluding that it was lost.

Attempts are a second apart, because the management API may cache its lists for a few seconds.
"""
SETTLE_SECONDS: Final = 2.0
"""How long to wait for messages and directory versions that are in transit to arrive."""
DELAYED_SECONDS: Final = NACK_DELAY_MS / 1000 + SETTLE_SECONDS
"""After this time a nacked message is ready again or, if nacked anew, counted by the API."""
_PLAIN: Final = ChangeOptions()


class NotKept(ManagementError):
    """The broker accepted some operations, but their result was missing when it was read back."""

    def __init__(self, operations: tuple[Operation, ...]) -> None:
        super().__init__(
            "the broker did not keep: " + "; ".join(str(operation) for operation in operations)
        )
        self.operations = operations


def perform(
    config: Config,
    api: Management,
    writer: DirectoryWriter,
    operations: Sequence[Operation],
    say: Say,
    options: ChangeOptions = _PLAIN,
) -> None:
    """Run the operations in order, and show them or their progress to the operator.

    The directory's lock is checked before each operation, because a process that was suspended may
    have lost it.
    """
    show = options.progress if len(operations) > SCREEN_LINES else None
    lines = operation_lines(
        operations, is_long=show is not None, counts_rights=options.counts_rights
    )
    for line in filter(None, lines) if show else ():
        say(line)
    for done, (operation, line) in enumerate(zip(operations, lines, strict=True), 1):
        writer.check()
        if line and show is None:
            say(line)
        if isinstance(operation, CreateQueue):
            writer.declare(operation.vhost, operation.queue)
        elif isinstance(operation, PutShovel):
            put_shovel(api, operation, say, writer.check)
        else:
            operation.perform(api, config)
        if show is not None:
            show(f"{done} of {len(operations)} changes", done / len(operations))


def wait_for_delayed_messages() -> None:
    """Wait until the messages that a reader has just nacked show in an inbox's counts."""
    time.sleep(DELAYED_SECONDS)


def is_postponed(operation: Operation) -> bool:
    """Return whether an operation runs last: a queue is deleted only after a fresh count."""
    return isinstance(operation, DeleteQueue)


def is_idle(writer: DirectoryWriter, operation: DeleteQueue) -> bool:
    """Return whether a queue has no ready message and no consumer right now, or is gone.

    The figures on which the plan was based are several seconds old.
    """
    depth = writer.depth(operation.vhost, operation.name)
    return depth is None or not (depth.ready or depth.consumers)


def read_back(config: Config, api: Management, version: Version) -> tuple[SettingsFault, ...]:
    """Check that the broker matches `version`; raise NotKept if it still does not after 10 s.

    Returns the foreign policies that overrule the hub's. They are looked for again here, because a
    broker may add policies of its own to a new vhost.
    """
    lost: tuple[Operation, ...] = ()
    vhost_names = (config.hub.vhost, *(vhost.name for vhost in version.content.vhosts))
    for attempt in range(READ_BACK_ATTEMPTS):
        if attempt:
            time.sleep(1.0)
        left = plan(config, version, version, read_actual(api, vhost_names))
        lost = tuple(operation for operation in left.operations if not is_postponed(operation))
        if not lost:
            return left.overruled
    raise NotKept(lost)
