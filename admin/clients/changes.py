"""Computes the directory of clients after some are added or removed. Does no I/O.

Invariant: adding never takes a vhost or a login away from a client. Blocking a client is in
`admin/topology/blocking.py`.
"""

from collections.abc import Collection, Iterable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from router.core.directory.clients import Client, Format, Naming
from router.core.directory.routes import served_perimeters
from router.core.directory.version import Content, NotPossible


class Wanted(Struct, frozen=True):
    """The options of `hubex clients add`. An empty option keeps the client's current value."""

    id: str
    vhosts: tuple[str, ...]
    editor: str = ""
    format: Format | None = None
    naming: Naming | None = None
    test: bool = False
    logins: tuple[str, ...] = ()


def with_client(content: Content, wanted: Wanted) -> Content:
    """Return the content with a new client added, or with an existing client updated.

    An update sets the vendor and the format, and adds vhosts and logins. Raises NotPossible for a
    new client without a vhost, for a change of the queues' naming scheme (which would replace the
    client's queues), and for turning a real client into a test client.
    """
    clients = content.clients
    known = next((client for client in clients if client.id == wanted.id), None)
    if known is None:
        if not wanted.vhosts:
            raise NotPossible(
                f"{wanted.id} is not in the directory, and a new client needs --vhost"
            )
        naming = wanted.naming or Naming.IN_OUT
        new = Client(
            wanted.id, wanted.editor, naming, wanted.format, wanted.test, logins=wanted.logins
        )
        return replace(content, clients=(*clients, _with_vhosts(new, wanted.vhosts, content)))
    if wanted.naming not in (None, known.naming):
        raise NotPossible(
            f"client {wanted.id} already exists with naming {known.naming}: remove it first, or"
            " change the directory by hand"
        )
    if wanted.test and not known.test:
        raise NotPossible(
            f"client {wanted.id} already exists and is a real one. As a test client it would be "
            "cut off from all real clients, and the test pages could read its inboxes: choose "
            "another id, or change the directory by hand"
        )
    form = known.format if wanted.format in (None, known.wire_format) else wanted.format
    updated = replace(known, editor=wanted.editor or known.editor, format=form)
    if further := [login for login in wanted.logins if login not in known.users]:
        updated = replace(updated, logins=(*known.users, *further))
    updated = _with_vhosts(updated, wanted.vhosts, content)
    return replace(
        content, clients=tuple(updated if client is known else client for client in clients)
    )


def _with_vhosts(client: Client, vhosts: Iterable[str], content: Content) -> Client:
    """Return the client with access to these vhosts too.

    The client receives on an added vhost only if it cannot be reached in that vhost's perimeter
    yet. So a new client receives on the first vhost of each perimeter.
    """
    perimeters = {vhost.name: vhost.perimeter for vhost in content.vhosts}
    receives = client.receives or client.vhosts
    served = served_perimeters(receives, perimeters)
    for name in vhosts:
        if perimeters[name] not in served:
            receives += (name,)
            served.add(perimeters[name])
    return replace(
        client, vhosts=tuple(dict.fromkeys((*client.vhosts, *vhosts))), receives=receives
    )


def without_clients(
    clients: Sequence[Client], ids: Collection[str], gone: Collection[str]
) -> tuple[Client, ...]:
    """Return the clients without those named in `ids`.

    Those ids are also removed from the other clients' `real_peers`. Raises NotPossible for an
    unknown id, unless it is in `gone`, the clients removed earlier.
    """
    if unknown := sorted({*ids} - {client.id for client in clients} - {*gone}):
        raise NotPossible(f"not in the directory: {', '.join(unknown)}")
    return tuple(
        replace(client, real_peers=tuple(peer for peer in client.real_peers if peer not in ids))
        for client in clients
        if client.id not in ids
    )
