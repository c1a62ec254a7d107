"""Changes the vhost in which a client receives its messages (docs/how-to/move-a-client.md)."""

from msgspec.structs import replace

from admin.directory.writer import DirectoryWriter
from admin.topology.apply import change
from admin.topology.command import ChangeOptions, Say
from admin.topology.departures import Membership, count_messages, may_have_delayed
from admin.topology.file import first_content, follow
from router import names
from router.broker.management import Management
from router.core.directory.clients import Client
from router.core.directory.routes import served_perimeters
from router.core.directory.version import Content, NotPossible, Version, completed
from router.core.directory.vhosts import CROSSINGS
from router.http_client import reused_connections
from router.observe.audit import AuditFact
from router.settings.config import Config


def with_receiving_vhost(content: Content, client_id: str, to: str, away_from: str = "") -> Client:
    """Return the client, changed to receive in the vhost `to`.

    The client stops receiving in its other vhosts of the same perimeter, and in `away_from`. Raises
    NotPossible if the client or `to` is unknown, if the client may not connect to `to`, or if `to`
    does not serve the perimeter of `away_from`.
    """
    client = next((each for each in content.clients if each.id == client_id), None)
    if client is None:
        raise NotPossible(f"client {client_id} is not in the directory")
    perimeters = {vhost.name: vhost.perimeter for vhost in content.vhosts}
    if to not in perimeters:
        raise NotPossible(f"unknown vhost {to!r}; the directory has: {', '.join(perimeters)}")
    if to not in client.vhosts:
        raise NotPossible(
            f"{client_id} may not connect to {to}: "
            f"run `hubex clients add {client_id} --vhost {to}` first"
        )
    perimeter = perimeters[to]
    if away_from and perimeters.get(away_from) not in served_perimeters([to], perimeters):
        reached = " and ".join(filter(None, (perimeter, CROSSINGS.get(perimeter))))
        raise NotPossible(
            f"{to} cannot take the place of {away_from!r}: "
            f"it receives only what is sent in {reached}"
        )
    stays = (
        name
        for name in client.receives or client.vhosts
        if perimeters[name] != perimeter and name != away_from
    )
    order = [perimeters[name] for name in client.vhosts]
    return replace(
        client, receives=tuple(sorted((*stays, to), key=lambda name: order.index(perimeters[name])))
    )


@reused_connections()
def move(
    config: Config, api: Management, client_id: str, to: str, away_from: str, force: bool, say: Say
) -> None:
    """Route a client's messages to its inboxes in the vhost `to`.

    The client keeps its permissions, so that it can empty its old inboxes. Raises NotPossible if a
    new inbox has no consumer, unless `force` is set, and the errors of `change`.
    """

    def edit(before: Version | None) -> Content:
        content = completed(first_content(config, before), before)
        client = with_receiving_vhost(content, client_id, to, away_from)
        wanted = replace(
            content,
            clients=tuple(client if each.id == client_id else each for each in content.clients),
        )
        if not force and completed(wanted, before) != content:
            _check_consumers(config, client, to)
        return wanted

    facts: dict[str, AuditFact] = {
        "client": client_id,
        "to": to,
        "from": away_from,
        "unread": force,
    }
    done = change(config, api, edit, ChangeOptions("clients move", facts), say)
    follow(config, done, [client_id], say)
    client = next(each for each in done.version.content.clients if each.id == client_id)
    with DirectoryWriter(config, say, alone=False) as broker:
        for vhost in (name for name in client.vhosts if not client.receives_on(name)):
            counts = (count_messages(api, broker, vhost, inbox) for inbox in client.inboxes)
            if waiting := sum(counts):
                say(f"[{vhost}] its old inboxes still hold {waiting} messages: it must read them")
            elif may_have_delayed(api, broker, Membership(client, vhost)):
                say(f"[{vhost}] its old inboxes may still hold messages of the last seconds")


def _check_consumers(config: Config, client: Client, vhost: str) -> None:
    inboxes = (client.inbox(kind) for kind in names.KINDS if client.reports or kind != names.INFO)
    with DirectoryWriter(config, print, alone=False) as broker:
        depths = {inbox: broker.depth(vhost, inbox) for inbox in inboxes}
    if unread := [inbox for inbox, depth in depths.items() if depth is None or not depth.consumers]:
        raise NotPossible(
            f"nobody reads {', '.join(unread)} in {vhost}: "
            "move the client once its software is subscribed there, "
            "or use --force"
        )
