"""Tests the destination, properties and body of the publishes for each kind of decision."""

from typing import Any

import hypothesis
import orjson
import pytest
from hypothesis import strategies as st
from msgspec.structs import replace

from router import names
from router.amqp.headers import MAX_HEADER_BYTES, entry
from router.amqp.properties import CONVERSION_MAX_BYTES, RECIPIENT_FRAME_BYTES
from router.conversions.convert import Side
from router.core.directory.clients import Client, Format
from router.core.protocol.error_codes import Code
from router.core.publishing import outputs
from router.core.publishing.outcomes import Outcome, OutputKind
from router.core.publishing.outputs import MAX_HISTORY_CHARACTERS, Output
from router.core.routing.decide import decide
from router.core.routing.decisions import Discard, Facts, Forward, Refuse, Relay
from router.core.routing.delivery import Delivery, Role
from router.core.routing.parking import park, park_refused_report
from tests.unit.router.core.making import (
    DAY_SECONDS,
    FIRE,
    FLAT,
    NOW,
    SAMU,
    SAMU2,
    EasyPack,
    body,
    decoded,
    delivery,
    envelope,
    from_hub,
    pack,
    raw_properties,
    report_for,
    rules,
    rules_between,
    when,
)

"""Properties that may have 255 bytes each."""
RULES = rules(EasyPack())
KEY = SAMU.publish_keys[0]
NOW_MS = int(NOW * 1000)
FORGED = {
    "x-hub-client": "fr.police.hub",
    "x-hub-key": "fr.police.hub.out.message",
    "x-hub-attempt": 2,
    "x-hub-first-seen": 1,
    "x-hub-origin": "replay",
    "x-hub-possible-duplicate": True,
    "x-hub-history": "forged",
    "x-hub-reason": "forged forged",
    "x-hub-publish": 77,
    "x-death": [{"reason": "rejected", "queue": "q", "count": 9}],
    "x-first-death-reason": "rejected",
    "x-last-death-queue": "q",
    "x-delivery-count": 9,
    "own": "kept",
}
CLIENTS_OWN = {"message_id": "m", "correlation_id": "c"}


def headers(output: Output) -> dict[str, Any]:
    return dict(decoded(output.first, output.last).headers)


def forwarded(given: Delivery) -> Output:
    decision = decide(given, RULES, NOW)
    assert isinstance(decision, Forward)
    return outputs.forward(given, decision, RULES, NOW)


# ---- forward -------------------------------------------------------------------------------------


def test_a_forwarded_message_keeps_its_body_and_ids_but_loses_its_other_client_properties() -> None:
    payload = orjson.dumps(envelope(SAMU, SAMU2), option=orjson.OPT_INDENT_2)
    output = forwarded(
        delivery(payload, headers=FORGED, user_id="u", expiration="5", reply_to="r", **CLIENTS_OWN)
    )
    assert (output.kind, output.exchange, output.queue) == (
        OutputKind.FORWARD,
        names.INBOX_EXCHANGE,
        SAMU2.inboxes[0],
    )
    assert output.body is payload
    read = decoded(output.first, output.last)
    assert {name: getattr(read, name) for name in CLIENTS_OWN} == CLIENTS_OWN
    assert (read.delivery_mode, read.user_id, read.reply_to, read.expiration) == (
        2,
        None,
        None,
        "3600000",
    )
    assert read.headers == {"x-hub-client": SAMU.id, "x-hub-first-seen": NOW_MS, "x-hub-publish": 1}


