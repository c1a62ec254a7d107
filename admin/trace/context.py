"""Says what the hub's present state means for a message that `hubex trace` has looked for."""

from collections.abc import Iterator, Sequence

from admin.trace.story import TracedMessage
from router.broker.management import ManagementError, management_of
from router.core.directory.clients import client_finder
from router.core.directory.version import Content
from router.settings.config import Config
from router.settings.strict import SettingsError
from watch.state import State


def remarks(config: Config, messages: Sequence[TracedMessage]) -> list[str]:
    """Return why a message may not have been found, or why those that were found still wait.

    Without `messages`, the lines name the vhosts where messages wait for a router, or where none
    runs. Otherwise they name the blocked recipients of delivered, unanswered messages. The result
    is empty if the broker cannot be asked as its administrator.
    """
    unanswered = [message for message in messages if message.outcome == State.DELIVERED]
    if messages and not unanswered:
        return []
    # These modules take a third of a search's time to load, and most searches need no remark.
    from admin.topology.apply import version_in_force

    try:
        version = version_in_force(config, management_of(config))
        if version is None:
            return []
        if messages:
            return list(_blocked_recipients(version.content, unanswered))
        return list(_unrouted_messages(config, version.content))
    except SettingsError, ManagementError:
        return []


def _blocked_recipients(content: Content, messages: Sequence[TracedMessage]) -> Iterator[str]:
    client_of = client_finder(content.clients)
    readers = {client_of(message.recipient) for message in messages}
    for client in content.clients:
        if client.blocked and client.id in readers:
            yield f"{client.id} is blocked, and reads nothing until `hubex clients unblock`"


def _unrouted_messages(config: Config, content: Content) -> Iterator[str]:
    """Yield a line for each vhost that no router reads, or where messages wait for a router.

    A message that still waits in its dispatch queue has no event, so a trace cannot find it.
    """
    from admin.directory.writer import DirectoryWriter

    with DirectoryWriter(config, print, alone=False) as writer:
        for vhost in (each.name for each in content.vhosts):
            queues = (client.dispatch_queue for client in content.clients if client.is_on(vhost))
            depths = [depth for queue in queues if (depth := writer.depth(vhost, queue))]
            waiting = sum(depth.ready for depth in depths)
            if depths and not any(depth.consumers for depth in depths):
                yield (
                    f"no router runs for {vhost}. {waiting} confirmed messages wait there, "
                    "and have no event until one does: see `hubex health`"
                )
            elif waiting:
                yield f"{waiting} confirmed messages wait for a router on {vhost}, without an event"
