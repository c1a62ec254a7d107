"""Says which parties a search term means: an id, a short name, a listing or a partner hub."""

import re
from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import Final

from clientlib.display import short_name
from clientlib.folding import fold
from router.core.directory.clients import client_finder
from router.core.directory.listing import Listing
from router.core.directory.version import Content

PARTIES: Final = {
    "sender": ("sender", "client"),
    "recipient": ("recipient",),
    "client": ("sender", "recipient", "client"),
}
"""For each party filter of a query, the event fields in which it looks for the party."""


def like_pattern(name: str) -> str:
    """Return a LIKE pattern for the ids that may belong to a party with this name.

    A party's id contains the first word of its name, and the name's numbers.
    """
    words = _words(name)
    return f"%{'%'.join([*words[:1], *filter(str.isdecimal, words[1:])])}%"


@lru_cache(maxsize=4096)
def is_named(name: str, party: str) -> bool:
    """Return whether a search term names the party with this id.

    The term may be the id itself, or the first words of the id's last part or of its short name,
    such as "SAMU 01" or "samu". A term that has a dot must be the whole id.
    """
    if name.lower() == party.lower():
        return True
    return "." not in name and any(
        _begins(name, whole) for whole in (party.rpartition(".")[2], short_name(party))
    )


def party_test(name: str, content: Content) -> Callable[[str], bool]:
    """Return a test of whether a search term means the party with a given id.

    The term may name the party itself, its listing in the directory, or the partner hub before it.
    """
    listed = set(listed_ids(name, content.listings))
    partners = named_partners(name, content)
    client_of = client_finder(content.clients)
    return lambda party: is_named(name, party) or party in listed or client_of(party) in partners


def named_partners(name: str, content: Content) -> list[str]:
    listed = listed_ids(name, content.listings)
    partners = (client.id for client in content.clients if client.speaks_for)
    return [partner for partner in partners if is_named(name, partner) or partner in listed]


def listed_ids(name: str, listings: Iterable[Listing]) -> list[str]:
    """Return the ids of the parties whose name in the directory begins with the words of `name`."""
    return [listing.id for listing in listings if _begins(name, listing.name)]


def hints_of(party: str) -> set[str]:
    """Return words of a party's id: each name that means the party asks for one of them.

    A name in the directory is the exception, because the directory has its id.
    """
    hints = {party.lower(), party.partition(".")[0], _start_of_id(party)}
    for whole in (party.rpartition(".")[2], short_name(party)):
        words = _words(whole)
        hints |= {" ".join(words[:1]), " ".join(words[:2])}
    return hints


def hints_asked_by(name: str, content: Content) -> set[str]:
    """Return the hints of which each party that a search term means has at least one."""
    hints = {name.lower()}
    if "." not in name:
        hints.add(" ".join(_words(name)[:2]))
    partners = named_partners(name, content)
    for client in content.clients:
        if client.id in partners:
            hints |= {client.id.lower(), *map(_start_of_id, client.speaks_for)}
    return hints


def _start_of_id(party: str) -> str:
    return ".".join(party.split(".")[:2])


def _begins(name: str, whole: str) -> bool:
    words = _words(name)
    return bool(words) and _words(whole)[: len(words)] == words


def _words(name: str) -> list[str]:
    """Split a name such as "samu76A" into words and numbers: "samu", "76" and "a".

    Zeros stay, because "SAMU 01" and "SAMU 10" are different ambulance services.
    """
    return re.findall(r"[^\W\d_]+|\d+", fold(name))
