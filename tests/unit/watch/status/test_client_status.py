"""Tests of `judge`: each client's status, and which messages are late."""

import tracemalloc
from typing import Any
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from router.broker.listings import Channel, Connection, Consumer, Named
from router.core.directory.clients import Client
from router.core.directory.version import Content
from router.core.directory.vhosts import PartnerLink, Vhost
from router.core.protocol.overdue import Deadline, Overdue, Reason, overdue_cause
from tests.unit.watch.making import CONTENT, HUB, NOW, SAMU, SDIS
from watch.api import ClientStatus
from watch.status.client_status import (
    DUE_MAX,
    RECOVERED_SECONDS,
    ClientObservation,
    Judgement,
    judge,
)
from watch.status.notices import TURN_MAX_REQUESTS, in_turns
from watch.status.outages import OutageFault, OutageFinder
from watch.status.readings import observe_clients
from watch.status.waiting import WaitingMessage

HUB_NOW = 5000.0
READS = ClientObservation(is_connected=True, has_consumer=True, messages=0)
ABSENT = ClientObservation(False, False, 1, absent_seconds=40, unread_seconds=40, still_seconds=8)
HUNG = ClientObservation(True, True, 1, still_seconds=30)
NEVER_ACKNOWLEDGES = replace(SAMU, acknowledges=False)


def message(age_seconds: float, **fields: Any) -> WaitingMessage:
    made = WaitingMessage(
        rowid=-int(age_seconds),
        id=f"id-{age_seconds}",
        recipient=SAMU.id,
        sender=SDIS,
        client=HUB.id,
        vhost="v",
        inbox_vhost="v",
        reader=SAMU.id,
        use_case="RC-EDA",
        case_id="",
        at=NOW - age_seconds,
        stamp=HUB_NOW - age_seconds,
        life_seconds=0.0,
        is_told=False,
        is_doubtful=False,
        is_lost=False,
    )
    return replace(made, **fields)


def judged(
    seen: ClientObservation | None,
    *waiting: WaitingMessage,
    client: Client = SAMU,
    sender: Client = HUB,
    **more: Any,
) -> Judgement:
    places = (
        {("v", HUB.id): READS}
        | ({("v", SAMU.id): seen} if seen else {})
        | more.get("elsewhere", {})
    )
    content = replace(CONTENT, clients=(client, sender), deadlines=more.get("deadlines", ()))
    return judge(content, waiting, places, more.get("acknowledged_at", {}), HUB_NOW, NOW)


def of_samu(found: Judgement) -> ClientStatus:
    (status,) = (each for each in found.statuses if each.client == SAMU.id)
    return status


@pytest.mark.parametrize(
    ("client", "seen", "fields", "late_at", "reason"),
    (
        (SAMU, READS, {}, 60, Reason.NOT_ACKNOWLEDGING),
        (SAMU, ABSENT, {}, 10, Reason.NOT_CONNECTED),
        (SAMU, replace(ABSENT, unread_seconds=9), {}, 60, Reason.NOT_CONNECTED),
        (SAMU, replace(ABSENT, messages=0), {}, 60, Reason.NOT_CONNECTED),
        (SAMU, replace(ABSENT, is_connected=True), {}, 10, Reason.NOT_READING),
        (
            SAMU,
            replace(ABSENT, is_connected=True, still_seconds=0),
            {},
            60,
            Reason.NOT_ACKNOWLEDGING,
        ),
        (SAMU, HUNG, {}, 60, Reason.NOT_READING),
        (SAMU, HUNG, {"is_doubtful": True}, 60, Reason.NOT_READING),
        (SAMU, None, {}, 60, Reason.UNKNOWN),
        (replace(SAMU, blocked=True), None, {}, 60, Reason.BLOCKED),
        (replace(SAMU, blocked=True), ABSENT, {}, 10, Reason.BLOCKED),
        (replace(SAMU, speaks_for=("fr.x",)), ABSENT, {}, 10, Reason.LINK_DOWN),
        (replace(SAMU, speaks_for=("fr.x",)), HUNG, {}, 60, Reason.LINK_DOWN),
        (replace(SAMU, speaks_for=("fr.x",)), READS, {}, 65, Reason.NOT_ACKNOWLEDGING),
        (NEVER_ACKNOWLEDGES, ABSENT, {}, 10, Reason.NOT_CONNECTED),
        (NEVER_ACKNOWLEDGES, HUNG, {}, 60, Reason.NOT_READING),
    ),
)
def test_a_message_becomes_overdue_exactly_at_its_deadline_and_the_notice_gives_the_reason(
    client: Client,
    seen: ClientObservation | None,
    fields: dict[str, Any],
    late_at: int,
    reason: Reason,
) -> None:
    before = judged(seen, message(late_at - 0.1, **fields), client=client)
    assert (before.requests, of_samu(before).overdue) == ([], 0)
    found = judged(seen, message(late_at, **fields), client=client)
    assert [overdue.reason for _, overdue in found.requests] == [reason]
    assert (of_samu(found).reason, of_samu(found).overdue, of_samu(found).waiting) == (reason, 1, 1)


