"""The broker's state after `topology apply`, computed without a broker."""

from admin.topology.broker_state import Actual, ActualExchange, ActualQueue, ActualVhost
from admin.topology.desired import DesiredVhost, desired_vhosts
from router.core.directory.version import Version
from router.settings.config import Config

GIB = 1 << 30


def applied(config: Config, now: Version, *users: str) -> Actual:
    """A broker that has just what this version wants, in each vhost; and these users."""
    vhosts = {vhost.name: _applied_vhost(vhost) for vhost in desired_vhosts(config, now)}
    tags: dict[str, tuple[str, ...]] = {
        "hubex-admin": ("administrator",),
        "hubex-router": (),
        "hubex-watch": (),
    }
    tags |= dict.fromkeys(
        (*(login for client in now.content.clients for login in client.users), *users), ()
    )
    return Actual(vhosts=vhosts, users=tags, disk_free_bytes=100 * GIB)


def _applied_vhost(desired: DesiredVhost) -> ActualVhost:
    return ActualVhost(
        name=desired.name,
        exchanges=tuple(ActualExchange(e.name, e.type) for e in desired.exchanges),
        queues=tuple(
            ActualQueue(q.name, arguments=q.arguments, messages=0) for q in desired.queues
        ),
        bindings=frozenset(desired.bindings),
        policies=desired.policies,
        rights=frozenset(desired.rights),
        topic_rights=frozenset(desired.topic_rights),
        shovels=desired.shovels,
    )
