"""Tests `decide` on dead letters, parked messages, poison messages and arbitrary bytes."""

from typing import Any

import msgspec
import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from pamqp.commands import Basic
from pamqp.header import ContentHeader

from router import names
from router.conversions.convert import Side
from router.core.directory.clients import Client, Naming
from router.core.message.report import report_body, report_id
from router.core.protocol.error_codes import Code
from router.core.protocol.overdue import Overdue, Reason
from router.core.publishing import outputs
from router.core.routing import dead_letters
from router.core.routing.decide import decide
from router.core.routing.decisions import Discard, Forward, Park, Refuse, Wait
from router.core.routing.delivery import Delivery, Role
from router.core.routing.parking import not_stored, park, park_refused_report, report_due
from router.core.routing.refusals import over_quota
from tests.support.decisions import FORGED, KEY, QUEUES, REFERENCE, RULES, at_its_end, given_from
from tests.unit.router.core.making import (
    FLAT,
    NOW,
    SAMU,
    SAMU2,
    SDIS,
    body,
    content_of,
    decoded,
    delivery,
    error,
    from_hub,
    pack,
    raw_properties,
    report_for,
    rules,
    rules_between,
)

# ---- an inbox's dead letters ---------------------------------------------------------------------


def dead(
    payload: bytes, reason: str = "expired", queue: str = SDIS.inboxes[0], **values: Any
) -> Delivery:
    death = {
        "reason": reason,
        "queue": queue,
        "count": 1,
        "exchange": names.INBOX_EXCHANGE,
        "routing-keys": [queue],
    }
    headers = {
        "x-hub-client": SAMU.id,
        "x-hub-publish": 9,
        "x-death": [death],
        **values.pop("headers", {}),
    }
    return given_from(Role.DEAD_INBOX, payload, queue, names.DEAD_INBOX, headers=headers, **values)


@pytest.mark.parametrize("reason", ("expired", "rejected", "delivery_limit", "maxlen"))
@pytest.mark.parametrize("queue", (SDIS.inboxes[0], FLAT.inboxes[2]))
def test_a_dead_letter_is_reported_to_its_sender_with_its_error_code_reason_and_queue(
    reason: str, queue: str
) -> None:
    decision = decide(dead(body(), reason, queue), RULES, NOW)
    assert isinstance(decision, Refuse)
    assert (decision.code, decision.client, decision.client_id) == (
        Code.DEAD_LETTER_QUEUED,
        SAMU,
        SAMU.id,
    )
    assert decision.reference == REFERENCE
    french, english = decision.cause.split(" / ")
    in_french = {"expired": "a expiré", "rejected": "a été rejeté"}.get(reason, f"(code {reason})")
    assert in_french in french and queue in french
    assert reason in english and queue in english


def test_the_report_about_a_rejection_says_that_the_operator_may_have_done_it() -> None:
    french, english = decide(dead(body(), "rejected"), RULES, NOW).cause.split(" / ")
    assert "exploitant" in french and "rejected" not in french and "operator" in english


def test_an_expired_dead_letter_is_reported_as_dead_letter_and_not_as_expired_before_routing() -> (
    None
):
    decision = decide(dead(body(dateTimeExpires="2020-01-01T00:00:00+00:00")), RULES, NOW)
    assert isinstance(decision, Refuse) and decision.code == 500


def test_a_dead_letter_report_uses_the_newest_x_death_entry() -> None:
    """`x-death` lists the newest entry first. Older entries may name another inbox."""
    deaths = [
        {"reason": "rejected", "queue": "new.in.message"},
        {"reason": "expired", "queue": "old.in.message"},
    ]
    decision = decide(dead(body(), headers={"x-death": deaths}), RULES, NOW)
    assert isinstance(decision, Refuse)
    assert (
        "rejected" in decision.cause
        and "new.in.message" in decision.cause
        and "expired" not in decision.cause
    )


@pytest.mark.parametrize(
    "deaths", (None, [], {}, "x", 7, [7], [{}], [{"reason": 7, "queue": None}], [[{"reason": "x"}]])
)
def test_a_dead_letter_with_a_malformed_x_death_header_is_still_reported(deaths: Any) -> None:
    decision = decide(dead(body(), headers={"x-death": deaths}), RULES, NOW)
    assert isinstance(decision, Refuse)
    assert (decision.code, decision.client, decision.reference) == (500, SAMU, REFERENCE)


