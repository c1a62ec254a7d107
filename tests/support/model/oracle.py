"""Where a message must go, by docs/protocol.md, docs/conversions.md and docs/configuration.md.

Law: this file imports nothing of the hub. When the two disagree, the documents decide which one is wrong.
"""

from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

HEALTH, FIRE = "15-15", "15-18"
CARRIED = {
    HEALTH: ("RS-*", "RC-*", "EMSI", "GEO-*", "customContent", "TECHNICAL*"),
    FIRE: ("RC-*", "EMSI", "GEO-*", "RS-DR", "RS-RR", "RS-INFO", "RS-ERROR", "customContent", "TECHNICAL*"),
    "15-GPS": ("GEO-*", "RC-REF", "RS-ERROR"),
    "15-SMUR": (
        *("RS-EDA", "RS-EDA-MAJ", "RS-RI", "RS-SR", "RS-ER", "RS-BPV", "RS-RPIS", "RS-URL"),
        *("RC-REF", "RS-ERROR"),
    ),
}
OTHER_PERIMETER = {HEALTH: FIRE, FIRE: HEALTH}
MAY_LEAVE_HEALTH = CARRIED[FIRE]
BETWEEN_VERSIONS = (
    *("RS-EDA", "RS-EDA-MAJ", "RS-RI", "RS-SR", "RS-DR", "RS-RR", "RS-ER", "RS-ERROR", "RC-REF"),
    *("GEO-REQ", "GEO-POS", "GEO-RES"),
)
"""The use cases with rules between v2 and v3. Another one passes if it is valid in the other version."""
ABOUT_VEHICLES = ("RS-RI", "RS-SR", "RC-RI")
INBOX_OF_KIND = {"Report": "message", "Update": "message", "Cancel": "message", "Ack": "ack", "Error": "info"}
WITH_DEADLINE = ("RS-EDA", "RC-EDA", "RS-DR")
"""The use cases that must be acknowledged within a second. No client of the model does, so they are all overdue."""
CODE_OF_FLAW = {"transient": 100, "content_type": 101, "invalid": 300, "expired": 400}
NOT_CONVERTED = frozenset((501, 600))
"""A client of v2 reads 501 for 600."""


class Vhost(NamedTuple):
    pack: str
    perimeter: str


VHOSTS = {
    "v2": Vhost("v2", HEALTH),
    "v3": Vhost("v3", HEALTH),
    "fire": Vhost("v3", FIRE),
    "gps": Vhost("v3", "15-GPS"),
    "fire2": Vhost("v3", FIRE),
    "smur": Vhost("v3", "15-SMUR"),
}
"""A story begins with the first four, and may add the others."""

A, B, C, D = (f"fr.health.model.{letter}" for letter in "abcd")
SDIS, PARTNER, BEHIND = "fr.fire.model.sdis50", "fr.fire.model.hub", "fr.fire.model.sdis76"
PARTIES = (A, B, C, SDIS, BEHIND, D, PARTNER)
"""BEHIND is never a client: PARTNER speaks for it. D is none until a story adds it."""

GROUP = "north"
POLICIES: dict[str, dict[str, Any]] = {
    "open": {},
    "no-cases-to-north": {"rule": [{"name": "a", "allow": False, "to": [f"group:{GROUP}"], "use_cases": ["RS-EDA"]}]},
    "north-is-silent": {
        "rule": [
            {"name": "a", "allow": True, "use_cases": ["RC-REF", "RS-ERROR"]},
            {"name": "b", "allow": False, "from": [f"group:{GROUP}"]},
        ]
    },
    "little-to-fire": {"rule": [{"name": "a", "allow": False, "to": ["fr.fire.*"], "use_cases": ["RC-EDA", "RC-RI"]}]},
    "exercises-in-north": {"exercise": [f"group:{GROUP}"]},
}
"""The table `[sharing]` of clients.toml."""


class Inbox(NamedTuple):
    client: str
    vhost: str
    kind: str


