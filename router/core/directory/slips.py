"""Finds the slips of typing by which a message would escape a sharing rule, or be refused.

A directory with a slip can still route, so a stored one opens. Commands refuse new slips, and
health names the stored ones (docs/reference/configuration.md#sharing-policy).
"""

from collections.abc import Collection, Iterable, Iterator
from difflib import get_close_matches
from fnmatch import fnmatchcase
from itertools import combinations

from msgspec import Struct

from router.core.directory.clients import ID_PATTERN, Client, force_of
from router.core.directory.model_names import NATIONAL_MODELS, respelt, spelling_advice
from router.core.directory.sharing import ANYTHING_BELOW, GROUP, SharingPolicy, prefixed_names
from router.core.directory.version import Content, name_of
from router.core.directory.vhosts import SHIPPED_PERIMETERS
from router.names import HEALTH_PREFIX, OTHER_FORCE_PREFIXES


class Slip(Struct, frozen=True):
    """One slip: where it is, and what is wrong there."""

    place: str
    detail: str
    party: str = ""
    """The party of the policy that matches nothing, if that is the slip."""

    def __str__(self) -> str:
        return f"{self.place}: {self.detail}"

    def names_own_clients(self, hub_id: str) -> bool:
        """Return whether the party is a group, or a single id of the hub's own force."""
        is_prefix = self.party.endswith(ANYTHING_BELOW)
        return self.party.startswith((GROUP, force_of(hub_id))) and not is_prefix


def stored_slips(content: Content, hub_id: str) -> Iterator[Slip]:
    """Yield every slip of a directory that is in force.

    A capital in a client's id does no harm once its entry sets `force`.
    """
    yield from policy_slips(content, hub_id, suggest=False)
    yield from model_slips(content)
    for client in content.clients:
        if not client.force:
            yield from _capital_in_id(client)
    yield from _other_id_slips(content.clients)


def new_id_slips(wanted: Content, stored: Content) -> Iterator[Slip]:
    """Yield the slips in ids that `stored` does not have. An id in use is not easily changed."""
    known = set(_id_slips(stored.clients))
    return (slip for slip in _id_slips(wanted.clients) if slip not in known)


def policy_slips(content: Content, hub_id: str, *, suggest: bool) -> Iterator[Slip]:
    """Yield each party of the policy that matches nothing, and each group with two spellings.

    `suggest` adds the nearest known party, which takes too long for a worker's event loop.
    """
    groups = {group for client in content.clients for group in client.groups}
    for one, other in _twins(groups):
        yield Slip(f"group {one!r}", f"differs from the group {other!r} only in letter case")
    known = _KnownParties(content, hub_id)
    for place, party in _parties_of(content.sharing):
        if party not in known.parties and known.partner_of(party) is None:
            advice = f"; the nearest is {known.nearest(party)!r}" if suggest else ""
            yield Slip(place, f"{party!r} {_problem(party)}{advice}", party)


def model_slips(content: Content) -> Iterator[Slip]:
    """Yield each national model, and each built-in perimeter, that is spelt in another way."""
    for place, use_case in _unmatched_use_cases(content, NATIONAL_MODELS):
        if spelling := respelt(use_case, NATIONAL_MODELS):
            yield Slip(place, f"the use case {use_case!r} is spelt {spelling!r}")
    # A perimeter that a vhost names does its work, however it is spelt.
    shipped = [perimeter.name for perimeter in SHIPPED_PERIMETERS]
    right = {*shipped, *(vhost.perimeter for vhost in content.vhosts)}
    for perimeter in content.perimeters:
        if perimeter.name not in right and (spelling := respelt(perimeter.name, shipped)):
            detail = f"no vhost names it, and the built-in perimeter is spelt {spelling!r}"
            yield Slip(name_of(perimeter), detail)


def new_unknown_models(
    wanted: Content, stored: Content, in_packs: Collection[str]
) -> Iterator[Slip]:
    """Yield each use case that `stored` lacks, that no model has, and that `model_slips` omits.

    A stored one may be the model of a pack that is no longer in use.
    """
    models = NATIONAL_MODELS.union(in_packs)
    known = set(_unmatched_use_cases(stored, models))
    for place, use_case in _unmatched_use_cases(wanted, models):
        if (place, use_case) not in known and not respelt(use_case, NATIONAL_MODELS):
            advice = spelling_advice(use_case, models)
            yield Slip(place, f"the use case {use_case!r} matches no model{advice}")


def unchecked_parties(content: Content, hub_id: str) -> Iterator[str]:
    """Yield a line for each party of the policy that only a partner hub can know."""
    known = _KnownParties(content, hub_id)
    for place, party in _parties_of(content.sharing):
        if party not in known.parties and (partner := known.partner_of(party)) is not None:
            yield (
                f"{place}: {party!r} is behind the partner hub {partner.id}, "
                "so hubex cannot check its spelling"
            )


