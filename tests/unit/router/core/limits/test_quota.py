"""Tests the quota accounts against a simulated first-in, first-out inbox."""

from collections import deque
from math import inf

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from router import names
from router.core.limits.quota import (
    BATCH_MESSAGES,
    DOUBT_SECONDS,
    FRESH_SECONDS,
    SHARED_MIN_BYTES,
    Admission,
    Batch,
    InboxAccount,
    QueueLimits,
    QueueMeasurement,
    Quotas,
    Use,
)
from router.core.protocol.traffic import Traffic
from tests.support import seeds

KIB, MIB = 1 << 10, 1 << 20
LIMITS = QueueLimits()
QUOTA_MIB, BATCH_MIB = 128, 8
"""The quota in an unread inbox, and by how much a sender may exceed it between two measurements."""
RETRY_QUEUE = names.RETRY_QUEUES[-1]


class Inbox:
    """A simulated inbox, with the quota accounts of its senders."""

    def __init__(self, limits: QueueLimits = LIMITS, name: str = "x.message") -> None:
        self.name = name
        self.now = 100.0
        self.limits = limits
        self.quotas = Quotas()
        self.sizes: deque[int] = deque()

    def account(self, sender: str = "a") -> InboxAccount:
        return self.quotas.account(sender, "v", self.name, self.limits, self.now)

    def measure(self, sender: str = "a") -> None:
        account = self.account(sender)
        account.measured(
            account.snapshot(), QueueMeasurement(len(self.sizes), 1, sum(self.sizes)), self.now
        )

    def send(
        self,
        size_bytes: int = MIB,
        traffic: Traffic = Traffic.CASE,
        sender: str = "a",
        party: str = "",
    ) -> Admission:
        account = self.account(sender)
        admission = account.admit(party, traffic, size_bytes, self.now, was_measured=False)
        if admission is Admission.MEASURE:
            self.measure(sender)
            account.batch = Batch(self.now)
            admission = account.admit(party, traffic, size_bytes, self.now, was_measured=True)
        if admission is Admission.PASS:
            self.sizes.append(size_bytes)
            account.confirmed(party, traffic, size_bytes)
        return admission

    def flood(self, traffic: Traffic = Traffic.CASE, sender: str = "a", party: str = "") -> int:
        """Send messages of 1 MiB until one is turned away, and return how many passed."""
        return next(
            passed
            for passed in range(2000)
            if self.send(MIB, traffic, sender, party) is not Admission.PASS
        )

    def read(self, messages: int) -> None:
        for _ in range(min(messages, len(self.sizes))):
            self.sizes.popleft()


@pytest.fixture
def spent() -> Inbox:
    """Return an unread inbox in which the sender `a` has used up its quota for cases."""
    inbox = Inbox()
    inbox.flood()
    return inbox


# ---- inboxes -------------------------------------------------------------------------------------


@pytest.mark.parametrize("traffic", Traffic)
def test_a_sender_is_refused_only_beyond_its_quota_in_an_unread_inbox(traffic: Traffic) -> None:
    inbox = Inbox()
    assert QUOTA_MIB <= inbox.flood(traffic) <= QUOTA_MIB + BATCH_MIB
    assert inbox.send(1, traffic) is Admission.REFUSE
    assert inbox.account().used_ratios[""] >= 1


@pytest.mark.parametrize(
    ("delayed_bytes", "admission"), [(200 * MIB, Admission.REFUSE), (200 * KIB, Admission.PASS)]
)
def test_delayed_messages_count_against_a_sender_only_up_to_their_own_size(
    spent: Inbox, delayed_bytes: int, admission: Admission
) -> None:
    account = spent.account()
    depth = QueueMeasurement(0, 1, size_bytes=delayed_bytes, delayed=200)
    account.measured(account.snapshot(), depth, spent.now)
    assert account.admit("", Traffic.CASE, MIB, spent.now, was_measured=True) is admission
    assert account.unread_messages == 0, "they cause no backpressure"