@dataclass(frozen=True)
class Message:
    """What a client publishes."""

    client: str
    vhost: str
    to: str
    use_case: str
    kind: str = "Report"
    xml: bool = False
    speaks_as: str = ""
    """Its `senderID`, where that is not the client."""
    flaw: str = ""
    """A key of CODE_OF_FLAW."""
    exercise: bool = False
    short_lived: bool = False
    rejected: bool = False
    """Whether its recipient will reject it."""
    case: int = 1
    vehicles: int = 1
    """A list has the vehicles from 1 to this number, and a status tells of this one."""

    @property
    def sender(self) -> str:
        return self.speaks_as or self.client


@dataclass(frozen=True)
class Member:
    """A client of the directory."""

    vhosts: tuple[str, ...]
    receives: tuple[str, ...]
    xml: bool = False
    flat: bool = False
    strict: bool = False
    speaks_for: str = ""
    in_group: bool = False
    blocked: bool = False
    notices: bool = True

    def route(self, perimeter: str) -> str | None:
        """Return the vhost where it receives what is sent in this perimeter."""
        by_perimeter = {VHOSTS[vhost].perimeter: vhost for vhost in self.receives}
        return by_perimeter.get(perimeter) or by_perimeter.get(OTHER_PERIMETER.get(perimeter, ""))


class Verdict(NamedTuple):
    """What may become of a message. With an inbox and codes, the documents allow both."""

    inbox: Inbox | None
    use_cases: tuple[str, ...] = ()
    """What arrives there, one use case a message."""
    codes: frozenset[int] = frozenset()