def test_a_forwarded_message_keeps_only_the_text_headers_on_the_allow_list() -> None:
    sent = {
        "traceparent": "p",
        "tracestate": 7,
        "x-request-id": "é",
        "__TypeId__": "fr.Case",
        "elapsed": 40_000,
    }
    given = delivery(
        body(SAMU, SAMU2), headers=sent, content_type="application/JSON; charset=utf-8"
    )
    listing = rules(EasyPack(), forwarded_headers=(*names.TRACE_HEADERS, "x-request-id", "elapsed"))
    for in_use, wanted in (
        (RULES, {"traceparent": "p"}),
        (listing, {"traceparent": "p", "x-request-id": "é"}),
    ):
        output = outputs.forward(given, decide(given, in_use, NOW), in_use, NOW)
        assert {
            name: value for name, value in headers(output).items() if not name.startswith("x-hub-")
        } == wanted
        assert decoded(output.first, output.last).content_type == "application/json"


def test_a_redelivered_or_retried_message_is_forwarded_with_the_possible_duplicate_header() -> None:
    for given in (
        delivery(body(), redelivered=True),
        from_hub(body()),
        from_hub(body(), headers={"x-hub-attempt": 1}),
    ):
        assert headers(forwarded(given))["x-hub-possible-duplicate"] is True


def test_the_first_seen_header_is_kept_from_a_retry_and_otherwise_set_to_now() -> None:
    seen = NOW_MS - 70_000
    assert (
        headers(forwarded(from_hub(body(), headers={"x-hub-first-seen": seen})))["x-hub-first-seen"]
        == seen
    )
    assert headers(forwarded(from_hub(body())))["x-hub-first-seen"] == NOW_MS


# ---- refusal -------------------------------------------------------------------------------------


def test_a_refusal_is_reported_to_the_error_inbox_of_the_client_that_owns_the_routing_key() -> None:
    decision = Refuse(Code.SENDER_INCONSISTENCY, "c / c", "the-id", FLAT, FLAT.id, Facts())
    output = report_for(
        delivery(b"x", FLAT.id, headers=FORGED, message_id="m"), decision, RULES, NOW
    )
    assert output is not None
    assert (output.kind, output.exchange, output.queue) == (
        OutputKind.REPORT,
        names.INBOX_EXCHANGE,
        "fr.health.flat.info",
    )
    read = decoded(output.first, output.last)
    assert (read.content_type, read.delivery_mode, read.message_id) == ("application/json", 2, None)
    assert read.headers == {"x-hub-publish": 1}
    assert pack().validate_message(output.body).faults == ()
    assert (
        orjson.loads(output.body)["descriptor"]["explicitAddress"]["explicitAddressValue"]
        == FLAT.id
    )


def test_a_refusal_with_nobody_to_report_to_publishes_nothing() -> None:
    decision = Refuse(Code.SENDER_INCONSISTENCY, "c / c", "the-id", None, "k", Facts())
    assert report_for(delivery(b"x"), decision, RULES, NOW) is None


def test_the_report_about_a_redelivered_message_has_the_possible_duplicate_header() -> None:
    decision = Refuse(Code.SENDER_INCONSISTENCY, "c / c", "the-id", SAMU, KEY, Facts())
    given = delivery(b"x", redelivered=True)
    output = report_for(given, decision, RULES, NOW)
    assert output is not None
    assert headers(output)["x-hub-possible-duplicate"] is True


def test_repeated_reports_about_one_message_have_distinct_ids() -> None:
    decision = Refuse(Code.SENDER_INCONSISTENCY, "c / c", "the-id", SAMU, KEY, Facts())
    reports = [report_for(delivery(b"x"), decision, RULES, NOW + at / 1000) for at in range(100)]
    assert (
        len(
            {
                orjson.loads(report.body)["distributionID"]
                for report in reports
                if report is not None
            }
        )
        == 100
    )


def test_a_report_sent_to_another_vhost_references_the_original_message_id() -> None:
    """A converted message has an id that the hub made, which the sender would not recognise."""
    between = rules_between(Side("v3"), Side("v3"), (), (SAMU,))
    given, refused = (
        delivery(body()),
        Refuse(Code.DEAD_LETTER_QUEUED, "rejected", "a_1:hub-2", SAMU, SAMU.id, Facts()),
    )
    given.home = "there"
    made = report_for(given, refused, between, NOW)
    assert made is not None and made.vhost == "there"
    (element,) = orjson.loads(made.body)["content"]
    error = element["jsonContent"]["embeddedJsonContent"]["message"]["error"]
    assert error["referencedDistributionID"] == "a_1"


