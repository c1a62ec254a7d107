"""The invariants of the model test, by docs/delivery.md. The ledger hears what clients send and
what they read.

Invariant: a message may meet any version of the directory from its publish on, so each version adds
to what it may become. What arrives is judged at once. What is missing is judged when nothing can
hold it up any more. Nothing of the hub is imported.
"""

from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field

from tests.support.model.oracle import (
    ABOUT_VEHICLES,
    HOSTILE,
    INBOX_FULL,
    INBOX_MAX_BYTES,
    KIB,
    LOG,
    NO_INBOX,
    NOBODY_TO_TELL,
    NOT_CONVERTED,
    PARKING,
    QUOTA_BYTES,
    READS_NO_REPORTS,
    WITH_DEADLINE,
    Directory,
    Inbox,
    Message,
    is_health,
)

CANARY = "Canari-du-patient"
"""Health clients write it where the models have a patient's data."""
UNDELIVERED, UNROUTABLE = 500, 501
READER_NEVER_REFUSED = "nothing is refused for quota while its recipient reads"
OWN_QUOTA_ONLY = "only a client that has used its own quota is refused for it"
NEVER_BEHIND_POSITIONS = "no message waits behind positions"
GROWTH_MAX = 4
"""How many times its size a message may take in an inbox: it may be converted, and delivered again
after a crash."""
REPORTS_MAX_BYTES = 6 * KIB
"""The size of all reports about one message: a notice, that it is parked, and its end."""


class Violation(AssertionError):
    """The hub broke an invariant. `invariant` names it, so that a shorter story can be held to the
    same one."""

    def __init__(self, invariant: str, detail: str, *about: Sent) -> None:
        super().__init__("\n".join((f"{invariant}: {detail}", *map(str, about))))
        self.invariant = invariant
        self.messages = [sent.message for sent in about]


@dataclass(eq=False)
class Sent:
    """A confirmed message, what it may become, and what it has become."""

    message: Message
    id: str
    number: int
    facts: tuple[str, ...]
    """Texts that its recipient must find in it."""
    size_bytes: int
    inboxes: dict[Inbox, tuple[str, ...]] = field(default_factory=dict)
    codes: set[int] = field(default_factory=set)
    report_inboxes: set[Inbox] = field(default_factory=set)
    untold: set[str] = field(default_factory=set)
    """The reasons for which the hub may record a report about it, or the report that it is."""
    is_excused: bool = False
    """It may end without a word: its client was removed, it is a report that died in an inbox, or
    the broker was lost.
    """
    is_held_up: bool = False
    """It met a full inbox other than `info`, or waits behind a message that did."""
    met_unread_inbox: bool = False
    """Its recipient was not reading at some time after it was sent."""
    is_settled: bool = False
    """The log says that the hub is done with it. Only what clients read, or a record, makes it
    `is_done`."""
    found_no_room: bool = False
    """The log says that the hub has put it off, because an inbox did not take it or its report."""
    is_resent: bool = False
    is_done: bool = False
    parts: dict[tuple[Inbox, int], str] = field(default_factory=dict)
    unmarked: Counter[int] = field(default_factory=Counter)
    unmarked_allowed: int = 1
    may_be_noticed: bool = False
    may_lack_notice: bool = False
    """It was acknowledged, its sender has declined notices or was removed, or a killed worker may
    have lost its events.
    """
    ahead_of: list[Sent] = field(default_factory=list)
    """The positions that lay unread in an inbox, as it did, when their recipient began to read."""
    notice_id: str = ""
    is_notice_recorded: bool = False
    needs_loss_report: bool = False
    """It was overdue when the broker was lost, and its sender has not been told that yet."""

    @property
    def is_timed(self) -> bool:
        return self.message.use_case in WITH_DEADLINE and self.message.kind not in ("Ack", "Error")

    @property
    def places(self) -> set[Inbox]:
        """The inboxes where it may end."""
        return {*self.inboxes, *(self.report_inboxes if self.may_fail else ())}

    @property
    def may_fail(self) -> bool:
        """Whether it may be refused. Its client may have used up its quota in an inbox that nobody
        reads."""
        return (
            bool(self.codes)
            or self.message.is_hostile
            or (self.met_unread_inbox and self.is_held_up)
        )

    @property
    def needs_notice(self) -> bool:
        """Whether it can only have reached its inbox, and nothing excuses the watch."""
        is_excused = self.may_lack_notice or self.may_fail or self.is_excused or self.is_held_up
        return self.may_be_noticed and not is_excused

    @property
    def fleet(self) -> tuple[object, ...] | None:
        message = self.message
        return (
            (message.sender, message.to, message.case)
            if message.use_case in ABOUT_VEHICLES
            else None
        )

    def __str__(self) -> str:
        ends = [
            f"{'+'.join(use_cases)} in {' '.join(inbox)}"
            for inbox, use_cases in self.inboxes.items()
        ]
        ends += [
            f"{sorted(self.codes)} in {' '.join(inbox)}"
            for inbox in self.report_inboxes
            if self.codes
        ]
        return (
            f"{self.id} ({self.message.use_case} on {self.message.vhost}; "
            f"expected {' or '.join(ends)})"
        )