def test_a_dead_letter_with_unreadable_properties_is_refused_without_a_report() -> None:
    given = given_from(Role.DEAD_INBOX, body(), SDIS.inboxes[0], names.DEAD_INBOX, raw=b"\xff\xff")
    decision = decide(given, RULES, NOW)
    assert isinstance(decision, Refuse) and decision.client is None


def test_a_dead_lettered_error_report_is_discarded() -> None:
    report = report_body(
        SAMU.id,
        Code.INVALID_MESSAGE,
        "c",
        "r",
        report_id(names.DEFAULT_HUB_ID, b"x", KEY, NOW),
        NOW,
    )
    # The hub's own names no client; a client's own Error does.
    for headers in ({"x-hub-client": None}, {}):
        decision = decide(dead(report, queue=SAMU.inboxes[2], headers=headers), RULES, NOW)
        assert isinstance(decision, Discard) and decision.reason == "dead_report"
    for payload in (
        pack().xml.write_message(report),
        body(distributionKind="Error", content=[error(extra=1)]),
    ):
        decision = decide(dead(payload), RULES, NOW)
        assert isinstance(decision, Discard) and (decision.reason, decision.client_id) == (
            "dead_report",
            SAMU.id,
        )


def test_a_dead_letter_waits_if_its_client_is_not_yet_in_the_directory() -> None:
    """A forwarded message does not carry its client's naming, so the inbox cannot be guessed."""
    assert decide(dead(body(), headers={"x-hub-client": "fr.new"}), RULES, NOW) == Wait("fr.new")


def test_a_dead_letter_of_an_unknown_client_is_reported_to_the_inbox_its_hub_headers_imply() -> (
    None
):
    given = dead(body(), headers={"x-hub-client": "fr.gone", "x-hub-published": "message"})
    decision = decide(given, RULES, NOW)
    assert isinstance(decision, Refuse) and decision.client_id == "fr.gone"
    report = report_for(given, decision, RULES, NOW)
    assert report is not None and report.queue == "fr.gone.in.info"


def test_an_unparsable_dead_letter_is_reported_with_the_id_found_in_its_bytes() -> None:
    decision = decide(dead(body()[:-1]), RULES, NOW)
    assert isinstance(decision, Refuse) and decision.reference == REFERENCE
    decision = decide(dead(b"[" * 50_000), RULES, NOW)
    assert isinstance(decision, Refuse) and decision.reference == names.NO_REFERENCE


# ---- unknown keys, the delivery limit, what expired while parked ---------------------------------


@pytest.mark.parametrize("exchange", (names.ENTRANCE, names.UNKNOWN_EXCHANGE))
@pytest.mark.parametrize(
    "key, client",
    (
        ("who.knows", Client("who.knows", naming=Naming.FLAT)),
        ("who.knows.out.ack", Client("who.knows")),
        ("w" * 251, None),
        ("who.\udcff", None),
        ("who.\x08", None),
        ("hub.parked", None),
        ("", None),
    ),
    ids=(
        "flat",
        "in-out",
        "too long for an inbox",
        "no text",
        "a control character",
        "the hub's own",
        "empty",
    ),
)
def test_a_message_with_an_unknown_routing_key_is_parked_and_reported_if_the_key_implies_an_inbox(
    key: str, client: Client | None, exchange: str
) -> None:
    for payload, reference in ((body(), REFERENCE), (b"x", names.NO_REFERENCE)):
        given = given_from(Role.UNKNOWN, payload, key, exchange, headers=FORGED)
        decision = decide(given, RULES, NOW)
        client_id = names.sender_of(key)[0]
        assert decision == Park(
            names.REASON_UNKNOWN_KEY, reference, client, client_id, decision.facts
        )
        notice = report_for(given, decision, RULES, NOW)
        assert (notice and notice.queue) == (client and client.inbox("info"))


def test_a_known_clients_message_in_the_queue_for_unknown_routing_keys_is_routed_normally() -> None:
    """This happens if the client's bindings were missing when the message was published."""
    for payload in (body(), body(dateTimeExpires="2020-01-01T00:00:00+00:00"), b"x"):
        for key in (KEY, SAMU.id):
            given = given_from(Role.UNKNOWN, payload, key, names.UNKNOWN_EXCHANGE)
            assert decide(given, RULES, NOW) == decide(delivery(payload, KEY), RULES, NOW)