# ---- parking -------------------------------------------------------------------------------------


def parked(given: Delivery, reason: str = "poison") -> tuple[Output, ...]:
    """Return the parked copy, and the error report that follows once the copy is confirmed."""
    copy = outputs.build_parked_copy(given, park(given, RULES, reason), RULES, NOW)
    notice = report_for(given, park(given, RULES, reason), RULES, NOW)
    return (copy,) if notice is None else (copy, notice)


def test_parking_publishes_the_unchanged_message_and_a_report_to_its_sender() -> None:
    payload = body()
    copy, report = parked(
        delivery(payload, headers=FORGED, user_id="u", expiration="5", **CLIENTS_OWN),
        "retry_queue_full",
    )
    assert (copy.kind, copy.exchange, copy.queue, copy.body) == (
        OutputKind.PARK,
        names.PARKED,
        names.PARKED,
        payload,
    )
    read = decoded(copy.first, copy.last)
    assert {name: getattr(read, name) for name in CLIENTS_OWN} == CLIENTS_OWN
    assert (read.delivery_mode, read.user_id, read.expiration) == (2, None, "3600000")
    assert read.headers == {
        "own": "kept",
        "x-hub-client": SAMU.id,
        "x-hub-published": "message",
        "x-hub-first-seen": NOW_MS,
        "x-hub-origin": "client",
        "x-hub-history": f"{NOW_MS} retry_queue_full;",
        "x-hub-reason": "retry_queue_full",
        "x-hub-reference": "fr.health.hub.samu050_1",
        "x-hub-parked-at": NOW_MS,
        "x-hub-publish": 1,
    }
    assert (report.kind, report.queue) == (OutputKind.NOTICE, SAMU.inbox("info"))
    error = orjson.loads(report.body)["content"][0]["jsonContent"]["embeddedJsonContent"][
        "message"
    ]["error"]
    assert error["errorCode"]["statusCode"] == 500
    assert error["referencedDistributionID"] == "fr.health.hub.samu050_1"
    for words in ("retry_queue_full", "parked", "may still be delivered"):
        assert words in error["errorCause"]


def test_a_parked_message_without_an_identifiable_sender_gets_no_report() -> None:
    (copy,) = parked(delivery(b"x", "w" * 255))
    assert headers(copy)["x-hub-reference"] == names.NO_REFERENCE
    assert headers(copy)["x-hub-client"] == "w" * 255


def test_the_report_of_parking_for_an_unknown_client_goes_to_the_inbox_its_routing_key_names() -> (
    None
):
    for key, inbox in (("who.knows", "who.knows.info"), ("who.knows.out.ack", "who.knows.in.info")):
        copy, report = parked(delivery(b"x", key))
        assert headers(copy)["x-hub-client"] == "who.knows" and report.queue == inbox


@pytest.mark.parametrize(
    "expires_in, expected_ms",
    (
        (10, 10_000),
        (0.4, 1),  # written with whole seconds: now
        (-5, 1),
        (DAY_SECONDS - 1, (DAY_SECONDS - 1) * 1000),
        (DAY_SECONDS + 1, names.KEPT_MAX_MS),
        (3 * DAY_SECONDS, names.KEPT_MAX_MS),
        (60 * DAY_SECONDS, names.KEPT_MAX_MS),
        (
            7000 * 365 * DAY_SECONDS,
            names.KEPT_MAX_MS,
        ),  # more than a century: the broker may refuse such an expiration
    ),
)
def test_a_parked_message_is_kept_until_it_expires_and_at_most_a_day(
    expires_in: float, expected_ms: int
) -> None:
    copy, _ = parked(delivery(body(dateTimeExpires=when(expires_in))), "retry_queue_full")
    assert decoded(copy.first, copy.last).expiration == str(expected_ms)
    assert names.KEPT_MAX_MS == DAY_SECONDS * 1000


