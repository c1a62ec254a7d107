"""A flood takes a bounded share of the index, and other clients keep their traces and notices."""

from collections.abc import Iterable

import pytest

from router.core.directory.clients import Client, client_finder
from router.core.protocol.traffic import Traffic
from router.observe.events import MessageEvent
from tests.unit.watch.making import HUB, NOW, SAMU, SDIS, answer, event, take, waiting_ids
from watch.process.store import Store
from watch.traces.rate_limit import (
    EVENTS_PER_HOUR,
    PRUNE_SECONDS,
    RateLimiter,
)

FROM_SAMU = {"sender": SAMU.id, "client": SAMU.id, "recipient": SDIS, "queue": HUB.inbox("message")}


@pytest.fixture
def small_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Allow 20 events an hour for each client, and so 10 for each pair."""
    for traffic in Traffic:
        monkeypatch.setitem(EVENTS_PER_HOUR, traffic, 20)


def admitted(limiter: RateLimiter, events: Iterable[MessageEvent]) -> int:
    client_of = client_finder((SAMU, HUB))
    return sum(limiter.admit(each, client_of) for each in events)


def test_the_rate_limit_drops_no_case_event_of_a_large_ambulance_service_or_partner_hub() -> None:
    """Each second, the SAMU sends 20 positions and 1 case, the partner 5 cases and 5 statuses."""
    limiter = RateLimiter()
    for second in range(3600):
        for action in ("received", "forwarded"):
            at = NOW + second
            admitted(limiter, [event("position", at, action, use_case="GEO-POS", **FROM_SAMU)] * 20)
            cases = [event("case", at, action, **FROM_SAMU), answer("case", at, action=action)]
            for number in range(5):
                case = event("case", at, action, sender=f"fr.fire.sdis{number}")
                cases += [case, event("status", at, action, sender=case.sender, use_case="RS-SR")]
            assert admitted(limiter, cases) == len(cases)
    busy = [bucket for key, bucket in limiter._buckets.items() if key[0] is not Traffic.POSITION]
    assert all(bucket.tokens > 0.99 * bucket.size for bucket in busy), "they could go on for ever"


@pytest.mark.usefixtures("small_limits")
def test_a_flood_between_two_parties_limits_only_that_pair_and_only_while_it_lasts() -> None:
    limiter = RateLimiter()
    assert admitted(limiter, [event("flood")] * 100) == 10
    others = (
        event("1", sender="fr.fire.other"),
        event("2", recipient="fr.health.other"),
        event("3", use_case="RS-SR"),
    )
    assert admitted(limiter, others) == 3
    assert admitted(limiter, [event("flood", NOW + 360)] * 100) == 1


@pytest.mark.usefixtures("small_limits")
def test_inventing_recipients_neither_evades_the_rate_limit_nor_leaks_token_buckets() -> None:
    limiter = RateLimiter()
    assert (
        admitted(
            limiter,
            (
                event("1", action="refused", sender=HUB.id, recipient=f"r{number}")
                for number in range(100)
            ),
        )
        == 20
    )
    assert len(limiter._buckets) == 21
    admitted(limiter, [event("later", NOW + 3600 + PRUNE_SECONDS)])
    assert len(limiter._buckets) == 2


@pytest.mark.usefixtures("small_limits")
def test_the_replies_of_many_clients_to_a_flood_count_against_the_flooding_sender() -> None:
    limiter = RateLimiter()
    answers = (
        answer("1", client=f"fr.health.s{number}", recipient=f"fr.fire.{number}")
        for number in range(100)
    )
    assert admitted(limiter, answers) == 20
    assert admitted(limiter, [answer("2", client="fr.health.s0", recipient=SAMU.id)]) == 1


@pytest.mark.usefixtures("small_limits")
def test_the_rate_limiter_keeps_the_outcome_event_of_each_message_whose_arrival_it_kept(
    store: Store,
) -> None:
    taken = take(
        store,
        *(event(str(n), action=action) for n in range(50) for action in ("received", "forwarded")),
    )
    received, forwarded = (
        {each.distribution_id for each in taken.kept if each.action == action}
        for action in ("received", "forwarded")
    )
    assert received and received <= forwarded


@pytest.mark.usefixtures("small_limits")
@pytest.mark.parametrize(
    "harmless", [{"use_case": "GEO-REQ"}, {"use_case": "RS-SR"}, {"exercise": True}]
)
def test_a_flood_is_counted_in_full_and_tracked_up_to_the_limit_but_hides_no_real_case(
    store: Store, harmless: dict
) -> None:
    flood = [event(f"flood-{number}", **harmless) for number in range(100)]
    taken = take(store, *flood, event("real"), event("honest", **FROM_SAMU))
    assert waiting_ids(store) == sorted([*(f"flood-{n}" for n in range(10)), "honest", "real"])
    assert taken.untracked == 90 and len(store.index.following(0, 1000).events) <= 12
    assert store.daily.clients([HUB.id], NOW)[0].sent == 101


@pytest.mark.usefixtures("small_limits")
def test_a_case_with_a_trace_keeps_its_answer_there_during_a_flood(store: Store) -> None:
    take(store, event("real"), *(event(f"flood-{n}", use_case="GEO-REQ") for n in range(50)))
    take(store, *(answer(f"flood-{n}") for n in range(50)), event("real"))
    assert len(take(store, answer("real")).kept) == 1


@pytest.mark.usefixtures("small_limits")
def test_a_flood_of_real_cases_is_followed_within_bounds_and_its_traces_stay_limited(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    take(store, *(event(f"case-{number}") for number in range(100)))
    assert len(waiting_ids(store)) == 100
    take(store, *(answer(f"case-{number}") for number in range(90)))
    assert len(waiting_ids(store)) == 10 and len(store.index.following(0, 1000).events) == 20

    monkeypatch.setattr("watch.status.waiting.CLIENT_ROWS_MAX", 3)
    assert store.waiting.trim(0.0) == 7
    assert waiting_ids(store) == ["case-97", "case-98", "case-99"]


@pytest.mark.usefixtures("small_limits")
def test_acknowledgements_still_count_after_a_flood_of_acknowledgements_of_unknown_messages(
    store: Store,
) -> None:
    take(store, *(answer(f"nothing-{number}") for number in range(100)))
    take(store, answer("early"), event("early"), event("in order"), answer("in order"))
    assert waiting_ids(store) == []
    assert len(store.index.find({"in order"}).events) == 2


def test_an_id_belongs_to_its_own_client_or_to_the_partner_hub_with_the_longest_prefix() -> None:
    nearer, own = Client("fr.fire.near", speaks_for=("fr.fire.west",)), Client("fr.fire.own")
    client_of = client_finder((HUB, nearer, own))
    parties = SDIS, "fr.fire.west.1", own.id, "fr.firefly", ""
    assert [*map(client_of, parties)] == [HUB.id, nearer.id, own.id, "", ""]


@pytest.mark.usefixtures("small_limits")
@pytest.mark.parametrize("wrong_seconds", [3000, -3000, 3650 * 86_400, -40 * 86_400])
def test_a_router_with_a_wrong_date_neither_lifts_the_limit_nor_starves_a_client(
    wrong_seconds: int,
) -> None:
    limiter = RateLimiter()
    kept = 0
    for at in range(int(NOW), int(NOW) + 100):
        admitted(limiter, [event("misdated", at + wrong_seconds, worker=1, **FROM_SAMU)])
        kept += admitted(limiter, [event("flood", at, worker=0)])
    assert kept <= 20
    assert admitted(limiter, [event("flood", NOW + 100 + 720, worker=0)] * 9) == 2
    admitted(limiter, [event("later", NOW + 7200, worker=0)])
    assert len(limiter._buckets) == 2


@pytest.mark.parametrize("loops", (1, 5))
def test_senders_that_loop_behind_a_partner_hub_leave_tokens_for_its_other_senders(
    loops: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """For four hours, each loop sends more than the whole partner hub may."""
    monkeypatch.setitem(EVENTS_PER_HOUR, Traffic.CASE, 600)
    limiter = RateLimiter()
    kept = 0
    for minute in range(240):
        at = NOW + 60 * minute
        flood = (
            event("loop", at, sender=f"fr.fire.loop{loop}", recipient=f"fr.health.s{number}")
            for number in range(15)
            for loop in range(loops)
        )
        kept += admitted(limiter, flood) + 1
        assert admitted(limiter, [event("honest", at)]) == 1, minute
    assert kept <= 5 * 600
