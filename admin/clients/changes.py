"""Adding clients to the clients directory and removing them. Pure. An addition never takes anything away.

Blocking a client is in `admin/topology/blocking.py`.
"""

from collections.abc import Collection, Sequence

from msgspec import Struct
from msgspec.structs import replace

from router.core.clients import Client, Format, Naming
from router.core.version import NotPossible


class Wanted(Struct, frozen=True):
    """The options of `hubex clients add`. An empty one leaves what the client has."""

    id: str
    vhosts: tuple[str, ...]
    editor: str = ""
    format: Format | None = None
    naming: Naming | None = None
    test: bool = False


def with_client(clients: Sequence[Client], wanted: Wanted) -> tuple[Client, ...]:
    """The clients with this one added, or changed when it exists: editor, format, test mark, further vhosts.

    Raises NotPossible for another naming, with which its queues would go.
    """
    known = next((client for client in clients if client.id == wanted.id), None)
    if known is None:
        naming = wanted.naming or Naming.IN_OUT
        return (*clients, Client(wanted.id, wanted.editor, naming, wanted.format, wanted.test, vhosts=wanted.vhosts))
    if wanted.naming not in (None, known.naming):
        raise NotPossible(
            f"client {wanted.id} is there with naming {known.naming}, and its queues with it: remove it first, or"
            " change the directory by hand"
        )
    # A client without vhosts is on all of them.
    vhosts = known.vhosts and (*known.vhosts, *(vhost for vhost in wanted.vhosts if vhost not in known.vhosts))
    form = known.format if wanted.format in (None, known.wire_format) else wanted.format
    test = wanted.test or known.test
    updated = replace(known, editor=wanted.editor or known.editor, format=form, test=test, vhosts=vhosts)
    return tuple(updated if client is known else client for client in clients)


def without_clients(clients: Sequence[Client], ids: Collection[str], gone: Collection[str]) -> tuple[Client, ...]:
    """The clients without these. Raises NotPossible with every unknown id, unless it was removed before (`gone`)."""
    if unknown := sorted({*ids} - {client.id for client in clients} - {*gone}):
        raise NotPossible(f"not in the directory: {', '.join(unknown)}")
    return tuple(client for client in clients if client.id not in ids)