@pytest.mark.parametrize("reason", ("retry_queue_full", names.REASON_POISON))
def test_the_ttl_of_a_parked_message_counts_from_when_the_hub_first_saw_it(reason: str) -> None:
    """Otherwise the TTL would start again each time that a replayed message is parked."""
    for hours, expected_ms in ((1, 23 * 3_600_000), (30, 1)):
        seen = {"x-hub-first-seen": int(NOW - hours * 3600) * 1000}
        copy, _ = parked(
            from_hub(body(dateTimeExpires=when(2 * DAY_SECONDS)), headers=seen), reason
        )
        assert decoded(copy.first, copy.last).expiration == str(expected_ms)


@pytest.mark.parametrize("payload", (b"", b"x", b"[" * 50_000, b'{"distributionID":"x"}'))
def test_an_unparsable_message_is_parked_without_a_per_message_ttl(payload: bytes) -> None:
    copy, _ = parked(delivery(payload), "internal_error")
    assert decoded(copy.first, copy.last).expiration is None


@pytest.mark.parametrize("reason", (names.REASON_POISON, names.REASON_BUG))
def test_a_message_parked_as_poison_or_after_an_internal_error_gets_no_ttl_from_its_body(
    reason: str,
) -> None:
    copy, _ = parked(delivery(body()), reason)
    assert decoded(copy.first, copy.last).expiration is None


def test_a_message_whose_properties_cannot_be_read_is_parked_without_them() -> None:
    copy, report = parked(delivery(body(), raw=b"\xff\xff"))
    read = decoded(copy.first, copy.last)
    assert (read.content_type, read.delivery_mode) == ("application/octet-stream", 2)
    assert read.headers["x-hub-client"] == SAMU.id
    assert report.queue == SAMU.inbox("info")


# ---- retries -------------------------------------------------------------------------------------


def test_each_retry_republishes_the_message_with_the_next_delay_until_attempts_run_out() -> None:
    payload = body()
    given: Delivery | None = delivery(
        payload, headers=FORGED, user_id="u", expiration="5", **CLIENTS_OWN
    )
    for attempt, delay in enumerate(names.RETRY_QUEUES):
        assert given is not None
        output = outputs.retry(given, "publish_nacked", NOW + attempt)
        assert output is not None
        assert (output.kind, output.exchange, output.queue) == (
            OutputKind.RETRY,
            delay.name,
            names.UNKNOWN_QUEUE,
        )
        assert output.body is payload
        read = decoded(output.first, output.last)
        assert {name: getattr(read, name) for name in CLIENTS_OWN} == CLIENTS_OWN
        assert (read.delivery_mode, read.user_id, read.expiration) == (2, None, None)
        steps = "".join(f"{NOW_MS + 1000 * at} publish_nacked;" for at in range(attempt + 1))
        assert read.headers == {
            "own": "kept",
            "x-hub-client": SAMU.id,
            "x-hub-published": "message",
            "x-hub-first-seen": NOW_MS,
            "x-hub-origin": "client",
            "x-hub-history": steps,
            "x-hub-attempt": attempt + 1,
            "x-hub-publish": 1,
        }
        given = from_hub(payload, KEY, headers=read.headers, **CLIENTS_OWN)
    assert outputs.retry(given, "publish_nacked", NOW) is None
    copy, _ = parked(given, "publish_nacked")
    assert headers(copy)["x-hub-history"].count("publish_nacked") == 4
    assert headers(copy)["x-hub-first-seen"] == NOW_MS


