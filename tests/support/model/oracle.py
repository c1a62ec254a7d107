"""Where a message must go, by docs/protocol.md, docs/concepts/conversions.md and
docs/reference/configuration.md.

Invariant: this file imports nothing of the hub. When the two disagree, the documents decide which
one is wrong.
"""

from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

HEALTH, FIRE = "15-15", "15-18"
CARRIED = {
    HEALTH: ("RS-*", "RC-*", "EMSI", "GEO-*", "customContent", "TECHNICAL*"),
    FIRE: (
        "RC-*",
        "EMSI",
        "GEO-*",
        "RS-DR",
        "RS-RR",
        "RS-INFO",
        "RS-ERROR",
        "customContent",
        "TECHNICAL*",
    ),
    "15-GPS": ("GEO-*", "RC-REF", "RS-ERROR"),
    "15-SMUR": (
        *("RS-EDA", "RS-EDA-MAJ", "RS-RI", "RS-SR", "RS-ER", "RS-BPV", "RS-RPIS", "RS-URL"),
        *("GEO-*", "RC-REF", "RS-ERROR"),
    ),
}
OTHER_PERIMETER = {HEALTH: FIRE, FIRE: HEALTH}
MAY_LEAVE_HEALTH = CARRIED[FIRE]
BETWEEN_VERSIONS = (
    *("RS-EDA", "RS-EDA-MAJ", "RS-RI", "RS-SR", "RS-DR", "RS-RR", "RS-ER", "RS-ERROR", "RC-REF"),
    *("GEO-REQ", "GEO-POS", "GEO-RES"),
)
"""The use cases with rules between v2 and v3. Another one passes if it is valid in the other
version."""
ANSWERS = ("RC-REF", "RS-ERROR")
ABOUT_VEHICLES = ("RS-RI", "RS-SR", "RC-RI")
POSITIONS = ("GEO-POS", "GEO-RES")
"""All other messages overtake these in an inbox."""
INBOX_OF_KIND = {
    "Report": "message",
    "Update": "message",
    "Cancel": "message",
    "Ack": "ack",
    "Error": "info",
}
WITH_DEADLINE = ("RS-EDA", "RC-EDA", "RS-DR")
"""The use cases that must be acknowledged within `DEADLINE_SECONDS`."""
DEADLINE_SECONDS = 1
CODE_OF_FLAW = {
    "transient": 100,
    "content_type": 101,
    "cut_json": 102,
    "invalid": 300,
    "expired": 400,
}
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
E, NEXSIS, BEHIND_NEXSIS = "fr.health.model.E76", "fr.health.model.fire", "fr.cisu.model.sdis14"
ALSO_BEHIND = "fr.fire.model.sdis27"
PARTIES = (A, B, C, SDIS, BEHIND, ALSO_BEHIND, D, PARTNER, E, NEXSIS, BEHIND_NEXSIS)
"""D is no client until a story adds it. NEXSIS has the id of a health client, and is of the fire
force."""
SPOKEN_FOR = {PARTNER: (BEHIND, ALSO_BEHIND), NEXSIS: (BEHIND_NEXSIS,)}
"""The honest parties behind each partner hub, which are never clients."""
LOOPS_BEHIND = "fr.fire.model.loop"
"""A party behind `PARTNER` that floods."""
PLATFORM = "platform.model.example.org"
"""The login that A and E share."""
HOSTILE = "fr.health.model.loop"
"""It floods, sends poison, rejects what it gets and reads no report. The operator never touches
it."""
KIB = 1024
INBOX_MAX_BYTES = 4096 * KIB
QUOTA_BYTES = INBOX_MAX_BYTES // 8
"""What one sender may have unread in an inbox that is not crowded."""

GROUP = "north"
POLICIES: dict[str, dict[str, Any]] = {
    "open": {},
    "no-cases-to-north": {
        "rule": [{"name": "a", "allow": False, "to": [f"group:{GROUP}"], "use_cases": ["RS-EDA"]}]
    },
    "north-is-silent": {
        "rule": [
            {"name": "a", "allow": True, "use_cases": ["RC-REF", "RS-ERROR"]},
            {"name": "b", "allow": False, "from": [f"group:{GROUP}"]},
        ]
    },
    "north-only-listens": {"rule": [{"name": "a", "allow": False, "from": [f"group:{GROUP}"]}]},
    "little-to-fire": {
        "rule": [
            {"name": "a", "allow": False, "to": ["fr.fire.*"], "use_cases": ["RC-EDA", "RC-RI"]}
        ]
    },
    "exercises-in-north": {"exercise": [f"group:{GROUP}"]},
}
"""The table `[sharing]` of clients.toml."""


class Inbox(NamedTuple):
    client: str
    vhost: str
    kind: str


