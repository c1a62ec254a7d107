"""The sharing policy: who may send which use cases to whom, and who may exchange exercises.

Invariant: the first rule that matches a message decides. A message that matches no rule is allowed,
subject to the protocol's own rule (health actors exchange with each other and with partner forces).
A policy is accepted whole or not at all: a misspelt use case or party (see `slips`) makes the
policy invalid, instead of giving a rule that silently never matches.
"""

from collections.abc import Collection, Iterable, Sequence
from typing import Annotated, Final

from msgspec import Meta, Struct, field

from router.core.directory.clients import Client
from router.core.directory.model_names import spelling_advice
from router.names import HEALTH_PREFIX

GROUP: Final = "group:"
ANYTHING_BELOW: Final = ".*"
EXERCISE: Final = "exercise"
"""The rule name under which refused exercise traffic is counted and logged. It is reserved."""

Parties = tuple[str, ...] | None
"""A list of parties in the policy, or None for everybody.

Each item is a client id, a prefix of ids (`fr.health.*`) or a group of clients (`group:normandie`).
"""


class SharingRule(Struct, frozen=True, forbid_unknown_fields=True):
    """One rule of the policy, which allows or forbids the messages that it matches.

    It matches if all three do: the sender (or the client that published for it), the recipient (or
    the client that receives for it), and the use case. `use_cases` are names of models, such as
    RC-EDA; None matches all.
    """

    # The name appears in a metric's label and in error reports, so it must be short and plain.
    name: Annotated[str, Meta(pattern="^[a-z0-9-]{1,64}$")]
    allow: bool
    senders: Parties = field(default=None, name="from")
    recipients: Parties = field(default=None, name="to")
    use_cases: tuple[str, ...] | None = None


class SharingPolicy(Struct, frozen=True, forbid_unknown_fields=True):
    """The whole sharing policy, as the operator writes it.

    `exercise` lists the parties that may exchange messages with the distributionStatus Exercise;
    None means everybody.
    """

    exercise: Parties = None
    rule: tuple[SharingRule, ...] = ()


class SharingFault(Struct, frozen=True):
    """A validation error in the policy: the path of the key, and what is wrong with it."""

    path: str
    detail: str

    def __str__(self) -> str:
        return f"{self.path}: {self.detail}"


def policy_faults(policy: SharingPolicy) -> tuple[SharingFault, ...]:
    """Return all errors in the form of a policy.

    Its use cases are checked by `use_case_faults`, and its parties by `slips.policy_slips`.
    """
    faults = []
    seen = {EXERCISE}
    for number, rule in enumerate(policy.rule):
        path = f"sharing.rule[{number}]"
        if rule.name in seen:
            faults.append(
                SharingFault(f"{path}.name", "is that of another rule, or the hub's own word")
            )
        seen.add(rule.name)
        for key, value in (
            ("from", rule.senders),
            ("to", rule.recipients),
            ("use_cases", rule.use_cases),
        ):
            if value == ():
                faults.append(
                    SharingFault(
                        f"{path}.{key}", "is empty and fits nothing; without the key it fits all"
                    )
                )
    return tuple(faults)


def use_case_faults(policy: SharingPolicy, known: Collection[str]) -> tuple[SharingFault, ...]:
    """Return an error for each message type that the rules name but no schema of the hub has."""
    faults = []
    for number, rule in enumerate(policy.rule):
        for use_case in rule.use_cases or ():
            if use_case not in known:
                text = f"{use_case!r} is in no model pack that a vhost names"
                text += spelling_advice(use_case, known)
                faults.append(SharingFault(f"sharing.rule[{number}].use_cases", text))
    return tuple(faults)


def prefixed_names(client: Client) -> tuple[str, ...]:
    """Return the names whose prefixes match a client: its force, and its id.

    A client that is not a health service does not match `fr.health.*`, even if its id begins that
    way.
    """
    force = (f"{client.force}.",) if client.force else ()
    has_health_id_only = client.id.startswith(HEALTH_PREFIX) and not client.is_health
    return force if has_health_id_only else (*force, client.id)


class SharingRefusal(Struct, frozen=True):
    """A refusal by the policy: the rule's name (or `EXERCISE`) and message type ("" for any)."""

    rule: str
    use_case: str