def test_a_retry_remembers_the_cc_header_and_delivery_mode_of_the_original_publish() -> None:
    """The hub's copies are persistent and have no CC, so a header must keep both facts."""
    given = delivery(body(), headers={"CC": ["fr.x"], "x-hub-published": "forged"}, delivery_mode=1)
    for attempt in range(2):
        retried = outputs.retry(given, "unknown_key", NOW)
        assert retried is not None
        read = decoded(retried.first, retried.last)
        assert "CC" not in read.headers and read.delivery_mode == 2
        assert read.headers["x-hub-published"] == "message copies transient"
        given = from_hub(body(), KEY, headers=read.headers)
        refused = decide(given, RULES, NOW)
        assert isinstance(refused, Refuse) and refused.code is Code.SENDER_INCONSISTENCY, attempt
    retried = outputs.retry(delivery(body(), delivery_mode=1), "unknown_key", NOW)
    assert retried is not None and headers(retried)["x-hub-published"] == "message transient"
    refused = decide(from_hub(body(), KEY, headers=headers(retried)), RULES, NOW)
    assert isinstance(refused, Refuse) and refused.code is Code.DELIVERY_MODE_INCONSISTENCY
    forged = delivery(body(), headers={"x-hub-published": "copies transient"})
    assert isinstance(decide(forged, RULES, NOW), Forward)


def test_a_replayed_message_keeps_its_origin_header_when_retried_or_parked_again() -> None:
    replay = {"x-hub-origin": "replay", "x-hub-history": "1 parked;", "x-hub-first-seen": 5}
    output = outputs.retry(from_hub(body(), headers=replay), "publish_nacked", NOW)
    assert output is not None
    for found in (headers(output), headers(parked(from_hub(body(), headers=replay))[0])):
        assert (found["x-hub-origin"], found["x-hub-first-seen"]) == ("replay", 5)
        assert found["x-hub-history"].startswith("1 parked;")


def test_a_message_parked_by_the_delivery_limit_keeps_only_history_written_by_the_hub() -> None:
    kept = {
        "x-hub-client": SAMU.id,
        "x-hub-history": "1 publish_nacked;",
        "x-hub-origin": "replay",
        "x-hub-first-seen": 5,
    }
    place: dict[str, Any] = {
        "role": Role.DEAD_SHARD,
        "queue": names.DEAD_SHARD,
        "exchange": names.DEAD_SHARD,
    }
    copy, _ = parked(delivery(body(), "dispatch.02", headers=kept, **place))
    found = headers(copy)
    assert found["x-hub-history"] == f"1 publish_nacked;{NOW_MS} poison;"
    assert (found["x-hub-origin"], found["x-hub-first-seen"], found["x-hub-client"]) == (
        "replay",
        5,
        SAMU.id,
    )
    copy, _ = parked(delivery(body(), KEY, headers=FORGED, **place))
    found = headers(copy)
    assert found["x-hub-history"] == f"{NOW_MS} poison;"
    assert (found["x-hub-origin"], found["x-hub-first-seen"], found["x-hub-client"]) == (
        "client",
        NOW_MS,
        SAMU.id,
    )


def test_a_retried_dead_letter_keeps_its_dead_letter_reason_and_queue() -> None:
    """A retry loses `x-death`, so the hub's own header must carry the reason and the queue."""
    deaths = [{"reason": "rejected", "queue": "fr.x.in.message", "count": 1}]
    given = delivery(
        body(),
        "fr.x.in.message",
        role=Role.DEAD_INBOX,
        queue=names.DEAD_INBOX,
        exchange=names.DEAD_INBOX,
        headers={"x-hub-client": SAMU.id, "x-death": deaths},
    )
    first = outputs.retry(given, "publish_nacked", NOW)
    assert first is not None and (first.exchange, first.queue) == ("hub.retry.1s", names.DEAD_INBOX)
    assert headers(first)["x-hub-death"] == "rejected fr.x.in.message"
    again = delivery(
        body(),
        names.DEAD_INBOX,
        role=Role.DEAD_INBOX,
        queue=names.DEAD_INBOX,
        exchange=names.SHARD_EXCHANGE,
        headers=headers(first),
    )
    second = outputs.retry(again, "publish_nacked", NOW)
    assert second is not None and second.exchange == "hub.retry.10s"
    assert headers(second)["x-hub-death"] == "rejected fr.x.in.message"
    decision = decide(again, RULES, NOW)
    assert isinstance(decision, Refuse) and decision.client is SAMU
    assert "rejected" in decision.cause and "fr.x.in.message" in decision.cause