class _KnownParties:
    """The parties that a rule may name in one directory."""

    def __init__(self, content: Content, hub_id: str) -> None:
        self._routes = content.routes(hub_id)
        forces = (HEALTH_PREFIX, *OTHER_FORCE_PREFIXES, force_of(hub_id))
        self.parties = {prefix for force in forces for prefix in _prefixes(force)}
        """Every party that is certain to match a client, a known force or a partner's services."""
        self._spoken_for = set[str]()
        for client in content.clients:
            self.parties.add(client.id)
            self.parties.update(GROUP + group for group in client.groups)
            self._spoken_for.update(client.speaks_for)
            # Two words are a force, and more may be an id as well as a prefix.
            forces_behind = map(force_of, client.speaks_for)
            for name in (*prefixed_names(client), *client.speaks_for, *forces_behind):
                self.parties.update(_prefixes(name))
        self._spellings = {name.casefold(): name for name in sorted(self.parties)}

    def partner_of(self, party: str) -> Client | None:
        """Return the partner hub behind which a party may be, unless it is a slip for a known one.

        Such slips are another letter case, a force without its `.*`, and a `.*` after a client.
        """
        stem = party.removesuffix(ANYTHING_BELOW)
        if not ID_PATTERN.fullmatch(stem) or party.casefold() in self._spellings:
            return None
        if party == stem:
            is_force = party.count(".") == 1
            return None if is_force else self._routes.partner_of(party)
        client = self._routes.clients.get(stem)
        if client is not None and not client.speaks_for:
            return None
        return self._routes.partner_of(f"{stem}.")

    def nearest(self, party: str) -> str:
        """Return the known party that is most like this one."""
        names = {name.casefold(): name for name in sorted(self._spoken_for) if name.count(".") > 1}
        names |= self._spellings
        typed = party.strip().casefold()
        if typed + ANYTHING_BELOW in names:
            typed += ANYTHING_BELOW
        return names[get_close_matches(typed, names, n=1, cutoff=0)[0]]


def _unmatched_use_cases(content: Content, models: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield the place and the text of each use case, or pattern, that matches none of `models`."""
    typed = [
        *((name_of(each), each.use_cases) for each in content.vhosts),
        *((name_of(each), each.use_cases) for each in content.perimeters),
        *((name_of(each), (each.use_case,)) for each in content.deadlines),
    ]
    for place, use_cases in typed:
        for use_case in use_cases:
            if not any(fnmatchcase(model, use_case) for model in models):
                yield place, use_case


def _problem(party: str) -> str:
    if party.startswith(GROUP):
        return "is a group without clients"
    return "matches no client, no known force, and nothing that a partner hub speaks for"


def _parties_of(policy: SharingPolicy) -> Iterator[tuple[str, str]]:
    """Yield each party of the policy, after its place."""
    for party in policy.exercise or ():
        yield "sharing.exercise", party
    for rule in policy.rule:
        for key, parties in (("from", rule.senders), ("to", rule.recipients)):
            for party in parties or ():
                yield f"sharing rule {rule.name}, `{key}`", party


def _prefixes(name: str) -> Iterator[str]:
    """Yield the prefixes that match a name, as a rule writes them, such as `fr.fire.*`."""
    return (name[:at] + ANYTHING_BELOW for at, letter in enumerate(name) if letter == ".")


def _id_slips(clients: Collection[Client]) -> Iterator[Slip]:
    for client in clients:
        yield from _capital_in_id(client)
    yield from _other_id_slips(clients)


def _capital_in_id(client: Client) -> Iterator[Slip]:
    has_force = client.id.count(".") > 1
    if has_force and (detail := _capital_in_force(client.id)):
        yield Slip(f"client {client.id}", f"its id {detail}")


def _other_id_slips(clients: Collection[Client]) -> Iterator[Slip]:
    for client in clients:
        for party in client.speaks_for:
            if "." in party and (detail := _capital_in_force(party)):
                yield Slip(f"client {client.id}", f"{party!r} in its speaks_for {detail}")
    for one, other in _twins(client.id for client in clients):
        yield Slip(f"client {one}", f"differs from the client {other} only in letter case")


def _capital_in_force(name: str) -> str:
    """Say what is wrong with the force with which a name begins; "" if nothing is."""
    force = force_of(name)
    if force == force.lower():
        return ""
    return f"has a capital in its force, so no rule for {force.lower()}* matches it"


def _twins(names: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield each pair of names that differ only in letter case."""
    spellings: dict[str, list[str]] = {}
    for name in sorted(set(names)):
        spellings.setdefault(name.casefold(), []).append(name)
    return (pair for alike in spellings.values() for pair in combinations(alike, 2))
