"""Builds and parses the broker permissions of a login (docs/protocol.md#connecting).

A login's permissions are the union of those of the clients that it acts for. The patterns name each
inbox and routing key, with no wildcard, so that one client can be removed from them without reading
the directory. This module does no I/O.
"""

import re
from collections.abc import Iterable, Sequence
from typing import Final
from urllib.parse import quote

from msgspec.structs import replace

from router import names
from router.broker.objects import Rights, TopicRights
from router.core.directory.clients import Client
from router.patterns import alternatives_of, any_of, spelled_out

NOTHING: Final = "^$"
CLIENT_WRITE: Final = names.exactly(names.ENTRANCE)
_OWNER: Final = "(?#"
"""The start of a comment in a regular expression.

In the pattern of a shared login, such a comment names the client that owns a routing key, if the
key itself does not contain the client's id.
"""


def login_rights(login: str, namings: Iterable[Client]) -> Rights:
    """Return a login's permissions: declare nothing, publish to `hubsante`, read its inboxes.

    `namings` are the login's clients, plus a client's entry under an earlier naming scheme if the
    queues with those names still exist.
    """
    inboxes = dict.fromkeys(inbox for client in namings for inbox in client.inboxes)
    return Rights(login, NOTHING, CLIENT_WRITE, names.exactly(*inboxes))


def login_topic_rights(login: str, namings: Sequence[Client]) -> TopicRights:
    """Return the topic permissions that limit a login to its clients' routing keys."""
    is_shared = len({client.id for client in namings}) > 1
    keys = dict.fromkeys(
        names.escape(key)
        + (_owner_comment(client.id) if is_shared and client.key_name != client.id else "")
        for client in namings
        for key in client.publish_keys
    )
    return TopicRights(login, names.ENTRANCE, any_of(list(keys)), NOTHING)


def is_client_permission(rights: Rights) -> bool:
    """Return whether `rights` has the form that the hub gives to the login of a client."""
    return rights.configure == NOTHING and rights.write == CLIENT_WRITE


def without_client(
    rights: Rights, topic: TopicRights, client_id: str
) -> tuple[Rights, TopicRights]:
    """Return the permissions of a shared login without one client's inboxes and keys."""
    inboxes = (
        inbox for inbox in named_in(rights.read) if inbox not in names.all_inboxes(client_id)
    )
    keys = [key for key in alternatives_of(topic.write) if not _is_key_of(key, client_id)]
    return replace(rights, read=names.exactly(*inboxes)), replace(
        topic, write=any_of(keys), read=NOTHING
    )


def named_in(pattern: str) -> tuple[str, ...]:
    """Return the names from which `names.exactly` built a pattern; () for any other pattern."""
    found = tuple(map(_unescaped, alternatives_of(pattern)))
    # A stored pattern may be spelled out although `names.exactly` would shorten it.
    forms = (names.exactly(*found), spelled_out([names.escape(name) for name in found]))
    return found if pattern in forms else ()


def permitted(pattern: str, candidates: Iterable[str]) -> set[str]:
    """Return the candidates that a permission pattern matches.

    If Python cannot compile the pattern, assume the worst and return every candidate.
    """
    try:
        return set(filter(re.compile(pattern or NOTHING).search, candidates))
    except re.error:
        return set(candidates)


def _is_key_of(alternative: str, client_id: str) -> bool:
    if _OWNER in alternative:
        return alternative.endswith(_owner_comment(client_id))
    return names.sender_of(_unescaped(alternative))[0] == client_id


def _owner_comment(client_id: str) -> str:
    return f"{_OWNER}{quote(client_id, safe='')})"


def _unescaped(alternative: str) -> str:
    return re.sub(r"\\(.)", r"\1", alternative)