@pytest.mark.parametrize(
    ("client", "fields", "deadlines"),
    (
        (NEVER_ACKNOWLEDGES, {}, ()),
        (SAMU, {"use_case": "GEO-POS"}, ()),
        (SAMU, {"is_doubtful": True}, ()),
        (SAMU, {}, (Deadline("*", 0),)),
    ),
)
def test_a_consumed_message_that_needs_no_acknowledgement_is_never_overdue(
    client: Client, fields: dict[str, Any], deadlines: tuple[Deadline, ...]
) -> None:
    fresh, old = message(3, **fields), message(360, **fields)
    found = judged(READS, fresh, old, client=client, deadlines=deadlines)
    assert (of_samu(found).reason, found.late, found.gone) == (Reason.SERVED, [], [old.rowid])


def test_the_overdue_deadline_comes_from_the_directory() -> None:
    deadlines = (Deadline("RC-*", 900),)
    assert of_samu(judged(READS, message(899), deadlines=deadlines)).reason is Reason.SERVED
    assert (
        of_samu(judged(READS, message(900), deadlines=deadlines)).reason is Reason.NOT_ACKNOWLEDGING
    )


def test_the_delivery_watch_assumes_that_an_inbox_still_holds_its_most_recent_messages() -> None:
    fresh, held, read = message(2), message(20), message(30)
    found = judged(ABSENT, fresh, held, read, client=NEVER_ACKNOWLEDGES)
    assert (found.late, found.gone) == ([held.rowid], [read.rowid])


def test_a_client_whose_inbox_stalls_is_shown_as_not_reading_even_without_ack_deadlines() -> None:
    assert of_samu(judged(HUNG)).reason is Reason.SERVED
    found = of_samu(judged(replace(HUNG, still_seconds=60)))
    assert (found.reason, found.since, found.waiting, found.phone) == (
        Reason.NOT_READING,
        NOW - 60,
        1,
        SAMU.phone,
    )


def test_an_overdue_notice_says_when_the_outage_began_and_whether_the_message_is_gone() -> None:
    (_, held), (_, left) = (
        judged(replace(ABSENT, messages=count), message(70, life_seconds=life)).requests[0]
        for count, life in ((1, 0), (0, 69))
    )
    assert held == Overdue(
        distributionID="id-70",
        senderID=SDIS,
        recipient=SAMU.id,
        reason=Reason.NOT_CONNECTED,
        since=int(NOW - 40),
        has_expired=False,
        use_case="RC-EDA",
        case_id="",
        delivered_at=int(NOW - 70),
    )
    assert left == replace(held, has_expired=True, has_left=True)