def test_a_retry_strips_a_reason_header_forged_by_the_client() -> None:
    output = outputs.retry(delivery(body(), headers=FORGED), "publish_nacked", NOW)
    assert output is not None and "x-hub-reason" not in headers(output)


def test_a_message_with_unreadable_properties_is_not_retried() -> None:
    assert outputs.retry(delivery(body(), raw=b"\xff\xff"), "publish_nacked", NOW) is None


def test_the_history_header_is_limited_in_length_and_keeps_the_newest_entries() -> None:
    long = {"x-hub-history": "1 something_long;" * 100}
    output = outputs.retry(from_hub(body(), headers=long), "newest", NOW)
    assert output is not None
    history = headers(output)["x-hub-history"]
    assert len(history) == MAX_HISTORY_CHARACTERS and history.endswith(f"{NOW_MS} newest;")


def test_parked_and_retried_copies_with_maximal_client_headers_fit_in_one_frame() -> None:
    """All headers must fit into one frame: 128 KiB by default, and at least 8 KiB for the hub's."""
    long = {name: "x" * 250 for name in ("message_id", "app_id", "reply_to", "correlation_id")}
    raw = raw_properties(headers={f"own{number:02d}": "o" * 501 for number in range(32)}, **long)
    key = b"\xff".decode("utf-8", "surrogateescape") * 255
    given = delivery(orjson.dumps({"distributionID": "\U0001f691" * 300}), key, raw=raw)
    assert (
        given.properties is not None
        and len(given.properties.all_client_headers()) == MAX_HEADER_BYTES
    )
    for output in (*parked(given, "retry_queue_full"), outputs.retry(given, "publish_nacked", NOW)):
        assert output is not None
        assert len(output.first) + 8 + len(output.last) < 16 * 1024 + 8 * 1024


def test_boolean_integer_and_text_headers_are_encoded_as_amqp_table_entries() -> None:
    assert entry("a", True) == b"\x01at\x01"
    assert entry("a", 1) == b"\x01al" + bytes(7) + b"\x01"
    assert entry("a", "é") == b"\x01aS\x00\x00\x00\x02\xc3\xa9"


@hypothesis.given(st.lists(st.integers(0, 600), max_size=12))
def test_headers_of_forwarded_and_converted_messages_fit_in_the_smallest_frame_max(
    lengths: list[int],
) -> None:
    """The test uses the longest names and ids, plus the headers that a redelivery adds."""
    longest = Client("fr.health." + "x" * 233)
    table = {f"header-{number}": "y" * length for number, length in enumerate(lengths)}
    in_use = rules(EasyPack(), vhost="v" * 255, forwarded_headers=tuple(table))
    given = delivery(
        body(), headers=table, message_id="m" * 255, correlation_id="c" * 255, redelivered=True
    )
    forward = Forward(
        queue="q",
        expiration_ms=10**12,
        body=b"{}",
        content_type="application/json",
        converted_to=Format.JSON,
        warnings=(),
        client=longest,
        client_id=longest.id,
        facts=Facts(),
    )
    relay = Relay(
        vhost="w",
        queue="q",
        expiration_ms=10**12,
        bodies=(b"{}",),
        format=Format.JSON,
        conversion="v3 > v1",
        lost=("é" * 99,) * 99,
        client=longest,
        client_id=longest.id,
        facts=Facts(),
    )
    for output in (
        outputs.forward(given, forward, in_use, NOW),
        *outputs.relay(given, relay, in_use, NOW),
    ):
        frame_bytes = 8 + 12 + len(output.properties(1))
        assert frame_bytes + 2 * len(entry("x-delivery-count", 1)) <= RECIPIENT_FRAME_BYTES
        assert (
            headers(output).items()
            >= {name: table[name] for name in list(table)[:2] if len(table[name]) <= 512}.items()
        )