@dataclass(frozen=True)
class Directory:
    """One version of the directory."""

    vhosts: tuple[str, ...]
    members: dict[str, Member] = field(default_factory=dict)
    policy: str = "open"

    # ---- changes ---------------------------------------------------------------------------------

    def with_member(self, client: str, **changes: Any) -> "Directory":
        return replace(self, members=self.members | {client: replace(self.members[client], **changes)})

    def added(self, client: str, vhost: str) -> "Directory":
        """Return it after `clients add`: a right changes no route that exists."""
        member = self.members.get(client)
        if member is None:
            new = Member((vhost,), (vhost,), xml=not is_health(client))
            return replace(self, members=self.members | {client: new})
        receives = member.receives if member.route(VHOSTS[vhost].perimeter) else (*member.receives, vhost)
        return self.with_member(client, vhosts=(*member.vhosts, vhost), receives=receives)

    def moved(self, client: str, to: str) -> "Directory":
        """Return it after `clients move`."""
        before, perimeter = self.members[client].receives, VHOSTS[to].perimeter
        receives = tuple(to if VHOSTS[vhost].perimeter == perimeter else vhost for vhost in before)
        return self.with_member(client, receives=receives if to in receives else (*receives, to))

    def without(self, client: str) -> "Directory":
        return replace(self, members={name: member for name, member in self.members.items() if name != client})

    @property
    def is_valid(self) -> bool:
        """A policy may name no empty group."""
        return "group:" not in str(POLICIES[self.policy]) or any(member.in_group for member in self.members.values())

    # ---- routes ----------------------------------------------------------------------------------

    def reader_of(self, party: str) -> str | None:
        """Return the client that receives for this party, and may speak for it."""
        if party in self.members:
            return party
        hubs = (name for name, hub in self.members.items() if hub.speaks_for and party.startswith(f"{hub.speaks_for}."))
        return next(hubs, None)

    def report_inbox(self, message: Message) -> Inbox | None:
        """Return where the hub reports about this message; None when its client was removed."""
        member = self.members.get(message.client)
        if member is None:
            return None
        return Inbox(message.client, member.route(VHOSTS[message.vhost].perimeter) or member.receives[0], "info")

    def verdict(self, message: Message, is_announced: bool | None) -> Verdict:
        """Judge a message. `is_announced`: whether the hub knows the vehicle of this RS-SR, None if that is open.

        A message with several faults may be refused for any of them.
        """
        routed = self._routed(message, is_announced)
        codes = {CODE_OF_FLAW[message.flaw]} if message.flaw else set()
        if message.speaks_as and self.reader_of(message.speaks_as) != message.client:
            codes.add(200)
        if not (is_health(message.sender) or is_health(message.to)):
            codes.add(501)
        is_forbidden = routed.inbox is not None and any(
            self._forbids(message, routed.inbox.client, use_case) for use_case in (message.use_case, *routed.use_cases)
        )
        if message.client not in self.members:  # the documents do not say which groups and rights it keeps
            return routed._replace(codes=routed.codes | codes | {200, 501})
        if is_forbidden:
            codes.add(501)
        return Verdict(None, (), routed.codes | codes) if codes else routed

    def _routed(self, message: Message, is_announced: bool | None) -> Verdict:
        unroutable = Verdict(None, (), frozenset((501,)))
        source, reader = VHOSTS[message.vhost], self.reader_of(message.to)
        vhost = reader and self.members[reader].route(source.perimeter)
        if not (reader and vhost and _among(message.use_case, CARRIED[source.perimeter])):
            return unroutable
        target = VHOSTS[vhost]
        use_cases = _converted(message, source.perimeter, target.perimeter)
        if not all(_among(use_case, CARRIED[target.perimeter]) for use_case in use_cases):
            return Verdict(None, (), NOT_CONVERTED)
        if not is_health(reader) and not all(_among(use_case, MAY_LEAVE_HEALTH) for use_case in use_cases):
            return Verdict(None, (), NOT_CONVERTED)
        is_sure = source.pack == target.pack or any(use in BETWEEN_VERSIONS for use in (message.use_case, *use_cases))
        if message.use_case == "RS-SR" and use_cases == ("RC-RI",):
            if is_announced is False:
                return Verdict(None, (), NOT_CONVERTED)
            is_sure = is_announced is True
        inbox = Inbox(reader, vhost, INBOX_OF_KIND[message.kind])
        return Verdict(inbox, use_cases, frozenset() if is_sure else NOT_CONVERTED)

    def _forbids(self, message: Message, reader: str, use_case: str) -> bool:
        policy = POLICIES[self.policy]
        senders, recipients = (message.client, message.sender), (reader, message.to)
        confined = policy.get("exercise") if message.exercise else None
        if not (self._fits(senders, confined) and self._fits(recipients, confined)):
            return True
        for rule in policy.get("rule", ()):
            if (
                self._fits(senders, rule.get("from"))
                and self._fits(recipients, rule.get("to"))
                and use_case in rule.get("use_cases", (use_case,))
            ):
                return not rule["allow"]
        return False

    def _fits(self, parties: tuple[str, ...], patterns: list[str] | None) -> bool:
        groups = [f"group:{GROUP}" for party in parties if party in self.members and self.members[party].in_group]
        return patterns is None or any(_among(name, patterns) for name in (*parties, *groups))


FIRST = Directory(
    ("v2", "v3", "fire", "gps"),
    {
        A: Member(("v2",), ("v2",)),
        B: Member(("v3", "gps"), ("v3", "gps"), xml=True, flat=True, in_group=True),
        C: Member(("v2", "v3", "fire"), ("v3", "fire"), strict=True),
        SDIS: Member(("fire", "gps"), ("fire", "gps"), notices=False),
        PARTNER: Member(("fire",), ("fire",), xml=True, speaks_for="fr.fire.model"),
    },
)
"""Every story begins with it."""


def is_health(party: str) -> bool:
    return party.startswith("fr.health.")


def _among(name: str, patterns: tuple[str, ...] | list[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def _converted(message: Message, source: str, target: str) -> tuple[str, ...]:
    """Return the use cases that a message becomes in the target's perimeter."""
    becomes = {
        (HEALTH, FIRE): {"RS-EDA": ("RC-EDA",), "RS-RI": ("RC-RI",), "RS-SR": ("RC-RI",)},
        (FIRE, HEALTH): {"RC-EDA": ("RS-EDA",), "RC-RI": ("RS-RI", *["RS-SR"] * message.vehicles)},
    }
    return becomes.get((source, target), {}).get(message.use_case, (message.use_case,))