@pytest.mark.parametrize(("sender", "is_told"), ((replace(HUB, notices=False), False), (HUB, True)))
def test_a_message_counts_as_overdue_even_if_its_sender_disabled_notices_or_already_got_one(
    sender: Client, is_told: bool
) -> None:
    found = judged(READS, message(70, is_told=is_told), sender=sender)
    assert (found.requests, of_samu(found).overdue) == ([], 1)


def test_a_sender_that_left_a_vhost_is_told_of_its_late_messages_while_that_vhost_exists() -> None:
    moved = replace(HUB, vhosts=("w",))
    assert len(judged(READS, message(70), sender=moved).requests) == 1
    assert judged(READS, message(70, vhost="removed"), sender=moved).requests == []


def test_a_client_recovers_by_acknowledging_long_after_its_last_overdue_message() -> None:
    for seconds, reason in (
        (RECOVERED_SECONDS - 1, Reason.NOT_ACKNOWLEDGING),
        (RECOVERED_SECONDS, Reason.SERVED),
    ):
        found = of_samu(
            judged(READS, message(2000), acknowledged_at={("v", SAMU.id): HUB_NOW - 2000 + seconds})
        )
        assert (found.reason, found.overdue) == (reason, 1)


def test_an_outage_of_the_hub_does_not_move_the_start_of_a_missing_acknowledgement() -> None:
    after_outage = message(70, at=NOW - 370)
    assert of_samu(judged(READS, after_outage)).since == NOW - 370


def test_an_overdue_message_from_before_a_client_recovered_does_not_affect_its_next_alert() -> None:
    old, recovered = message(4000), {"acknowledged_at": {("v", SAMU.id): HUB_NOW - 100}}
    away = of_samu(judged(replace(ABSENT, messages=0), old, **recovered))
    assert (away.reason, away.overdue, away.waiting) == (Reason.NOT_CONNECTED, 1, 0)
    assert of_samu(judged(HUNG, old, **recovered)).reason is Reason.SERVED
    mute = of_samu(judged(READS, message(61), old, **recovered))
    assert (mute.reason, mute.since, mute.waiting) == (Reason.NOT_ACKNOWLEDGING, NOW - 61, 1)


def test_client_status_names_each_vhost_where_messages_wait_with_its_own_cause() -> None:
    client, idle = replace(SAMU, vhosts=("w", "v")), replace(ABSENT, messages=0)
    found = of_samu(judged(READS, message(70), client=client, elsewhere={("w", SAMU.id): idle}))
    assert (found.reason, found.vhosts, found.cases, found.since) == (
        Reason.NOT_ACKNOWLEDGING,
        ("v",),
        1,
        NOW - 70,
    )
    both = judged(READS, message(70), client=client, elsewhere={("w", SAMU.id): ABSENT}).statuses[
        :2
    ]
    assert [(each.reason, each.vhosts) for each in both] == [
        (Reason.NOT_CONNECTED, ("w",)),
        (found.reason, ("v",)),
    ]
    absent = of_samu(judged(ABSENT, client=client, elsewhere={("w", SAMU.id): ABSENT}))
    assert (absent.vhosts, absent.messages) == (("w", "v"), 2)


def test_a_lost_message_is_reported_to_a_known_sender_even_if_the_sender_has_disabled_notices() -> (
    None
):
    lost = message(5, is_lost=True, reader="", inbox_vhost="")
    found = judged(
        READS, replace(lost, stamp=HUB_NOW - 4), lost, sender=replace(HUB, notices=False)
    )
    assert [(each, overdue.reason) for each, overdue in found.requests] == [(lost, Reason.LOST)]
    assert judged(READS, replace(lost, client="fr.fire.unknown")).requests == []


@pytest.mark.parametrize(
    ("change", "seconds"),
    (
        ({}, 32),
        ({"messages": 2}, 32),
        ({"messages": 0}, 0),
        ({"settled": 1}, 0),
        ({"messages": None}, 0),
    ),
)
def test_the_stall_time_of_an_inbox_grows_until_a_message_leaves_it(
    change: dict[str, Any], seconds: float
) -> None:
    assert replace(HUNG, still_seconds=0, **change).after(HUNG, 2).still_seconds == seconds