def test_small_messages_cause_one_query_of_the_inbox_depth_per_batch() -> None:
    account = Inbox().account()
    admissions = [
        account.admit("", Traffic.CASE, 100, 100.0, was_measured=False)
        for _ in range(BATCH_MESSAGES + 1)
    ]
    assert admissions == [Admission.PASS] * BATCH_MESSAGES + [Admission.MEASURE]


def test_an_exhausted_quota_affects_neither_another_sender_nor_another_inbox(spent: Inbox) -> None:
    assert spent.flood(sender="b") >= QUOTA_MIB
    for vhost, name in (("v", "y.message"), ("w", "x.message")):
        other = spent.quotas.account("a", vhost, name, LIMITS, spent.now)
        assert other.admit("", Traffic.CASE, MIB, spent.now, was_measured=False) is Admission.PASS


def test_vehicle_positions_and_statuses_do_not_use_the_senders_quota_for_emergency_cases() -> None:
    inbox = Inbox()
    inbox.flood(Traffic.POSITION)
    inbox.flood(Traffic.STATUS)
    assert inbox.flood(Traffic.CASE) >= QUOTA_MIB


def test_vehicle_updates_from_twenty_senders_leave_inbox_space_for_their_emergency_cases() -> None:
    inbox, senders = Inbox(), [f"samu{number}" for number in range(20)]
    for sender in senders:
        inbox.flood(Traffic.POSITION, sender)
        inbox.flood(Traffic.STATUS, sender)
    assert sum(inbox.sizes) < 0.8 * LIMITS.inbox_bytes
    for sender in senders:
        assert {inbox.send(8 * KIB, Traffic.CASE, sender) for _ in range(300)} == {Admission.PASS}


def test_no_message_is_refused_because_of_an_outdated_reading_of_the_inbox_depth(
    spent: Inbox,
) -> None:
    spent.read(1000)
    later = spent.now + 1.01 * FRESH_SECONDS
    assert (
        spent.account().admit("", Traffic.CASE, 1, later, was_measured=False) is Admission.MEASURE
    )
    spent.now = later
    assert spent.send() is Admission.PASS


@pytest.mark.parametrize(
    "answer", [None, QueueMeasurement(0, 0)], ids=("no answer", "a queue that timed out")
)
def test_after_a_failed_inbox_depth_query_messages_pass_and_the_unread_count_is_kept(
    spent: Inbox, answer: QueueMeasurement | None
) -> None:
    account, unread_bytes = spent.account(), spent.account().unread_bytes
    for _ in range(3):
        spent.now += 1
        account.measured(account.snapshot(), answer, spent.now)
        assert account.admit("", Traffic.CASE, 1, spent.now, was_measured=True) is Admission.PASS
    spent.measure()
    assert account.unread_bytes == unread_bytes
    assert spent.send() is Admission.REFUSE


def test_an_inbox_that_stays_empty_without_consumers_is_eventually_trusted_to_be_empty(
    spent: Inbox,
) -> None:
    account = spent.account()
    spent.read(1000)
    for seconds in (0, DOUBT_SECONDS):
        account.measured(account.snapshot(), QueueMeasurement(0, 0), spent.now + seconds)
    spent.now += 60
    spent.sizes.extend([100] * 1000)  # of another sender
    assert spent.flood() >= QUOTA_MIB


SMALL_LIMITS = QueueLimits(inbox_bytes=MIB)
bursts = st.tuples(
    st.sampled_from("abcd"),
    st.sampled_from((Traffic.CASE, Traffic.STATUS, Traffic.POSITION)),
    st.sampled_from((10, 1000, 4000)),
    st.integers(1, 25),
)