class Ledger:
    """The messages of one story."""

    def __init__(self, directory: Directory) -> None:
        self.directory = directory
        self.full: set[Inbox] = set()
        self._not_reading: set[str] = set()
        self.sent: dict[str, Sent] = {}
        self._unread_report_bytes = 0
        """The most that the hostile client's `info` inbox may hold."""
        self._newest_read: dict[tuple[str, str, Inbox], int] = {}
        self._newest_position_read: dict[tuple[str, str, Inbox], int] = {}
        self._lists_known: list[Sent] = []
        """The RS-RI that reached a fire service since the broker was last restored."""

    # ---- what happens to the hub -----------------------------------------------------------------

    def confirmed(
        self, message: Message, identifier: str, facts: tuple[str, ...], size_bytes: int = 0
    ) -> None:
        self.sent[identifier] = sent = Sent(message, identifier, len(self.sent), facts, size_bytes)
        self._unread_report_bytes += REPORTS_MAX_BYTES * (HOSTILE in (message.client, message.to))
        # A message about vehicles changes what becomes of an earlier one that is retried.
        for each in self.sent.values():
            if each is sent or (sent.fleet is not None and each.fleet == sent.fleet):
                self._judge(each)

    def confirmed_again(self, sent: Sent, *, must_be_marked: bool) -> None:
        """Note that a client has sent a message again: it is owed another answer."""
        sent.is_resent, sent.is_done = True, False
        sent.unmarked_allowed += not must_be_marked
        sent.parts.clear()
        self._judge(sent)

    def changed(self, directory: Directory) -> None:
        removed = self.directory.members.keys() - directory.members.keys()
        self.directory = directory
        for sent in self.sent.values():
            if any(inbox.client in removed for inbox in sent.inboxes):
                sent.codes.add(UNDELIVERED)
                sent.untold |= {NO_INBOX} if sent.message.kind == "Error" else set()
            self._judge(sent)

    def filled(self, inbox: Inbox) -> None:
        self.full.add(inbox)
        for sent in self.sent.values():
            self._judge(sent)

    def stopped_reading(self, client: str) -> None:
        self._not_reading.add(client)
        for sent in self.sent.values():
            sent.met_unread_inbox |= any(inbox.client == client for inbox in sent.inboxes)

    def resumed_reading(self, client: str) -> None:
        self._not_reading.discard(client)

    def restored(self) -> None:
        self.full.clear()
        self._lists_known.clear()
        # The watch also reports what was lost of earlier stories.
        self._unread_report_bytes += INBOX_MAX_BYTES
        for sent in self.sent.values():
            sent.needs_loss_report = sent.needs_notice and bool(sent.notice_id)
            sent.is_excused = True
            sent.untold.add(NO_INBOX)

    def worker_killed(self) -> None:
        for sent in self.sent.values():
            sent.may_lack_notice = True

    def _judge(self, sent: Sent) -> None:
        """Add what the directory in force and the full inboxes may do to a message."""
        message = sent.message
        verdict = self.directory.verdict(message, self._is_announced(sent))
        sent.codes |= verdict.codes
        if verdict.inbox is not None:
            sent.inboxes[verdict.inbox] = verdict.use_cases
            may_die = verdict.inbox != LOG and (message.rejected or message.short_lived)
            sent.codes |= {UNDELIVERED} if may_die else set()
        if (
            message.use_case != "RC-RI"
            and verdict.use_cases == ("RC-RI",)
            and self._follows_cancel(sent)
        ):
            # Its engagement may have ended, or another vehicle may have no status.
            sent.codes |= NOT_CONVERTED
        sent.codes |= {400} if message.short_lived else set()
        report_inbox = self.directory.report_inbox(message)
        if report_inbox is not None:
            sent.report_inboxes.add(report_inbox)
        else:
            sent.untold.add(NO_INBOX)
        info = verdict.inbox if message.kind == "Error" else report_inbox
        if info == LOG:
            sent.untold |= {READS_NO_REPORTS}
        elif info in self.full:
            sent.untold |= {INBOX_FULL}
        sent.is_excused |= (
            bool(sent.codes)
            if report_inbox is None
            else report_inbox == PARKING and UNDELIVERED in sent.codes
        )
        member = self.directory.members.get(message.client)
        wants_notices = member is not None and member.notices and member.reports
        sent.may_be_noticed |= wants_notices and sent.is_timed and bool(sent.inboxes)
        sent.may_lack_notice |= not wants_notices
        # If its recipient is blocked, the operator must learn of it.
        if member is not None and not member.notices:
            sent.untold.add(NOBODY_TO_TELL)
        sent.met_unread_inbox |= any(inbox.client in self._not_reading for inbox in sent.inboxes)
        sent.is_held_up |= self._finds_no_room(sent) or self._waits(sent)

    def _finds_no_room(self, sent: Sent) -> bool:
        """Return whether a message must wait for room in its inbox. No report does."""
        return any(inbox in self.full and inbox.kind != "info" for inbox in sent.inboxes)

    def _waits(self, sent: Sent) -> bool:
        """Return whether another message may hold it up: in strict order, or about the vehicles of
        the same case."""
        message, member = sent.message, self.directory.members.get(sent.message.client)
        is_strict = member is None or member.strict
        return (is_strict or sent.fleet is not None) and any(
            other.is_held_up
            and (not other.is_done or self._finds_no_room(other))
            and (other.message.client, other.message.vhost) == (message.client, message.vhost)
            and (is_strict or other.fleet == sent.fleet)
            for other in self.sent.values()
        )

    def _check_quota(self, sent: Sent, detail: str) -> None:
        """Judge a refusal for quota. Raises Violation."""
        if not sent.met_unread_inbox:
            raise Violation(READER_NEVER_REFUSED, detail, sent)
        same_way = [
            each
            for each in self.sent.values()
            if each.message.sender == sent.message.sender
            and each.inboxes.keys() & sent.inboxes.keys()
        ]
        has_used_quota = GROWTH_MAX * sum(each.size_bytes for each in same_way) >= QUOTA_BYTES
        is_crowded = sent.is_held_up or bool(self.full & sent.inboxes.keys())
        if not (has_used_quota or is_crowded):
            raise Violation(OWN_QUOTA_ONLY, detail, sent)

    def _list_same_case(self, sent: Sent) -> list[Sent]:
        """Return the messages about the vehicles of its case, itself included."""
        case = sent.fleet, sent.message.exercise
        return [each for each in self.sent.values() if (each.fleet, each.message.exercise) == case]

    def _follows_cancel(self, sent: Sent) -> bool:
        """Return whether the hub may convert it after a Cancel about the vehicles of its case."""
        return any(each.message.kind == "Cancel" for each in self._list_same_case(sent))

    def _is_announced(self, status: Sent) -> bool | None:
        """Return whether the hub knows the vehicle that an RS-SR tells of; None if that depends on
        timing."""
        message = status.message
        lists = [sent for sent in self._list_same_case(status) if sent.message.use_case == "RS-RI"]
        has_it = [sent.message.vehicles >= message.vehicles for sent in lists]
        if not any(has_it):
            return False
        is_known = any(
            sent in self._lists_known and sent.message.vhost == message.vhost for sent in lists
        )
        return True if is_known and all(has_it) else None

    # ---- what clients read -----------------------------------------------------------------------

    def read(
        self, sent: Sent, inbox: Inbox, part: int, use_case: str, text: str, *, is_marked: bool
    ) -> None:
        """Judge a message that arrived. `part` counts from 0, where one message became several.
        Raises Violation."""
        if CANARY in text and not is_health(inbox.client):
            raise Violation(
                "no patient's data leave the health force", f"{inbox.client} read some", sent
            )
        use_cases = sent.inboxes.get(inbox, ())
        if use_cases[part : part + 1] != (use_case,):
            invariant = (
                "a message goes where its recipient reads"
                if sent.inboxes
                else "nobody has what is forbidden"
            )
            raise Violation(invariant, f"{use_case} came to {' '.join(inbox)}", sent)
        sent.unmarked[part] += not is_marked
        if sent.unmarked[part] > sent.unmarked_allowed:
            raise Violation("copies are marked", "another one came without the mark", sent)
        if not sent.is_resent and (inbox, part) not in sent.parts:
            self._check_order(sent, inbox, is_marked)
        sent.parts[inbox, part] = text
        if all((inbox, each) in sent.parts for each in range(len(use_cases))):
            self._read_whole(sent, inbox, is_late=is_marked or sent.is_resent)

    def _check_order(self, sent: Sent, inbox: Inbox, is_marked: bool) -> None:
        way = sent.message.client, sent.message.vhost, inbox
        newest = self._newest_read.get(way, -1)
        newest_position = self._newest_position_read.get(way, -1)
        is_position = sent.message.is_position
        if sent.number < (newest_position if is_position else newest) and not is_marked:
            raise Violation(
                "overtaking is marked", "it came after a later one, without the mark", sent
            )
        if any((inbox, 0) in position.parts for position in sent.ahead_of) and not is_marked:
            raise Violation(NEVER_BEHIND_POSITIONS, "a position was read before it", sent)
        self._newest_read[way] = max(newest, sent.number)
        if is_position:
            self._newest_position_read[way] = max(newest_position, sent.number)

    def _read_whole(self, sent: Sent, inbox: Inbox, *, is_late: bool) -> None:
        text = "".join(text for (where, _), text in sent.parts.items() if where == inbox)
        is_listed = sent.inboxes[inbox] == ("RC-RI",) and sent.message.use_case != "RC-RI"
        missing = [fact for fact in sent.facts if fact not in text]
        if missing and not (is_listed and is_late):  # then a newer status may stand in its place
            raise Violation(
                "no status of a vehicle is swallowed", f"{missing} did not arrive", sent
            )
        if is_listed and sent.message.use_case == "RS-RI" and not sent.is_excused:
            self._lists_known.append(sent)
        sent.is_done |= not sent.message.rejected

    def reported(self, sent: Sent, inbox: Inbox, code: int, cause: str) -> None:
        """Judge a report of the hub. Raises Violation."""
        detail = f"{code} came to {' '.join(inbox)}: {cause}"
        if sent.message.kind == "Error":
            raise Violation("no report is about a report", detail, sent)
        if inbox not in sent.report_inboxes:
            raise Violation("a report goes where its sender reads", detail, sent)
        self._judge_report(sent, code, cause, detail)

    def _judge_report(self, sent: Sent, code: int, cause: str, detail: str) -> None:
        if code == UNROUTABLE and "quota" in cause:
            self._check_quota(sent, detail)
            sent.is_done = True
        elif code == UNDELIVERED and "poison" in cause and sent.message.poison:
            sent.is_done = True
        elif code == UNDELIVERED and "parked" in cause and not sent.message.short_lived:
            if not sent.is_held_up:
                raise Violation("nobody is delayed by a third", detail, sent)
        elif code in NOT_CONVERTED and "The message was delivered" in cause:
            # So it must still arrive.
            may_be_late = sent.fleet is not None and self._list_same_case(sent)[-1] is not sent
            if not (may_be_late or (sent.fleet is not None and self._follows_cancel(sent))):
                raise Violation("a report is true", detail, sent)
        elif code in sent.codes:
            sent.is_done |= "may still be delivered" not in cause
        else:
            raise Violation("a report is true", detail, sent)

    def noticed(
        self, sent: Sent, inbox: Inbox, identifier: str, cause: str, *, is_final: bool
    ) -> None:
        """Judge an overdue notice. It settles nothing: its message must still arrive. Raises
        Violation."""
        detail = f"{identifier} came to {' '.join(inbox)}: {cause}"
        if not sent.may_be_noticed:
            raise Violation(
                "only a message with a deadline gets a notice, if its sender wants it", detail, sent
            )
        if inbox not in sent.report_inboxes:
            raise Violation("a report goes where its sender reads", detail, sent)
        if is_final or sent.message.to not in cause:
            raise Violation("a notice names the recipient, and is not final", detail, sent)
        if sent.notice_id not in ("", identifier):
            raise Violation("a repeated notice has the same id", detail, sent)
        sent.notice_id = identifier

    def reported_lost(self, sent: Sent, inbox: Inbox, cause: str, *, is_final: bool) -> None:
        """Judge a report that the broker has lost its data. Raises Violation."""
        detail = f"it came to {' '.join(inbox)}: {cause}"
        if inbox not in sent.report_inboxes:
            raise Violation("a report goes where its sender reads", detail, sent)
        if not is_final or sent.message.kind == "Error":
            raise Violation("a report of a loss is final, and about no report", detail, sent)
        sent.needs_loss_report = False

    # ---- what the operator finds -----------------------------------------------------------------

    def recorded(self, sent: Sent, why: str, code: int, cause: str) -> None:
        """Judge the record of a report about a message, which stands for that report. Raises
        Violation."""
        # Nobody gets a report about a report.
        if not (sent.message.kind == "Error" and "quota" in cause):
            self._check_untold(sent, sent.message.client, why)
        self._judge_report(sent, code, cause, f"{code} was recorded: {cause}")

    def recorded_itself(self, sent: Sent, why: str) -> None:
        """Judge a client's error report that the hub has recorded in place of queueing it. Raises
        Violation."""
        if sent.message.kind != "Error" or not sent.inboxes:
            raise Violation(
                "a message goes where its recipient reads", "it was only recorded", sent
            )
        self._check_untold(sent, sent.message.to, why)
        sent.is_done = True

    def recorded_notice(self, sent: Sent, why: str) -> None:
        """Judge the record of an overdue notice. Raises Violation."""
        self._check_untold(sent, sent.message.client, why)
        sent.is_notice_recorded = True

    def recorded_lost(self, sent: Sent, why: str) -> None:
        """Judge the record of a report that the broker has lost its data. Raises Violation."""
        self._check_untold(sent, sent.message.client, why)
        sent.needs_loss_report = False

    def _check_untold(self, sent: Sent, client: str, why: str) -> None:
        has_filled_it = (client, why) == (
            HOSTILE,
            INBOX_FULL,
        ) and self._unread_report_bytes > INBOX_MAX_BYTES
        if not (why in sent.untold or has_filled_it):
            raise Violation(
                "a client that listens is told",
                f"a report to {client} was only recorded: {why}",
                sent,
            )

    def parked_as_refused(self, sent: Sent) -> None:
        """Judge a message that is parked as a refused error report. Raises Violation."""
        if PARKING not in sent.places:
            raise Violation(
                "only an error report with a fault is parked as refused", "it is parked", sent
            )
        sent.is_done = True

    # ---- what is missing -------------------------------------------------------------------------

    def open(self) -> list[Sent]:
        """Return the messages that are neither delivered nor reported for good."""
        return [sent for sent in self.sent.values() if not (sent.is_done or sent.is_excused)]

    def unnoticed(self) -> list[Sent]:
        """Return the messages whose senders still lack their overdue notice."""
        owed = (sent for sent in self.sent.values() if sent.needs_notice)
        return [sent for sent in owed if not (sent.notice_id or sent.is_notice_recorded)]

    def untold_of_loss(self) -> list[Sent]:
        return [sent for sent in self.sent.values() if sent.needs_loss_report]

    def unsettled(self) -> list[Sent]:
        """Return the open messages that the hub still has in hand, although nothing may delay
        them."""
        return [sent for sent in self.open() if not (sent.is_settled or sent.is_held_up)]

    def due(self, read: Collection[Inbox]) -> list[Sent]:
        """Return the open messages that nothing may delay, while these inboxes are read."""
        return [
            sent
            for sent in self.open()
            if not sent.is_held_up and all(place in read for place in sent.places)
        ]