def test_an_unblocked_client_is_connected_by_any_of_its_logins_and_a_consumer_needs_a_channel() -> (
    None
):
    clients = tuple(
        Client(name, vhosts=("v", "w"), logins=logins, blocked=name == "blocked")
        for name, logins in {"a": ("x", "p"), "b": ("p",), "blocked": ("p",), "p": ("x",)}.items()
    )
    consumers = [
        Consumer(Named("a.in.message"), "", True, Channel("p")),
        Consumer(Named("p.in.message"), "", True),
    ]
    monitor = Mock(
        connections=lambda: [Connection("p", "v")],
        inboxes=lambda _: [],
        consumers=lambda _: consumers,
    )
    found = observe_clients(monitor, Content(clients, vhosts=(Vhost("v", "v3"),)))
    assert {place: each.has_consumer for place, each in found.items() if each.is_connected} == {
        ("v", "a"): True,
        ("v", "b"): False,
    }


def test_a_clients_overdue_notice_is_in_the_first_batch_despite_a_flood_from_another_client() -> (
    None
):
    flood = [message(70 + number) for number in range(3 * TURN_MAX_REQUESTS)]
    own = message(61, client=SAMU.id)
    first, *others = in_turns(judged(READS, own, *flood).requests)
    assert first[-1][0] == own and len(others) == 2


def test_a_flood_of_overdue_messages_uses_bounded_memory_and_hides_no_other_senders_notice() -> (
    None
):
    count = 8 * DUE_MAX
    waiting = (
        message(61 + number, id=f"{number:0250}", client=HUB.id if number else SAMU.id)
        for number in range(count)
    )
    tracemalloc.start()
    try:
        found = judge(CONTENT, waiting, {}, {}, HUB_NOW, NOW)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert (of_samu(found).overdue, of_samu(found).cases) == (count, count)
    assert [int(each.id) for each, _ in found.requests] == [*range(count)[::-1][:DUE_MAX], 0]
    assert peak_bytes < 300 * count, "a message alone takes 500 bytes"


def test_a_message_that_expires_before_its_deadline_gets_its_overdue_notice_at_expiry() -> None:
    assert judged(READS, message(19.9, life_seconds=19.5)).requests == []
    for age_seconds, reason in ((20, Reason.SERVED), (60, Reason.NOT_ACKNOWLEDGING)):
        found = judged(READS, message(age_seconds, life_seconds=19.5))
        assert [overdue.reason for _, overdue in found.requests] == [Reason.NOT_ACKNOWLEDGING]
        assert of_samu(found).reason is reason


def test_no_acknowledgement_is_expected_for_a_message_of_a_removed_sender() -> None:
    orphan = message(70, client="fr.health.removed")
    assert of_samu(judged(READS, orphan)).reason is Reason.SERVED
    assert of_samu(judged(ABSENT, orphan)).waiting == 1


def test_if_the_hub_refuses_an_ack_the_sender_is_warned_and_the_recipient_stays_healthy() -> None:
    assert judged(READS, message(59, ack_refusal_code=300)).requests == []
    found = judged(READS, message(60, ack_refusal_code=300))
    ((_, request),) = found.requests
    assert "the hub refused its acknowledgement or error report (code 300)" in overdue_cause(
        request, ""
    )
    assert (of_samu(found).reason, of_samu(found).waiting) == (Reason.SERVED, 0)


@pytest.mark.parametrize("setting", ("reports", "notices"))
@pytest.mark.parametrize("is_blocked", (True, False))
def test_a_notice_that_its_sender_disabled_is_requested_for_a_blocked_but_not_an_absent_recipient(
    setting: str, is_blocked: bool
) -> None:
    """The hub then logs the notice, because nothing else alerts the operator."""
    found = judged(
        ABSENT,
        message(60),
        client=replace(SAMU, blocked=is_blocked),
        sender=replace(HUB, **{setting: False}),
    )
    assert [request.reason for _, request in found.requests] == [Reason.BLOCKED] * is_blocked


