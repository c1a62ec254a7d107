"""Keeps a client's inboxes empty while it changes sides, between test and real.

See docs/delivery/workers.md#the-directory.
"""

import time
from collections.abc import Iterable

from admin.directory.writer import DirectoryWriter
from admin.topology.broker_state import Actual
from admin.topology.client_flags import (
    changing_sides,
    closing,
    inboxes_on_broker,
)
from admin.topology.command import Planned, TopologyRefused
from admin.topology.departures import (
    count_messages,
)
from admin.topology.diff import plan
from admin.topology.operations import PutShovel
from admin.topology.reading import read_broker
from admin.topology.running import SETTLE_SECONDS, perform, wait_for_delayed_messages
from router.broker.management import Management
from router.core.directory.clients import Client
from router.core.directory.version import (
    Version,
)
from router.settings.config import Config
from router.settings.strict import SettingsFault


def side_faults(
    api: Management, writer: DirectoryWriter, actual: Actual, clients: Iterable[Client]
) -> Iterable[SettingsFault]:
    """Yield an error for each of `clients` that has messages in an inbox.

    The callers pass the clients whose `test` flag changes: real messages must not reach a test
    client, nor test messages a real client.
    """
    for client in clients:
        inboxes = inboxes_on_broker(actual, client)
        counts = (
            (vhost, inbox, count_messages(api, writer, vhost, inbox)) for vhost, inbox in inboxes
        )
        if contents := ", ".join(
            f"[{vhost}] {inbox} holds {count} messages" for vhost, inbox, count in counts if count
        ):
            problem = (
                f"`test` changes, but it was a {'test' if client.test else 'real'} "
                f"client and {contents}"
            )
            yield SettingsFault(
                f"client {client.id}", problem, "this change once they are read or have expired"
            )


def close_inboxes(
    config: Config, api: Management, writer: DirectoryWriter, planned: Planned
) -> bool:
    """Close the inboxes of clients whose `test` flag changes, and check that they are empty.

    Returns whether there are such clients. The count taken while planning is not enough: a message
    may have arrived since, and the API shows an unacknowledged message seconds late. If an inbox
    holds a message, the inboxes are reopened and TopologyRefused is raised.
    """
    before = planned.before
    clients = changing_sides(planned.before, planned.version.content)
    if before is None or not clients:
        return False
    actual = read_broker(config, api, (vhost.name for vhost in before.content.vhosts))
    perform(
        config,
        api,
        writer,
        [each for client in clients for each in closing(actual, client)],
        lambda _: None,
    )
    if planned.can_delay:
        wait_for_delayed_messages()
    else:
        time.sleep(SETTLE_SECONDS)
    if faults := tuple(side_faults(api, writer, actual, clients)):
        open_inboxes(config, api, writer, before)
        raise TopologyRefused(*faults)
    return True


def open_inboxes(
    config: Config, api: Management, writer: DirectoryWriter, version: Version
) -> None:
    """Restore the bindings and permissions of `version` that `close_inboxes` removed."""
    todo = plan(
        config,
        version,
        version,
        read_broker(config, api, (vhost.name for vhost in version.content.vhosts)),
    )
    # A shovel may have to wait, which the operator must be told. The command's own plan has it.
    steps = [step for step in (*todo.make, *todo.let_in) if not isinstance(step, PutShovel)]
    perform(config, api, writer, steps, lambda _: None)