class Sharing:
    """A policy compiled into bit masks: a check takes a few look-ups for any number of rules."""

    __slots__ = (
        "_cases",
        "_confined",
        "_deny",
        "_every_case",
        "_names",
        "_open",
        "_recipients",
        "_senders",
        "policy",
    )

    def __init__(self, policy: SharingPolicy, clients: Iterable[Client]) -> None:
        here = tuple(clients)
        self.policy = policy
        rules = policy.rule
        self._names = tuple(rule.name for rule in rules)
        self._open = not rules and policy.exercise is None
        # Rule number n is bit n everywhere; the bit above them all says "may exchange exercise
        # traffic".
        self._confined = 0 if policy.exercise is None else 1 << len(rules)
        self._deny = _bits(not rule.allow for rule in rules)
        self._every_case = _bits(rule.use_cases is None for rule in rules)
        self._cases = {
            case: _bits(rule.use_cases is None or case in rule.use_cases for rule in rules)
            for case in {case for rule in rules for case in rule.use_cases or ()}
        }
        self._senders = _Side([*(rule.senders for rule in rules), policy.exercise], here)
        self._recipients = _Side([*(rule.recipients for rule in rules), policy.exercise], here)

    def refused(
        self,
        client_id: str,
        sender: str,
        reader: str,
        recipient: str,
        use_cases: Sequence[str],
        exercise: bool,
    ) -> SharingRefusal | None:
        """Return why the policy forbids a message, or None if it allows every content type in it.

        `client_id` published it for `sender`, and `reader` would read it for `recipient`. Either
        may be a partner hub.
        """
        if self._open:
            return None
        fits = self._fitting_parties(client_id, sender, reader, recipient)
        if exercise and self._confined and not fits & self._confined:
            return SharingRefusal(EXERCISE, "")
        for use_case in use_cases:
            fitting = fits & self._cases.get(use_case, self._every_case)
            first = fitting & -fitting  # the lowest set bit is the first matching rule
            if first & self._deny:
                return SharingRefusal(self._names[first.bit_length() - 1], use_case)
        return None

    def allows_some(
        self, client_id: str, sender: str, reader: str, recipient: str, but: Collection[str]
    ) -> bool:
        """Return whether the policy lets the sender send the recipient any type not in `but`."""
        fits = self._fitting_parties(client_id, sender, reader, recipient)
        named = (rules for use_case, rules in self._cases.items() if use_case not in but)
        for rules in (self._every_case, *named):
            fitting = fits & rules
            first = fitting & -fitting
            if not first & self._deny:
                return True
        return False

    def _fitting_parties(self, client_id: str, sender: str, reader: str, recipient: str) -> int:
        """Return the bit mask of the rules that match both the sender and the recipient."""
        sends = self._senders.bits(client_id)
        if sender != client_id:
            sends |= self._senders.bits(sender)
        reads = self._recipients.bits(recipient)
        if reader != recipient:
            reads |= self._recipients.bits(reader)
        return sends & reads


class _Side:
    """Finds the rules whose `from` (or `to`) matches a party. Bit n stands for `parties[n]`."""

    __slots__ = ("_deepest", "_everybody", "_exact", "_known", "_prefixes")

    def __init__(self, parties: Sequence[Parties], clients: Iterable[Client]) -> None:
        self._everybody = _bits(each is None for each in parties)
        self._exact: dict[str, int] = {}
        self._prefixes: dict[str, int] = {}
        groups: dict[str, int] = {}
        for number, each in enumerate(parties):
            for party in each or ():
                if party.startswith(GROUP):
                    table = groups
                    key = party.removeprefix(GROUP)
                elif party.endswith(ANYTHING_BELOW):
                    table = self._prefixes
                    key = party.removesuffix(ANYTHING_BELOW)
                else:
                    table = self._exact
                    key = party
                table[key] = table.get(key, 0) | 1 << number
        self._deepest = max((prefix.count(".") + 1 for prefix in self._prefixes), default=0)
        self._known = {client.id: self._of_client(client) for client in clients}
        for client in clients:
            for group in client.groups:
                self._known[client.id] |= groups.get(group, 0)

    def bits(self, party: str) -> int:
        """Return the bit mask of the rules that match a party.

        A party that is not in the directory is matched only by its id and its id's prefixes.
        """
        known = self._known.get(party)
        if known is not None:
            return known
        return self._by_name(party) | self._by_prefixes(party)

    def _of_client(self, client: Client) -> int:
        """Return the bit mask of the rules that match a client's id, id prefixes or force."""
        mask = self._by_name(client.id)
        for name in prefixed_names(client):
            mask |= self._by_prefixes(name)
        return mask

    def _by_name(self, party: str) -> int:
        """Return the rules that name a party, or that hold for everybody."""
        return self._everybody | self._exact.get(party, 0)

    def _by_prefixes(self, party: str) -> int:
        mask = 0
        at = -1
        for _ in range(self._deepest):
            at = party.find(".", at + 1)
            if at < 0:
                break
            mask |= self._prefixes.get(party[:at], 0)
        return mask


def _bits(flags: Iterable[bool]) -> int:
    return sum(1 << number for number, flag in enumerate(flags) if flag)


OPEN: Final = Sharing(SharingPolicy(), ())
"""The empty policy, which forbids nothing beyond the protocol's own rule."""