def test_a_notice_of_a_refused_ack_is_requested_even_if_the_sender_disabled_reports() -> None:
    found = judged(READS, message(60, ack_refusal_code=300), sender=replace(HUB, reports=False))
    assert [request.reason for _, request in found.requests] == [Reason.ACK_REFUSED]


@pytest.mark.parametrize("was_there", (False, True))
@pytest.mark.parametrize("is_there", (False, True))
def test_a_client_counts_as_away_only_between_two_observations_that_both_miss_it(
    was_there: bool, is_there: bool
) -> None:
    seconds = 0 if was_there or is_there else 42
    for field, wanted in (("is_connected", (seconds, 42)), ("has_consumer", (42, seconds))):
        before, now = (replace(ABSENT, **{field: each}) for each in (was_there, is_there))
        found = now.after(before, 2)
        assert (found.absent_seconds, found.unread_seconds) == wanted


@pytest.mark.parametrize("before", (0, None))
def test_an_inbox_does_not_count_as_stalled_for_the_time_in_which_it_was_empty(
    before: int | None,
) -> None:
    assert HUNG.after(replace(HUNG, messages=before), 2).still_seconds == 0


@pytest.mark.parametrize(
    ("seen", "age_seconds", "has_left"),
    (
        (replace(ABSENT, messages=0), 10, True),
        (READS, 9, False),
        (HUNG, 10, False),
        (None, 10, False),
    ),
)
def test_a_notice_says_that_a_message_left_its_inbox_only_if_the_inbox_is_empty_10_s_later(
    seen: ClientObservation | None, age_seconds: int, has_left: bool
) -> None:
    ((_, request),) = judged(seen, message(age_seconds), deadlines=(Deadline("*", 5),)).requests
    assert request.has_left is has_left


@pytest.mark.parametrize(
    ("life_seconds", "has_expired"), ((0, False), (1, True), (70, True), (71, False))
)
def test_a_notice_says_that_a_message_has_expired_only_once_its_own_lifetime_is_over(
    life_seconds: int, has_expired: bool
) -> None:
    ((_, request),) = judged(READS, message(70, life_seconds=life_seconds)).requests
    assert request.has_expired is has_expired


@pytest.mark.parametrize("seen", (None, replace(HUNG, messages=None), replace(HUNG, messages=2)))
def test_no_message_is_taken_for_read_while_its_inbox_may_still_hold_it(
    seen: ClientObservation | None,
) -> None:
    assert judged(seen, message(20), message(30), client=NEVER_ACKNOWLEDGES).gone == []


@pytest.mark.parametrize(
    "seen", (READS, replace(HUNG, still_seconds=5), replace(ABSENT, messages=0))
)
def test_a_message_that_needs_no_acknowledgement_is_late_only_in_a_stalled_inbox(
    seen: ClientObservation,
) -> None:
    more = {"client": NEVER_ACKNOWLEDGES, "deadlines": (Deadline("*", 5),)}
    assert judged(seen, message(9), **more).late == []
    assert judged(replace(HUNG, still_seconds=6), message(9), **more).late == [message(9).rowid]


def test_a_refused_acknowledgement_causes_no_notice_if_none_was_expected() -> None:
    found = judged(READS, message(70, ack_refusal_code=300), client=NEVER_ACKNOWLEDGES)
    assert found.requests == []
    assert judged(READS, message(70, ack_refusal_code=300)).late == [message(70).rowid]


def test_a_retried_or_parked_message_is_not_reported_as_lost() -> None:
    assert judged(READS, message(70, reader="", inbox_vhost="")).requests == []