@given(
    st.lists(
        st.tuples(st.lists(bursts, max_size=3), st.sampled_from((0.0, 0.1, 5.0, 3600.0))),
        max_size=60,
    ),
    st.integers(0, 20),
)
def test_no_sender_is_refused_for_its_quota_while_the_recipient_keeps_up_with_its_inbox(
    rounds: list[tuple[list[tuple[str, Traffic, int, int]], float]], lag_messages: int
) -> None:
    """After each burst, which is smaller than a quota, the recipient reads all but a few
    messages."""
    inbox = Inbox(SMALL_LIMITS)
    for sent, seconds in rounds:
        for sender, traffic, size_bytes, messages in sent:
            assert {inbox.send(size_bytes, traffic, sender) for _ in range(messages)} == {
                Admission.PASS
            }
            inbox.read(len(inbox.sizes) - lag_messages // 4)
        inbox.now += seconds


@settings(max_examples=seeds.examples(25))
@given(st.lists(bursts, min_size=30, max_size=120))
def test_the_estimate_of_each_senders_unread_bytes_is_exact_when_nobody_reads_the_inbox(
    sent: list[tuple[str, Traffic, int, int]],
) -> None:
    inbox, stored_bytes = Inbox(SMALL_LIMITS), dict.fromkeys("abcd", 0)
    for sender, traffic, size_bytes, messages in sent:
        passed = sum(
            inbox.send(size_bytes, traffic, sender) is Admission.PASS for _ in range(messages)
        )
        stored_bytes[sender] += passed * size_bytes
    for sender, size_bytes in stored_bytes.items():
        inbox.measure(sender)
        assert inbox.account(sender).all_unread_bytes == size_bytes
    assert sum(inbox.sizes) < SMALL_LIMITS.inbox_bytes


def test_the_quota_record_of_an_idle_sender_is_deleted_only_if_it_has_no_unread_messages(
    spent: Inbox,
) -> None:
    unread, idle = spent.account("a"), spent.account("b")
    spent.quotas.forget_idle(spent.now + 3 * 86_400)
    assert spent.account("a") is unread and spent.account("b") is not idle


def test_a_recipient_that_reads_slowly_does_not_lift_the_quota() -> None:
    inbox = Inbox()
    for _ in range(200):
        inbox.now += 1
        inbox.read(1)
        admissions = [inbox.send() for _ in range(10)]
    assert QUOTA_MIB <= len(inbox.sizes) <= QUOTA_MIB + BATCH_MIB
    assert Admission.REFUSE in admissions


def test_read_cases_free_the_quota_once_the_inbox_is_counted_without_its_backlog_of_positions(
    spent: Inbox,
) -> None:
    spent.sizes = deque([100] * 1000)  # the cases are read, and positions have come
    account = spent.account()
    spent.measure()
    assert spent.send() is Admission.REFUSE
    account.counted_without_positions(account.snapshot(), normal_messages=3)
    spent.measure()
    assert account.unread_bytes == 3 * MIB and spent.send() is Admission.PASS


def test_positions_are_deducted_from_the_inbox_depth_only_if_the_latest_measurement_counts_them(
    spent: Inbox,
) -> None:
    account = spent.account()
    account.measured(account.snapshot(), QueueMeasurement(1003, 1, positions=1000), spent.now)
    assert (account.unread_messages, account.unread_bytes) == (3, 3 * MIB)
    account.measured(account.snapshot(), QueueMeasurement(1003, 1), spent.now)
    assert account.unread_bytes >= QUOTA_MIB * MIB


def test_statuses_that_are_read_at_once_are_admitted_to_an_inbox_with_a_backlog_of_positions() -> (
    None
):
    account = Inbox().account()
    crowded = QueueMeasurement(300_000, 1, 600 * MIB, positions=300_000)
    for _ in range(3000):
        account.measured(account.snapshot(), crowded, 100.0)
        assert (
            account.admit("", Traffic.STATUS, 2 * KIB, 100.0, was_measured=True) is Admission.PASS
        )
        account.confirmed("", Traffic.STATUS, 2 * KIB)


# ---- partner hubs --------------------------------------------------------------------------------


def test_a_sender_behind_a_partner_hub_uses_up_only_its_own_quota() -> None:
    inbox = Inbox()
    assert QUOTA_MIB <= inbox.flood(party="loops") <= QUOTA_MIB + BATCH_MIB
    assert {inbox.send(party=party) for party in ("honest", "")} == {Admission.PASS}
    inbox.measure()
    full = [use for use, ratio in inbox.quotas.used_ratios().items() if ratio >= 1]
    assert full == [Use("a", "loops", inbox.name)]


def test_each_sender_behind_a_partner_hub_has_its_own_total_quota_across_all_inboxes() -> None:
    inboxes = [Inbox(name=f"x{number}.message") for number in range(30)]
    for inbox in inboxes:
        inbox.quotas = inboxes[0].quotas
        passed_mib = inbox.flood(party="loops")
    assert passed_mib <= 8 + BATCH_MIB and inboxes[-1].flood(party="honest") >= QUOTA_MIB


def test_a_partner_hub_that_invents_senders_leaves_space_in_an_inbox_for_other_clients() -> None:
    inbox = Inbox()
    for number in range(2000):
        inbox.send(party=f"invented{number % 500}")
    assert 4 * QUOTA_MIB <= len(inbox.sizes) <= 4 * QUOTA_MIB + BATCH_MIB
    assert inbox.flood(sender="b") >= QUOTA_MIB


# ---- retry queues and parking --------------------------------------------------------------------


def fill(
    quotas: Quotas,
    queue: str,
    sender: str = "a",
    recipient: str = "x",
    traffic: Traffic = Traffic.CASE,
    size_bytes: int = MIB,
    now: float = 0.0,
) -> int:
    """Reserve quota until it is used up, and return how many messages fitted."""
    reserved = 0
    while quotas.reserve(Use(sender, "", queue), recipient, traffic, size_bytes, LIMITS, now):
        reserved += 1
    return reserved


@pytest.mark.parametrize(("queue", "quota_mib"), [(RETRY_QUEUE.name, 16), (names.PARKED, 32)])
def test_each_pair_of_sender_and_recipient_may_fill_an_eighth_of_a_shared_queue(
    queue: str, quota_mib: int
) -> None:
    quotas = Quotas()
    assert [fill(quotas, queue, *pair) for pair in ("ax", "ay", "bx", "ax")] == [quota_mib] * 3 + [
        0
    ]
    assert quotas.used_ratios() == {("a", "", queue): 1.0, ("b", "", queue): 1.0}


def test_vehicle_updates_of_all_senders_together_may_fill_a_sixteenth_of_a_shared_queue() -> None:
    quotas, updates = Quotas(), (Traffic.POSITION, Traffic.STATUS)
    assert (
        sum(
            fill(quotas, names.PARKED, f"s{n}", "x", traffic)
            for n in range(50)
            for traffic in updates
        )
        == 16
    )
    assert fill(quotas, names.PARKED, "s0") == 32


def test_tiny_messages_count_against_the_quota_with_a_minimum_size_to_bound_memory() -> None:
    assert fill(Quotas(), RETRY_QUEUE.name, size_bytes=1) == 16 * MIB // SHARED_MIN_BYTES


def test_the_quota_in_a_retry_queue_is_free_again_after_its_delay() -> None:
    quotas, delay_seconds = Quotas(), RETRY_QUEUE.ttl_ms / 1000
    assert [
        fill(quotas, RETRY_QUEUE.name, now=now) for now in (0, delay_seconds - 1, delay_seconds)
    ] == [16, 0, 16]
    quotas.forget_idle(2 * delay_seconds)
    assert quotas.used_ratios() == {}


def test_the_quota_in_the_parking_queue_is_freed_only_after_two_low_depth_readings_in_a_row() -> (
    None
):
    quotas = Quotas()
    fill(quotas, names.PARKED)
    for messages in (0, 32, 0, 32, 10):
        quotas.parking_measured(QueueMeasurement(messages, 0), 1.0)
        assert fill(quotas, names.PARKED) == 0
    quotas.parking_measured(QueueMeasurement(10, 0), 1.0)
    assert fill(quotas, names.PARKED) == 22


def test_a_sender_that_floods_many_inboxes_gets_a_reduced_quota_until_they_are_read() -> None:
    inboxes = [Inbox(name=f"x{number}.message") for number in range(30)]
    for inbox in inboxes:
        inbox.quotas = inboxes[0].quotas
    passed_mib = [inbox.flood() for inbox in inboxes]
    assert min(passed_mib[:15]) >= QUOTA_MIB and all(
        8 <= each <= 8 + BATCH_MIB for each in passed_mib[17:]
    )

    for inbox in inboxes[:-1]:
        inbox.read(len(inbox.sizes))
        inbox.measure()
    inboxes[-1].now += 1
    assert inboxes[-1].flood() > 100


# ---- what the measurements show ------------------------------------------------------------------


@pytest.mark.parametrize(
    ("depth", "is_trusted"), [((0, 0), False), ((0, 1), True), ((1, 0), True)], ids=str
)
def test_an_empty_inbox_without_consumers_is_measured_again_before_that_is_trusted(
    spent: Inbox, depth: tuple[int, int], is_trusted: bool
) -> None:
    account = spent.account()
    account.measured(account.snapshot(), QueueMeasurement(*depth), spent.now)
    assert (account.unread_messages == depth[0]) is is_trusted
    assert is_trusted or spent.quotas.accounts_to_measure() == [account]


def test_an_inbox_is_measured_regularly_only_while_a_sender_has_a_backlog_in_it() -> None:
    inbox = Inbox()
    for sender, size_bytes in (("small", MIB), ("large", 2 * MIB)):
        inbox.send(KIB, sender=sender)
        inbox.send(size_bytes, sender=sender)
    for read in (0, 1):
        inbox.read(read)
        for sender in ("small", "large"):
            inbox.measure(sender)
        assert inbox.quotas.accounts_to_measure() == [inbox.account("large")]


def test_the_unread_bytes_of_a_sender_fall_as_the_recipient_reads() -> None:
    inbox = Inbox()
    for size_bytes in (KIB, 3 * KIB):
        for _ in range(10):
            inbox.send(size_bytes)
        inbox.measure()
    account = inbox.account()
    for read, messages, unread_kib in ((4, 16, 36), (11, 5, 15), (5, 0, 0)):
        inbox.read(read)
        inbox.measure()
        assert (account.unread_messages, account.unread_bytes) == (messages, unread_kib * KIB)


def test_the_quota_record_of_a_sender_is_kept_for_two_days_after_its_last_message() -> None:
    inbox = Inbox()
    account = inbox.account()
    inbox.now += 86_400
    inbox.send(1)
    for days, is_kept in ((1.9, True), (2.0, False)):
        inbox.quotas.forget_idle(inbox.now + days * 86_400)
        assert (inbox.account() is account) is is_kept


def test_a_depth_from_before_parking_was_emptied_does_not_free_the_quota_of_new_messages() -> None:
    quotas = Quotas()
    quotas.parking_measured(QueueMeasurement(0, 0), 0.0)
    quotas.forget_idle(inf)
    fill(quotas, names.PARKED)
    quotas.parking_measured(QueueMeasurement(0, 0), 1.0)
    assert quotas.has_parked and fill(quotas, names.PARKED) == 0


def test_an_empty_parking_queue_frees_no_quota_in_a_retry_queue() -> None:
    quotas = Quotas()
    fill(quotas, RETRY_QUEUE.name)
    for _ in range(2):
        quotas.parking_measured(QueueMeasurement(0, 0), 1.0)
    assert not quotas.has_parked and fill(quotas, RETRY_QUEUE.name) == 0


def test_a_small_inbox_is_measured_often_enough_to_keep_a_sender_near_its_quota() -> None:
    inbox = Inbox(SMALL_LIMITS)
    passed_kib = sum(inbox.send(KIB) is Admission.PASS for _ in range(200))
    assert 1024 / 8 <= passed_kib <= 1024 / 8 + 1024 / 128