# ---- relaying ------------------------------------------------------------------------------------


def relayed(given: Delivery, *bodies: bytes, **changes: Any) -> list[Output]:
    way = Relay(
        vhost="there",
        queue="inbox",
        expiration_ms=5,
        bodies=bodies,
        format=Format.XML,
        conversion="v3 to v2",
        lost=(),
        client=SAMU,
        client_id=SAMU.id,
        facts=Facts(),
    )
    return outputs.relay(given, replace(way, **changes), RULES, NOW)


def test_a_relayed_message_goes_to_the_other_vhost_and_names_its_origin_and_conversion() -> None:
    (output,) = relayed(delivery(b"x"), b"converted", lost=("a", "b"), filled=("c",))
    assert (output.vhost, output.queue, output.body) == ("there", "inbox", b"converted")
    read = decoded(output.first, output.last)
    assert (read.content_type, read.expiration, output.unit) == ("application/xml", "5", None)
    assert read.headers[names.HEADER_VHOST] == "test"
    assert read.headers[names.HEADER_CONVERSION] == "v3 to v2; lost: a, b; filled: c"


@pytest.mark.parametrize("drops", [False, True])
def test_a_relayed_message_keeps_its_amqp_id_and_trace_header_unless_properties_must_be_dropped(
    drops: bool,
) -> None:
    given = delivery(b"x", headers={"traceparent": "p"}, **CLIENTS_OWN)
    (output,) = relayed(given, b"converted", drops_properties=drops)
    read = decoded(output.first, output.last)
    kept = (read.message_id, read.headers.get("traceparent"))
    assert kept == ((None, None) if drops else ("m", "p"))


@pytest.mark.parametrize("failing", [None, 0, 1])
@pytest.mark.parametrize("order", [(0, 1), (1, 0)], ids=str)
def test_a_message_converted_into_two_outputs_is_confirmed_only_once_both_are_confirmed(
    failing: int | None, order: tuple[int, int]
) -> None:
    made = tuple(relayed(delivery(b"x"), b"first", b"second"))
    early, late = (
        outputs.collect(made[at], Outcome.NACKED if at == failing else Outcome.CONFIRMED)
        for at in order
    )
    assert early is None
    if failing is None:
        assert late == (made[order[1]], Outcome.CONFIRMED)
    else:
        assert late == (made[failing], Outcome.NACKED)


# ---- what a later attempt needs to know ----------------------------------------------------------


@pytest.mark.parametrize(
    ("role", "sequence", "queue"),
    [
        (Role.DISPATCH, "", names.UNKNOWN_QUEUE),
        (Role.DISPATCH, "a case", "own"),
        (Role.DEAD_SHARD, "", "own"),
    ],
)
def test_a_retried_message_returns_to_its_own_dispatch_queue_only_if_it_must_keep_its_order(
    role: Role, sequence: str, queue: str
) -> None:
    given = delivery(body(), role=role, queue="own")
    given.sequence = sequence
    assert outputs.retry(given, "publish_nacked", NOW).queue == queue


def test_a_message_whose_error_report_fails_is_retried_without_end() -> None:
    for attempt in (len(names.RETRY_QUEUES), 99):
        given = from_hub(body(), headers={names.HEADER_ATTEMPT: attempt})
        again = outputs.retry(given, names.REASON_REPORT_FAILED, NOW)
        assert again.exchange == names.RETRY_QUEUES[-1].name


def test_a_poison_message_is_not_retried_because_it_would_return_without_its_count() -> None:
    given = delivery(body(), redelivered=True, headers={"x-delivery-count": 8})
    assert outputs.retry(given, "publish_nacked", NOW) is None