@pytest.mark.parametrize(
    ("way", "reason"), (("send", Reason.LINK_DOWN), ("fetch", Reason.NOT_CONNECTED))
)
def test_an_absent_client_is_shown_with_a_broken_link_only_if_a_link_sends_to_it(
    way: str, reason: Reason
) -> None:
    link = PartnerLink(
        client=SAMU.id, host="h", vhost="v", ca_file="", certificate_file="", way=way
    )
    found = judge(replace(CONTENT, links=(link,)), [], {("v", SAMU.id): ABSENT}, {}, HUB_NOW, NOW)
    assert of_samu(found).reason is reason


@pytest.mark.parametrize(
    ("client", "seen", "seconds"),
    (
        (replace(SAMU, blocked=True), ABSENT, 40),
        (replace(SAMU, blocked=True), None, 0),
        (SAMU, HUNG, 30),
        (SAMU, None, 70),
    ),
)
def test_a_client_problem_is_dated_from_the_observed_absence_or_stall_or_else_the_late_message(
    client: Client, seen: ClientObservation | None, seconds: int
) -> None:
    """For a blocked client that the watch has not observed, the problem is dated now."""
    assert of_samu(judged(seen, message(70), client=client)).since == NOW - seconds
    assert of_samu(judged(READS)).since is None


def test_late_messages_about_one_case_count_as_one_waiting_case() -> None:
    waiting = [message(70 + at, case_id=case) for at, case in enumerate(("a", "a", "", ""))]
    found = of_samu(judged(READS, *waiting))
    assert (found.cases, found.overdue) == (3, 4)


@pytest.mark.parametrize(("messages", "vhosts"), ((0, ("v",)), (1, ("w",))))
def test_a_vhost_in_which_a_client_no_longer_receives_counts_only_while_messages_wait_there(
    messages: int, vhosts: tuple[str, ...]
) -> None:
    moved = replace(SAMU, vhosts=("w", "v"), receives=("v",))
    elsewhere = {("w", SAMU.id): replace(ABSENT, messages=messages)}
    assert of_samu(judged(READS, client=moved, elsewhere=elsewhere)).vhosts == vhosts


def test_an_idle_client_absent_from_one_of_its_vhosts_is_listed_only_as_not_connected_there() -> (
    None
):
    elsewhere = {("w", SAMU.id): replace(ABSENT, messages=0)}
    found = of_samu(judged(READS, client=replace(SAMU, vhosts=("v", "w")), elsewhere=elsewhere))
    assert (found.reason, found.vhosts) == (Reason.NOT_CONNECTED, ("w",))


def test_clients_are_listed_with_the_most_urgent_first() -> None:
    seen = {
        "many wait": replace(ABSENT, messages=5),
        "one waits, since just now": replace(ABSENT, absent_seconds=1),
        "one waits": ABSENT,
        "none waits": replace(ABSENT, messages=0),
        "test": replace(ABSENT, messages=9),
        "served": READS,
    }
    clients = tuple(Client(name, vhosts=("v",), test=name == "test") for name in reversed(seen))
    places = {("v", name): each for name, each in seen.items()}
    found = judge(replace(CONTENT, clients=clients), [], places, {}, HUB_NOW, NOW)
    assert [each.client for each in found.statuses] == list(seen)


def faults_in_two_rounds(finder: OutageFinder, found: Judgement, now: float) -> list[OutageFault]:
    finder.find(found.inboxes, now, now)
    return [outage.blame.fault for outage in finder.find(found.inboxes, now + 130, now + 130)]


@pytest.mark.parametrize("setting", ("test", "blocked"))
def test_a_test_client_or_a_blocked_client_has_no_outage(setting: str) -> None:
    found = judged(ABSENT, message(200), client=replace(SAMU, **{setting: True}))
    assert faults_in_two_rounds(OutageFinder(), found, 0) == []


def test_a_room_with_an_open_page_gets_another_only_when_a_new_case_lies_unread() -> None:
    finder, old, away = OutageFinder(), message(500), replace(ABSENT, messages=9)
    assert faults_in_two_rounds(finder, judged(READS, old), 0) == [OutageFault.UNACKNOWLEDGED]
    assert faults_in_two_rounds(finder, judged(away, old), 200) == [OutageFault.UNACKNOWLEDGED]
    both = faults_in_two_rounds(finder, judged(away, message(130), old), 400)
    assert both == [OutageFault.UNACKNOWLEDGED, OutageFault.UNREAD]


