"""The permissions of a login: the sum of those of the clients that it acts for
(docs/protocol.md#connecting). Pure.

The patterns name each inbox and key in full. So one client can be taken out of them without the
directory.
"""

import re
from collections.abc import Iterable, Sequence
from typing import Final
from urllib.parse import quote

from msgspec.structs import replace

from router import names
from router.broker.objects import Rights, TopicRights
from router.core.directory.clients import Client

NOTHING: Final = "^$"
CLIENT_WRITE: Final = names.exactly(names.ENTRANCE)
_ALTERNATIVE: Final = re.compile(r"(?:\\.|[^|\\])+")
_OWNER: Final = "(?#"
"""Begins a comment in a pattern. In a shared login it says whose a key is, where the key does
not."""


def login_rights(login: str, namings: Iterable[Client]) -> Rights:
    """Return a login's permissions: declare nothing, publish only to `hubsante`, read only its
    clients' inboxes.

    `namings` are its clients, and their former namings whose queues still exist.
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
    return TopicRights(login, names.ENTRANCE, _any_of(list(keys)), NOTHING)


def is_client_permission(rights: Rights) -> bool:
    """Return whether these are client permissions."""
    return rights.configure == NOTHING and rights.write == CLIENT_WRITE


def without_client(
    rights: Rights, topic: TopicRights, client_id: str
) -> tuple[Rights, TopicRights]:
    """Return the permissions of a shared login without one client's inboxes and keys."""
    inboxes = (
        inbox for inbox in named_in(rights.read) if inbox not in names.all_inboxes(client_id)
    )
    keys = [key for key in _alternatives(topic.write) if not _is_key_of(key, client_id)]
    return replace(rights, read=names.exactly(*inboxes)), replace(
        topic, write=_any_of(keys), read=NOTHING
    )


def named_in(pattern: str) -> tuple[str, ...]:
    """Return the names of which `names.exactly` made a pattern; none if it was made in another
    way."""
    found = tuple(map(_unescaped, _alternatives(pattern)))
    return found if names.exactly(*found) == pattern else ()


def permitted(pattern: str, candidates: Iterable[str]) -> set[str]:
    """Return the names that a pattern of the broker permits. One that Python cannot read may permit
    them all."""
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


def _any_of(alternatives: Sequence[str]) -> str:
    return (
        f"^({'|'.join(alternatives)})$" if len(alternatives) > 1 else f"^{''.join(alternatives)}$"
    )


def _alternatives(pattern: str) -> list[str]:
    return _ALTERNATIVE.findall(pattern[2:-2] if pattern.startswith("^(") else pattern[1:-1])


def _unescaped(alternative: str) -> str:
    return re.sub(r"\\(.)", r"\1", alternative)