def test_a_retried_copy_names_the_vhost_and_the_id_of_the_client_that_published_it() -> None:
    given = from_hub(body(), "fr.health.key.out.message", headers={names.HEADER_VHOST: "there"})
    given.decision = Discard("any", SAMU.id, Facts())
    found = headers(outputs.retry(given, "publish_nacked", NOW))
    assert (found[names.HEADER_VHOST], found[names.HEADER_CLIENT]) == ("there", SAMU.id)
    assert found[names.HEADER_ORIGIN] == names.ORIGIN_CLIENT


def test_a_refused_error_report_stays_parked_for_the_operator_even_if_it_has_expired() -> None:
    refused = Refuse(Code.EXPIRED_MESSAGE_BEFORE_ROUTING, "c / c", "id", None, SAMU.id, Facts())
    given = delivery(body(dateTimeExpires=when(-5)))
    copy = outputs.build_parked_copy(given, park_refused_report(refused), RULES, NOW)
    assert decoded(copy.first, copy.last).expiration is None


@pytest.mark.parametrize("is_partner", [False, True])
@pytest.mark.parametrize("has_header", [False, True])
def test_only_a_partner_hub_can_mark_its_error_report_as_not_final(
    is_partner: bool, has_header: bool
) -> None:
    given = delivery(b"x", headers={names.HEADER_NOT_FINAL: has_header})
    (output,) = relayed(given, b"x", client=replace(SAMU, speaks_for=("fr.fire",) * is_partner))
    assert (names.HEADER_NOT_FINAL in headers(output)) is (is_partner and has_header)


@pytest.mark.parametrize(
    ("role", "reason", "kind"),
    [
        (Role.OVERDUE, "not_connected", OutputKind.NOTICE),
        (Role.OVERDUE, "lost", OutputKind.REPORT),
        (Role.DEAD_PARKED, names.REASON_PARKED_EXPIRED, OutputKind.REPORT),
    ],
)
def test_a_report_is_published_as_a_notice_only_if_its_message_is_still_stored(
    role: Role, reason: str, kind: OutputKind
) -> None:
    is_final = kind is OutputKind.REPORT
    said = Refuse(
        code=Code.DEAD_LETTER_QUEUED,
        cause="c / c",
        reference="id",
        client=SAMU,
        client_id=SAMU.id,
        facts=Facts(),
        rule="",
        is_final=is_final,
    )
    given = delivery(b"x", role=role)
    output = report_for(given, Discard(reason, SAMU.id, Facts(), said), RULES, NOW)
    assert (output.kind, output.vhost, output.goes_to_info) == (kind, "", True)
    assert (names.HEADER_NOT_FINAL in headers(output)) is not is_final


@pytest.mark.parametrize(("sender", "addressee"), [("fr.fire.x", "fr.fire.x"), (SAMU.id, FIRE.id)])
def test_a_report_to_a_partner_hub_is_addressed_to_the_sender_only_if_it_is_behind_that_hub(
    sender: str, addressee: str
) -> None:
    partner = replace(FIRE, speaks_for=("fr.fire",))
    refused = Refuse(Code.INVALID_MESSAGE, "c / c", "id", partner, partner.id, Facts())
    made = report_for(delivery(body(sender)), refused, rules(clients=(SAMU, partner)), NOW)
    address = orjson.loads(made.body)["descriptor"]["explicitAddress"]["explicitAddressValue"]
    assert (made.queue, address) == (partner.inbox(names.INFO), addressee)


def test_a_long_list_of_lost_fields_is_cut_so_that_the_filled_fields_are_still_named() -> None:
    (output,) = relayed(delivery(b"x"), b"x", lost=("field",) * 1000, filled=("c",))
    text = headers(output)[names.HEADER_CONVERSION]
    assert len(text) == CONVERSION_MAX_BYTES and text.endswith("; filled: c")