LOG, PARKING = Inbox("the hub's", "", "log"), Inbox("the hub's", "", "parking")
"""The hub records a report for a client that reads none, and parks an error report that it
refuses."""
INBOX_FULL, READS_NO_REPORTS, NO_INBOX, NOBODY_TO_TELL = (
    "inbox_full",
    "reads_no_reports",
    "no_inbox",
    "nobody",
)
"""Why the hub may record a report instead of sending it."""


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
    padding_bytes: int = 0
    """The length of the free text of an RS-DR."""
    poison: bool = False
    """Whether it kills the worker that decodes it."""
    acknowledged_by: str = ""
    """Who acknowledges it once it was read. Only its recipient's acknowledgement counts."""
    about: str = ""
    """The id that an RC-REF acknowledges."""
    also_about: tuple[str, ...] = ()
    """The ids that further RC-REF in the same envelope acknowledge."""

    @property
    def sender(self) -> str:
        return self.speaks_as or self.client

    @property
    def is_hostile(self) -> bool:
        return self.client == HOSTILE or self.speaks_as == LOOPS_BEHIND

    @property
    def is_position(self) -> bool:
        return self.use_case in POSITIONS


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
    login: str = ""
    key: str = ""
    force: str = ""
    reports: bool = True
    declines: tuple[str, ...] = ()

    def receives_in(self, perimeter: str) -> tuple[str, ...]:
        return tuple(vhost for vhost in self.receives if VHOSTS[vhost].perimeter == perimeter)

    def route(self, sent_on: str) -> str | None:
        """Return the vhost where it receives what is sent on this one: the same, else the last one
        that fits."""
        if sent_on in self.receives:
            return sent_on
        perimeter = VHOSTS[sent_on].perimeter
        fitting = self.receives_in(perimeter) or self.receives_in(
            OTHER_PERIMETER.get(perimeter, "")
        )
        return fitting[-1] if fitting else None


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

    def with_member(self, client: str, **changes: Any) -> Directory:
        return replace(
            self, members=self.members | {client: replace(self.members[client], **changes)}
        )

    def added(self, client: str, vhost: str) -> Directory:
        """Return it after `clients add`: a right changes no route that exists."""
        member = self.members.get(client)
        if member is None:
            new = Member((vhost,), (vhost,), xml=not is_health(client))
            return replace(self, members=self.members | {client: new})
        receives = member.receives if member.route(vhost) else (*member.receives, vhost)
        return self.with_member(client, vhosts=(*member.vhosts, vhost), receives=receives)

    def moved(self, client: str, *to: str) -> Directory:
        """Return it with the client receiving on these vhosts, and on no other one of their
        perimeter."""
        member = self.members[client]
        left = member.receives_in(VHOSTS[to[0]].perimeter)
        return self.with_member(
            client, receives=(*(vhost for vhost in member.receives if vhost not in left), *to)
        )

    def without(self, client: str) -> Directory:
        return replace(
            self, members={name: member for name, member in self.members.items() if name != client}
        )

    def login_of(self, client: str) -> str:
        return self.members[client].login or client

    @property
    def is_valid(self) -> bool:
        """A policy may name no empty group."""
        return "group:" not in str(POLICIES[self.policy]) or any(
            member.in_group for member in self.members.values()
        )

    # ---- routes ----------------------------------------------------------------------------------

    def reader_of(self, party: str) -> str | None:
        """Return the client that receives for this party, and may speak for it."""
        if party in self.members:
            return party
        hubs = (
            name
            for name, hub in self.members.items()
            if hub.speaks_for and party.startswith(f"{hub.speaks_for}.")
        )
        return next(hubs, None)

    def report_inbox(self, message: Message) -> Inbox | None:
        """Return where the hub reports about this message; None when its client was removed."""
        member = self.members.get(message.client)
        if member is None:
            return None
        if message.kind == "Error":
            return PARKING
        if not member.reports:
            return LOG
        return Inbox(message.client, member.route(message.vhost) or member.receives[0], "info")

    def verdict(self, message: Message, is_announced: bool | None) -> Verdict:
        """Judge a message. `is_announced`: whether the hub knows the vehicle of this RS-SR, None if
        that is open.

        A message with several faults may be refused for any of them.
        """
        if message.poison:  # it is parked
            return Verdict(None)
        routed = self._routed(message, is_announced)
        flaw = message.flaw
        # From another force, all but JSON is XML.
        if flaw == "content_type" and not is_health(message.client):
            flaw = "" if message.xml else "invalid"
        codes = {CODE_OF_FLAW[flaw]} if flaw else set()
        if message.speaks_as and self.reader_of(message.speaks_as) != message.client:
            codes.add(200)
        if not (is_health(message.sender) or is_health(message.to)):
            codes.add(501)
        reader = self.reader_of(message.to)
        is_forbidden = reader is not None and any(
            use_case in self.members[reader].declines or self._forbids(message, reader, use_case)
            for use_case in (message.use_case, *routed.use_cases)
        )
        # The documents do not say which groups and rights it keeps.
        if message.client not in self.members:
            return routed._replace(codes=routed.codes | codes | {200, 501})
        if is_forbidden:
            codes.add(501)
        return Verdict(None, (), routed.codes | codes) if codes else routed

    def _routed(self, message: Message, is_announced: bool | None) -> Verdict:
        unroutable = Verdict(None, (), frozenset((501,)))
        source, reader = VHOSTS[message.vhost], self.reader_of(message.to)
        vhost = reader and self.members[reader].route(message.vhost)
        if not (reader and vhost and _among(message.use_case, CARRIED[source.perimeter])):
            return unroutable
        if message.kind == "Error" and not self.members[reader].reports:
            return Verdict(LOG, (message.use_case,))
        target = VHOSTS[vhost]
        use_cases = _converted(message, source.perimeter, target.perimeter)
        if not all(_among(use_case, CARRIED[target.perimeter]) for use_case in use_cases):
            return Verdict(None, (), NOT_CONVERTED)
        if not is_health(reader) and not all(
            _among(use_case, MAY_LEAVE_HEALTH) for use_case in use_cases
        ):
            return Verdict(None, (), NOT_CONVERTED)
        is_sure = source.pack == target.pack or any(
            use in BETWEEN_VERSIONS for use in (message.use_case, *use_cases)
        )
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
        is_answer = INBOX_OF_KIND[message.kind] != "message" and use_case in ANSWERS
        is_anyone_blocked = any(
            each in self.members and self.members[each].blocked for each in (message.client, reader)
        )
        # No policy here forbids RS-DR alone, so it stands for "any use case".
        if is_answer and not is_anyone_blocked and not self._denies(recipients, senders, "RS-DR"):
            return False
        return self._denies(senders, recipients, use_case)

    def _denies(self, senders: tuple[str, ...], recipients: tuple[str, ...], use_case: str) -> bool:
        for rule in POLICIES[self.policy].get("rule", ()):
            if (
                self._fits(senders, rule.get("from"))
                and self._fits(recipients, rule.get("to"))
                and use_case in rule.get("use_cases", (use_case,))
            ):
                return not rule["allow"]
        return False

    def _fits(self, parties: tuple[str, ...], patterns: list[str] | None) -> bool:
        groups = [
            f"group:{GROUP}"
            for party in parties
            if party in self.members and self.members[party].in_group
        ]
        forces = [f"{self.members[party].force}." for party in parties if party in self.members]
        return patterns is None or any(
            _among(name, patterns) for name in (*parties, *groups, *forces)
        )