def test_while_the_broker_does_not_answer_only_an_update_that_was_seen_unread_pages() -> None:
    finder, update = OutageFinder(), message(200, use_case="RS-EDA-MAJ")
    assert faults_in_two_rounds(finder, judged(None, update), 0) == []
    finder.find(judged(HUNG, update).inboxes, 200, 200)
    assert faults_in_two_rounds(finder, judged(None, update), 210) == [OutageFault.UNREAD]


@pytest.mark.parametrize(("seen", "faults"), [(HUNG, [OutageFault.UNREAD]), (READS, [])])
def test_slow_event_time_delays_the_page_for_an_acknowledgement_but_not_for_an_unread_case(
    seen: ClientObservation, faults: list[OutageFault]
) -> None:
    finder = OutageFinder()
    for now in range(70):
        case = replace(message(now), rowid=1)
        outages = finder.find(judged(seen, case).inboxes, now, monotonic=2 * now)
    assert [outage.blame.fault for outage in outages] == faults


def test_an_unread_message_whose_event_was_lost_is_an_outage() -> None:
    found = judged(replace(ABSENT, ready_others=1))
    assert faults_in_two_rounds(OutageFinder(), found, 0) == [OutageFault.UNREAD]


# ---- positions -----------------------------------------------------------------------------------

OFF_AT_NIGHT = replace(ABSENT, messages=5003, ready_positions=5000, ready_others=0)
"""The broker does not know the priority of three messages, which the client had not acknowledged.
"""


def test_positions_alone_never_count_as_waiting_or_late_even_with_a_deadline_for_all() -> None:
    position = message(70, use_case="GEO-POS")
    found = of_samu(judged(OFF_AT_NIGHT, position, deadlines=(Deadline("*", 5),)))
    assert (found.reason, found.messages, found.waiting) == (Reason.NOT_CONNECTED, 5003, 0)


def test_a_message_among_positions_counts_as_waiting_if_the_broker_or_the_watch_knows_it() -> None:
    assert of_samu(judged(replace(OFF_AT_NIGHT, ready_others=2))).waiting == 2
    assert of_samu(judged(OFF_AT_NIGHT, message(70, use_case="RS-SR"))).waiting == 1


def test_a_case_is_not_taken_for_read_because_newer_positions_have_expired() -> None:
    positions = [message(20 + at, use_case="GEO-POS") for at in range(3)]
    found = judged(ABSENT, *positions, message(70), client=NEVER_ACKNOWLEDGES)
    assert found.late == [message(70).rowid]


def test_a_case_that_has_overtaken_a_backlog_of_positions_is_taken_for_read() -> None:
    hung = replace(HUNG, messages=5000, ready_positions=5028, ready_others=0)
    assert judged(hung, message(70), client=NEVER_ACKNOWLEDGES).gone == [], "a dip proves nothing"
    seen = replace(hung, settled=1).after(hung, 2)
    assert judged(seen, message(70), client=NEVER_ACKNOWLEDGES).gone == [message(70).rowid]


def test_an_old_vehicle_status_counts_as_read_behind_positions_unless_the_inbox_is_stalled() -> (
    None
):
    status = message(70, use_case="RS-SR")
    reading = replace(
        READS, messages=5000, ready_positions=4900, ready_others=0, since_settled_seconds=0
    )
    assert judged(reading, status).gone == [status.rowid]
    assert judged(reading.after(reading, 30), status).gone == []


def test_an_inbox_stays_stalled_while_only_its_positions_expire() -> None:
    before, now = (replace(HUNG, messages=1 + count, ready_positions=count) for count in (9, 5))
    assert now.after(before, 2).still_seconds == HUNG.still_seconds + 2