@pytest.mark.parametrize("payload", (body(), b"\xff", b"", b"[" * 100_000))
def test_a_message_dead_lettered_by_the_delivery_limit_is_parked_as_poison_without_parsing(
    payload: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    forbid_decoding(monkeypatch)
    decision = decide(
        given_from(Role.DEAD_SHARD, payload, KEY, names.DEAD_SHARD, headers=FORGED), RULES, NOW
    )
    assert isinstance(decision, Park)
    assert (decision.reason, decision.client, decision.client_id) == (
        names.REASON_POISON,
        SAMU,
        SAMU.id,
    )


def test_a_parked_message_that_expires_is_discarded_and_reported_to_its_sender() -> None:
    decision = decide(at_its_end(), RULES, NOW)
    assert isinstance(decision, Discard)
    assert (decision.reason, decision.client_id) == ("parked_expired", SAMU.id)
    assert decision.facts.distribution_id == REFERENCE
    assert decision.report is not None
    assert (decision.report.code, decision.report.client, decision.report.reference) == (
        500,
        SAMU,
        REFERENCE,
    )
    assert "before it expired" in decision.report.cause


def test_a_parked_message_dropped_by_a_delivery_limit_is_reported_with_that_reason() -> None:
    decision = decide(
        at_its_end(**{"x-death": [{"reason": "delivery_limit", "queue": names.PARKED}]}), RULES, NOW
    )
    assert isinstance(decision, Discard) and decision.report is not None
    assert "delivery_limit in the queue hub.parked" in decision.report.cause


def test_an_expired_parked_message_without_a_reference_header_is_reported_with_its_body_id() -> (
    None
):
    decision = decide(at_its_end(body(), **{"x-hub-reference": None}), RULES, NOW)
    assert (
        isinstance(decision, Discard)
        and decision.report is not None
        and decision.report.reference == REFERENCE
    )


@pytest.mark.parametrize(
    "given",
    (
        at_its_end(**{"x-hub-client": "x" * 255}),
        at_its_end(**{"x-hub-client": None}),
        at_its_end(body(distributionKind="Error", content=[error()])),
    ),
    ids=("no inbox can be called so", "nobody", "an error report"),
)
def test_an_expired_parked_error_report_or_message_without_a_valid_sender_is_discarded_unreported(
    given: Delivery,
) -> None:
    decision = decide(given, RULES, NOW)
    assert isinstance(decision, Discard) and decision.report is None


def test_the_report_about_an_expired_parked_message_is_still_sent_after_a_retry() -> None:
    death = {"reason": "expired", "queue": "hub.retry.60s"}
    given = at_its_end(body(), **{"x-hub-reference": None, "x-death": [death]})
    decision = decide(given, RULES, NOW)
    assert isinstance(decision, Discard) and (report := decision.report) is not None
    assert (report.client, report.reference, report.is_final) == (SAMU, REFERENCE, True)
    assert "before it expired" in report.cause


@pytest.mark.parametrize("reason", names.REASONS_UNDECODED)
def test_a_message_parked_without_parsing_is_not_parsed_when_it_expires(
    reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    forbid_decoding(monkeypatch)
    decision = decide(at_its_end(body(), **{"x-hub-reason": reason}), RULES, NOW)
    assert isinstance(decision, Discard) and decision.report is not None


def test_an_expired_parked_message_is_never_parked_again() -> None:
    """Nothing is kept longer than a day, however often the worker crashed meanwhile."""
    headers = {"x-hub-client": SAMU.id, "x-delivery-count": 50}
    given = given_from(
        Role.DEAD_PARKED,
        b"anything",
        names.PARKED,
        names.DEAD_PARKED,
        redelivered=True,
        headers=headers,
    )
    assert isinstance(decide(given, RULES, NOW), Discard)


@pytest.mark.parametrize("queue", ("dispatch.02", names.DEAD_SHARD))
def test_a_message_that_expired_in_a_dispatch_queue_is_refused_as_expired_before_routing(
    queue: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An AMQP expiration is not a sign of poison. After a retry, a hub header has the reason."""
    forbid_decoding(monkeypatch)
    death = {"reason": "expired", "queue": "dispatch.02"}
    given = given_from(
        Role.DEAD_SHARD, body(), KEY, names.DEAD_SHARD, headers={"x-death": [death], **FORGED}
    )
    if queue == names.DEAD_SHARD:
        retried = outputs.retry(given, "publish_nacked", NOW)
        assert retried is not None
        headers = decoded(retried.first, retried.last).headers
        given = given_from(Role.DEAD_SHARD, body(), queue, names.SHARD_EXCHANGE, headers=headers)
    decision = decide(given, RULES, NOW)
    assert isinstance(decision, Refuse)
    assert (decision.code, decision.client, decision.reference) == (400, SAMU, REFERENCE)
    assert "dispatch.02" in decision.cause


def test_a_message_that_expired_in_a_dispatch_queue_is_parked_if_it_cannot_be_reported() -> None:
    headers = {"x-death": [{"reason": "expired", "queue": "dispatch.02"}]}
    given = given_from(Role.DEAD_SHARD, body(), "w" * 251, names.DEAD_SHARD, headers=headers)
    assert isinstance(decide(given, RULES, NOW), Park)


# ---- poison --------------------------------------------------------------------------------------


def forbid_decoding(monkeypatch: pytest.MonkeyPatch) -> None:
    def decoded_all_the_same(*_: object) -> None:
        pytest.fail("the body was decoded")

    from router.core.message import envelope as envelope_module
    from router.core.routing import decide as decide_module

    for name in ("read_json", "read_xml", "reference_id"):
        monkeypatch.setattr(decide_module, name, decoded_all_the_same)
    for name in ("read_envelope", "reference_id"):
        monkeypatch.setattr(dead_letters, name, decoded_all_the_same)
    monkeypatch.setattr(envelope_module, "_decode", decoded_all_the_same)
    monkeypatch.setattr(outputs, "read_envelope", decoded_all_the_same)


def test_a_message_is_parked_as_poison_without_parsing_from_delivery_count_eight_on(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for count in range(8):
        decision = decide(
            delivery(body(), redelivered=True, headers={"x-delivery-count": count}), RULES, NOW
        )
        assert isinstance(decision, Forward), count
    forbid_decoding(monkeypatch)
    for count in (8, 9, 19, 2**40):
        for payload, reference in (
            (body(), REFERENCE),
            (b"\xff" * 99, names.NO_REFERENCE),
            (b"", names.NO_REFERENCE),
        ):
            given = delivery(payload, redelivered=True, headers={"x-delivery-count": count})
            decision = decide(given, RULES, NOW)
            assert decision == Park(names.REASON_POISON, reference, SAMU, SAMU.id, decision.facts)
            copy = outputs.build_parked_copy(given, decision, RULES, NOW)
            notice = report_for(given, decision, RULES, NOW)
            assert (
                copy.body is payload and notice is not None and notice.queue == SAMU.inbox("info")
            )


@pytest.mark.parametrize("count", (None, "8", True, [8], -1, 8.0))
def test_an_invalid_delivery_count_header_does_not_make_a_message_poison(count: Any) -> None:
    decision = decide(
        delivery(body(), redelivered=True, headers={"x-delivery-count": count}), RULES, NOW
    )
    assert isinstance(decision, Forward)


def test_a_forged_delivery_count_on_a_first_delivery_is_ignored() -> None:
    """Newer brokers put no count on a first delivery: then the header is the client's."""
    given = delivery(body(), headers={"x-delivery-count": 99})
    assert given.delivery_count == 0
    assert isinstance(decide(given, RULES, NOW), Forward)


@pytest.mark.parametrize("role", (Role.DISPATCH, Role.UNKNOWN, Role.DEAD_SHARD))
def test_a_poison_message_is_parked_whichever_hub_queue_it_comes_from(role: Role) -> None:
    headers = {"x-hub-client": SAMU.id, "x-delivery-count": 8}
    given = given_from(
        role, body(), QUEUES[role], names.SHARD_EXCHANGE, redelivered=True, headers=headers
    )
    decision = decide(given, RULES, NOW)
    assert isinstance(decision, Park) and (decision.reason, decision.client) == (
        names.REASON_POISON,
        SAMU,
    )


def test_a_dead_letter_that_is_poison_is_reported_without_decoding(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    forbid_decoding(monkeypatch)
    letter = dead(body(), "rejected", redelivered=True)
    letter.crashes = 2
    decision = decide(letter, RULES, NOW)
    assert isinstance(decision, Refuse) and (decision.client, decision.reference) == (
        SAMU,
        REFERENCE,
    )
    assert "rejected" in decision.cause


# ---- whose headers are believed ------------------------------------------------------------------

BELIEVED = (
    (Role.DISPATCH, names.SHARD_EXCHANGE, "dispatch.02", True),
    (Role.DISPATCH, names.ENTRANCE, KEY, False),
    (Role.DISPATCH, "", KEY, False),
    (Role.UNKNOWN, names.SHARD_EXCHANGE, names.UNKNOWN_QUEUE, True),
    (Role.UNKNOWN, names.ENTRANCE, KEY, False),
    (Role.UNKNOWN, names.UNKNOWN_EXCHANGE, KEY, False),
    (Role.DEAD_INBOX, names.DEAD_INBOX, SDIS.inboxes[0], True),
    (Role.DEAD_INBOX, names.SHARD_EXCHANGE, names.DEAD_INBOX, True),
    (Role.DEAD_SHARD, names.DEAD_SHARD, "dispatch.02", True),
    (Role.DEAD_SHARD, names.DEAD_SHARD, KEY, False),
    (Role.DEAD_SHARD, names.SHARD_EXCHANGE, names.DEAD_SHARD, True),
    (Role.DEAD_SHARD, names.ENTRANCE, KEY, False),
    (Role.DEAD_PARKED, names.DEAD_PARKED, names.PARKED, True),
    (Role.DEAD_PARKED, names.ENTRANCE, KEY, False),
)


@pytest.mark.parametrize("role, exchange, key, believed", BELIEVED)
def test_hub_headers_are_trusted_only_from_exchanges_that_clients_cannot_write_to(
    role: Role, exchange: str, key: str, believed: bool
) -> None:
    given = given_from(role, body(), key, exchange, headers=FORGED)
    assert given.has_trusted_headers is believed
    assert given.publish_key == (SAMU2.publish_keys[1] if believed else key)
    assert given.attempt == (3 if believed else 0)
    assert given.first_seen_ms == (1 if believed else 0)


@pytest.mark.parametrize(
    "given, marked",
    (
        (delivery(body()), False),
        (delivery(body(), headers={"x-hub-possible-duplicate": True, **FORGED}), False),
        (delivery(body(), redelivered=True), True),
        (from_hub(body()), True),
        (from_hub(body(), headers={"x-hub-origin": "replay"}), True),
        (dead(body()), False),
        (dead(body(), redelivered=True), True),
        (delivery(body(), raw=b"\xff\xff", redelivered=True), True),
        (given_from(Role.UNKNOWN, body(), KEY, names.ENTRANCE), True),
    ),
)
def test_the_possible_duplicate_flag_is_set_on_deliveries_that_may_be_repeated_or_reordered(
    given: Delivery, marked: bool
) -> None:
    assert given.possible_duplicate is marked


def test_a_negative_retry_attempt_header_is_read_as_zero() -> None:
    assert from_hub(body(), headers={"x-hub-attempt": -3}).attempt == 0


# ---- any bytes from anywhere ---------------------------------------------------------------------

keys = st.sampled_from(
    (KEY, SDIS.publish_keys[1], FLAT.id, "who.knows", "", "dispatch.02", "hub.dead.inbox", "\udcff")
)
exchanges = st.sampled_from(
    (
        names.ENTRANCE,
        names.SHARD_EXCHANGE,
        names.UNKNOWN_EXCHANGE,
        "",
        *names.DEAD_QUEUES,
        names.INBOX_EXCHANGE,
    )
)
header_values = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-(2**63), 2**63 - 1),
    st.text(max_size=10),
    st.lists(st.text(max_size=3)),
    keys.filter(lambda key: key != "\udcff"),
)
header_names = st.sampled_from(
    (
        "x-hub-client",
        "x-hub-published",
        "x-hub-key",
        "x-hub-attempt",
        "x-hub-first-seen",
        "x-hub-origin",
        "x-hub-history",
        "x-hub-reason",
        "x-hub-reference",
        "x-delivery-count",
        "x-death",
        "CC",
        "own",
    )
)
raws = st.one_of(
    st.binary(max_size=40),
    st.dictionaries(header_names, header_values, max_size=4).map(
        lambda headers: raw_properties(headers=headers)
    ),
    st.sampled_from(
        (
            raw_properties(),
            raw_properties(content_type=None),
            raw_properties(delivery_mode=1),
            b"\0\0",
        )
    ),
)
scalars = st.none() | st.text(max_size=5) | st.integers() | st.booleans()
values = st.recursive(scalars, lambda inner: st.lists(inner, max_size=2))
changes = st.dictionaries(st.sampled_from(sorted(orjson.loads(body()))), values, max_size=2)
payloads = st.one_of(
    st.binary(max_size=60),
    changes.map(
        lambda change: body(**{name: value for name, value in change.items() if _writable(value)})
    ),
    st.tuples(st.integers(0, 900), st.integers(0, 255)).map(
        lambda spoil: body()[: spoil[0]] + bytes((spoil[1],)) + body()[spoil[0] + 1 :]
    ),
)


def _writable(value: Any) -> bool:
    try:
        return bool(orjson.dumps(value))
    except TypeError:
        return False


moments = st.floats(1.7e9, 1.791e9)


@given(st.sampled_from(list(QUEUES)), exchanges, keys, raws, payloads, st.booleans(), moments)
def test_any_delivery_bytes_give_one_routing_decision_and_publishable_outputs(
    role: Role, exchange: str, key: str, raw: bytes, payload: bytes, redelivered: bool, now: float
) -> None:
    given = delivery(
        payload,
        key,
        role=role,
        queue=QUEUES[role],
        exchange=exchange,
        raw=raw,
        redelivered=redelivered,
    )
    decision = decide(given, RULES, now)
    made: list[outputs.Output | None] = [outputs.retry(given, "reason", now)]
    made.append(outputs.build_parked_copy(given, park(given, RULES, "reason"), RULES, now))
    if isinstance(decision, Forward):
        assert given.body is payload
        made.append(outputs.forward(given, decision, RULES, now))
    elif isinstance(decision, Refuse):
        assert decision.cause.count(" / ") >= 1 and decision.reference
    elif isinstance(decision, Park):
        made.append(outputs.build_parked_copy(given, decision, RULES, now))
    else:
        assert isinstance(decision, Wait | Discard)
    for output in (*made, report_for(given, decision, RULES, now)):
        if output is not None:
            read = ContentHeader()
            read.unmarshal(
                b"\x00\x3c\x00\x00" + bytes(8) + output.first + b"\x00" * 7 + b"\x01" + output.last
            )
            assert (
                isinstance(read.properties, Basic.Properties) and read.properties.delivery_mode == 2
            )
            assert len(output.queue.encode("utf-8", "surrogateescape")) <= 255


def test_the_report_about_a_forged_sender_goes_to_the_owner_of_the_routing_key() -> None:
    """Reports go to the client of the key, whoever the envelope names."""
    decision = decide(delivery(body(SAMU2, SDIS)), RULES, NOW)
    assert isinstance(decision, Refuse)
    report = report_for(delivery(body(SAMU2, SDIS)), decision, RULES, NOW)
    assert report is not None and report.queue == SAMU.inbox("info")
    assert decoded(report.first, report.last).headers == {"x-hub-publish": 1}


# ---- what the sender is told ---------------------------------------------------------------------


@pytest.mark.parametrize(("home", "reference"), [("there", "a_1"), (None, "a_1:hub-2")])
def test_a_dead_letter_from_another_vhost_is_reported_with_the_id_that_its_sender_used(
    home: str | None, reference: str
) -> None:
    given = dead(body(distributionID="a_1:hub-2"), headers={names.HEADER_VHOST: home})
    between = rules_between(Side("v3"), Side("v3"), [SAMU], [SAMU2])
    given.publish_key = (SAMU2 if home else SAMU).id
    decision = decide(given, between, NOW)
    assert (decision.reference, decision.client_id) == (reference, given.publish_key)


def test_a_parked_dead_letter_that_expires_is_reported_with_what_happened_in_the_inbox() -> None:
    given = at_its_end(**{names.HEADER_DEATH: f"expired {SDIS.inboxes[0]}"})
    assert f"expired in the queue {SDIS.inboxes[0]}" in decide(given, RULES, NOW).report.cause


def test_a_client_cannot_forge_the_reason_for_which_its_message_was_dead_lettered() -> None:
    forged = {names.HEADER_DEATH: "expired x"}
    given = given_from(Role.DEAD_SHARD, body(), KEY, names.DEAD_SHARD, headers=forged)
    assert given.death() == ("unknown", KEY) and isinstance(decide(given, RULES, NOW), Park)


@pytest.mark.parametrize(
    ("given", "is_final", "words"),
    [(delivery(body()), False, "is parked (poison)"), (dead(body()), True, "expired in")],
)
def test_the_report_of_parking_is_final_only_for_a_message_that_an_inbox_dead_lettered(
    given: Delivery, is_final: bool, words: str
) -> None:
    given.decision = park(given, RULES, names.REASON_POISON)
    report = report_due(given)
    assert (report.client, report.is_final) == (SAMU, is_final) and words in report.cause


def test_a_message_that_could_not_be_parked_is_refused_with_a_final_report() -> None:
    refused = not_stored(park(delivery(body()), RULES, names.REASON_NACKED))
    assert (refused.client, refused.reference, refused.is_final) == (SAMU, REFERENCE, True)
    assert names.REASON_NACKED in refused.cause
    assert not_stored(park_refused_report(refused)) is refused


def test_a_message_over_its_quota_is_refused_with_its_id_and_the_name_of_the_inbox() -> None:
    refused = over_quota(decide(delivery(body()), RULES, NOW))
    assert (refused.client, refused.reference, refused.is_over_quota) == (SAMU, REFERENCE, True)
    assert SDIS.inboxes[0] in refused.cause


@pytest.mark.parametrize("reports", [False, True])
@pytest.mark.parametrize("kind", ["Error", "Ack"])
def test_only_an_error_report_is_discarded_for_a_recipient_that_reads_no_reports(
    kind: str, reports: bool
) -> None:
    payload = body(SAMU, SAMU2, distributionKind=kind, content=content_of(kind))
    in_force = rules(clients=(SAMU, replace(SAMU2, reports=reports)))
    decision = decide(delivery(payload, SAMU.id), in_force, NOW)
    assert type(decision) is (Discard if kind == "Error" and not reports else Forward)


def requested(
    reason: Reason, sender: Client = SAMU, recipient: str = SAMU2.id, delivered_at: int = 0
) -> Refuse:
    """Return the report that a worker builds for a request of the watch."""
    request = Overdue(REFERENCE, SAMU.id, recipient, reason, delivered_at=delivered_at)
    given = delivery(
        msgspec.json.encode(request),
        role=Role.OVERDUE,
        exchange=names.OVERDUE,
        headers={names.HEADER_CLIENT: SAMU.id},
    )
    return decide(given, rules(clients=(sender, replace(SAMU2, phone="02 33"))), NOW).report


@pytest.mark.parametrize(
    ("sender", "reason", "is_addressed"),
    [
        (SAMU, Reason.NOT_CONNECTED, True),
        (replace(SAMU, notices=False), Reason.NOT_CONNECTED, False),
        (replace(SAMU, notices=False), Reason.LOST, True),
        # It stays addressed, so that it is logged as undeliverable and alerts the operator.
        (replace(SAMU, notices=False, reports=False), Reason.NOT_CONNECTED, True),
    ],
)
def test_a_sender_with_notices_disabled_gets_no_overdue_notice_but_is_told_of_a_lost_message(
    sender: Client, reason: Reason, is_addressed: bool
) -> None:
    """A notice for a sender that reads no reports at all keeps its addressee."""
    report = requested(reason, sender)
    assert report.client == (sender if is_addressed else None)
    assert report.is_final is (reason is Reason.LOST)


def test_an_overdue_notice_calls_the_recipient_connected_only_if_it_is_a_direct_client() -> None:
    own = requested(Reason.NOT_ACKNOWLEDGING).cause
    assert "is connected" in own and "02 33" in own
    assert "is connected" not in requested(Reason.NOT_ACKNOWLEDGING, recipient=SDIS.id).cause
    assert "is down" in requested(Reason.LINK_DOWN, recipient=SDIS.id).cause


@pytest.mark.parametrize(("reason", "ids"), [(Reason.NOT_CONNECTED, 1), (Reason.LOST, 2)])
def test_a_second_delivery_gives_a_lost_message_report_a_new_id_but_not_an_overdue_notice(
    reason: Reason, ids: int
) -> None:
    assert len({requested(reason, delivered_at=at).identity for at in (1, 2)}) == ids