FIRST = Directory(
    ("v2", "v3", "fire", "gps"),
    {
        A: Member(("v2",), ("v2",), login=PLATFORM),
        B: Member(
            ("v3", "gps"),
            ("v3", "gps"),
            xml=True,
            flat=True,
            in_group=True,
            login="b.model.example.org",
        ),
        C: Member(("v2", "v3", "fire"), ("v3", "fire"), strict=True),
        SDIS: Member(("fire", "gps"), ("fire", "gps"), notices=False),
        PARTNER: Member(("fire",), ("fire",), xml=True, speaks_for="fr.fire.model"),
        E: Member(("v2", "v3"), ("v3", "v2"), login=PLATFORM, declines=("RS-SR",)),
        NEXSIS: Member(
            ("fire",),
            ("fire",),
            xml=True,
            flat=True,
            speaks_for="fr.cisu",
            key="fr.fire.sga",
            force="fr.fire",
            reports=False,
        ),
        HOSTILE: Member(("v3",), ("v3",)),
    },
)
"""Every story begins with it."""


def is_health(party: str) -> bool:
    """Return whether a party is of the health force. No story changes a force."""
    return party.startswith("fr.health.") and party != NEXSIS


def _among(name: str, patterns: tuple[str, ...] | list[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def _converted(message: Message, source: str, target: str) -> tuple[str, ...]:
    """Return the use cases that a message becomes in the target's perimeter."""
    becomes = {
        (HEALTH, FIRE): {"RS-EDA": ("RC-EDA",), "RS-RI": ("RC-RI",), "RS-SR": ("RC-RI",)},
        (FIRE, HEALTH): {"RC-EDA": ("RS-EDA",), "RC-RI": ("RS-RI", *["RS-SR"] * message.vehicles)},
    }
    return becomes.get((source, target), {}).get(message.use_case, (message.use_case,))
