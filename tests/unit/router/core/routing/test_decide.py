"""Tests `decide` on clients' messages: routing, sending on behalf of others, and header trust."""

from typing import Any

import orjson
import pytest
from msgspec.structs import replace

from router import names
from router.conversions.convert import Side
from router.conversions.crossing import NO_CAUSE
from router.core.directory.clients import Client, Format, Naming
from router.core.directory.sharing import Sharing, SharingPolicy, SharingRule
from router.core.directory.vhost_view import Directory
from router.core.protocol.error_codes import Code, cause
from router.core.routing.decide import decide
from router.core.routing.decisions import Decision, Forward, Park, Refuse, Rules, Wait
from router.core.routing.parking import park
from router.core.routing.refusals import unroutable
from tests.support.decisions import KEY, REFERENCE, RULES, decided, forwarded, refused
from tests.unit.router.core.making import (
    CLIENTS,
    DAY_SECONDS,
    FIRE,
    FLAT,
    NOW,
    SAMU,
    SAMU2,
    SDIS,
    XML,
    EasyPack,
    body,
    content_of,
    delivery,
    error,
    from_hub,
    pack,
    reference,
    rules,
    rules_between,
    when,
)
from tests.unit.validators.forms import with_short_namespace
from validators import Fault, Verdict

# ---- what passes ---------------------------------------------------------------------------------


def test_a_valid_message_is_forwarded() -> None:
    decision = forwarded(body())
    assert decision.queue == "fr.fire.nexsis.sdis-50.in.message"
    assert (decision.client, decision.client_id, decision.converted_to) == (SAMU, SAMU.id, None)
    facts = decision.facts
    assert (facts.distribution_id, facts.sender, facts.recipient) == (REFERENCE, SAMU.id, SDIS.id)
    assert (facts.kind, facts.use_case) == ("Report", "RC-REF")


@pytest.mark.parametrize("blocked", (SAMU, SDIS), ids=("sender", "recipient"))
def test_queued_messages_from_and_to_a_blocked_client_are_still_forwarded(blocked: Client) -> None:
    clients = tuple(replace(each, blocked=True) if each is blocked else each for each in CLIENTS)
    assert isinstance(decide(delivery(body(), KEY), rules(clients=clients), NOW), Forward)


@pytest.mark.parametrize(
    "recipient, inbox",
    ((SAMU2, "fr.health.samu76.in"), (FLAT, "fr.health.flat"), (FIRE, "fr.fire.hub")),
)
@pytest.mark.parametrize(
    "kind, inbox_kind",
    (
        ("Report", "message"),
        ("Update", "message"),
        ("Cancel", "message"),
        ("Ack", "ack"),
        ("Error", "info"),
    ),
)
def test_each_message_kind_is_routed_to_the_matching_inbox(
    recipient: Client, inbox: str, kind: str, inbox_kind: str
) -> None:
    payload = body(SAMU, recipient, distributionKind=kind, content=content_of(kind))
    assert forwarded(payload, f"{SAMU.id}.out.{inbox_kind}").queue == f"{inbox}.{inbox_kind}"


def test_a_client_configured_with_a_single_routing_key_sends_every_message_kind_with_it() -> None:
    for kind, inbox_kind in names.KIND_OF_DISTRIBUTION.items():
        payload = body(FLAT, SDIS, distributionKind=kind, content=content_of(kind))
        assert forwarded(payload, FLAT.id).queue == f"{SDIS.id}.in.{inbox_kind}"


@pytest.mark.parametrize(
    "seconds, most_ms", ((2, 2_000), (1, 1_000), (3600, 3_600_000), (DAY_SECONDS - 1, 86_399_000))
)
def test_an_expiry_date_within_a_day_becomes_the_amqp_expiration(
    seconds: float, most_ms: int
) -> None:
    expiration_ms = forwarded(body(dateTimeExpires=when(seconds))).expiration_ms
    assert expiration_ms is not None and most_ms - 2 <= expiration_ms <= most_ms


def test_an_expiry_under_a_millisecond_away_is_rounded_up_to_one_millisecond() -> None:
    payload = body(dateTimeExpires="2025-06-15T15:06:40.0004Z")
    assert forwarded(payload).expiration_ms == 1


@pytest.mark.parametrize(
    "seconds", (DAY_SECONDS, DAY_SECONDS + 1, 3 * DAY_SECONDS, 400 * DAY_SECONDS)
)
def test_an_expiry_date_beyond_the_inbox_ttl_sets_no_amqp_expiration(seconds: float) -> None:
    assert forwarded(body(dateTimeExpires=when(seconds))).expiration_ms is None


def test_the_amqp_expiration_is_set_only_below_the_configured_inbox_ttl() -> None:
    short = rules(inbox_ttl_ms=10_000)
    late = decide(delivery(body(dateTimeExpires=when(11))), short, NOW)
    early = decide(delivery(body(dateTimeExpires=when(9))), short, NOW)
    assert isinstance(late, Forward) and late.expiration_ms is None
    assert isinstance(early, Forward) and early.expiration_ms == 9_000


def test_the_expiry_check_respects_the_time_zone_offset() -> None:
    """The test's current time is 17:06:40+02:00."""
    assert refused(body(dateTimeExpires="2025-06-15T17:06:40+02:00")).code == 400
    assert forwarded(body(dateTimeExpires="2025-06-15T17:06:41+02:00")).expiration_ms == 1_000


@pytest.mark.parametrize(
    "content_type", ("application/json", "application/json; charset=utf-8", "Application/JSON")
)
def test_the_json_content_type_is_accepted_with_parameters_and_in_any_letter_case(
    content_type: str,
) -> None:
    assert forwarded(body(), content_type=content_type)


def test_a_transient_message_from_a_client_of_another_force_is_forwarded() -> None:
    for mode in (None, 1, 2):
        assert forwarded(body(SDIS, SAMU), SDIS.publish_keys[0], delivery_mode=mode)


def test_a_client_of_another_force_may_use_any_message_id() -> None:
    assert forwarded(body(SDIS, SAMU, distributionID="anything"), SDIS.publish_keys[0])


@pytest.mark.parametrize("identifier", ["", " ", "\t\n"])
def test_a_client_of_another_force_must_give_some_message_id(identifier):
    decision = refused(body(SDIS, SAMU, distributionID=identifier), SDIS.publish_keys[0])
    assert (decision.code, decision.cause) == (300, cause("id_empty"))


def test_a_client_that_is_not_a_partner_hub_cannot_send_as_another_sender() -> None:
    for sender in (
        "fr.fire.nexsis.sdis-51",
        "fr.fire.x",
        FIRE.id,
        f"{SDIS.id}.x",
        "fr.police.x",
        "fr.fire",
        "fr",
        "",
    ):
        decision = refused(body(sender, SAMU), SDIS.publish_keys[0])
        assert (decision.code, decision.client) == (Code.SENDER_INCONSISTENCY, SDIS)


def test_a_client_without_id_prefixes_cannot_send_as_a_health_sender_whatever_its_own_id() -> None:
    for client_id in ("fr", "fr.health", "fr.fire.hub"):
        partner = Client(client_id, naming=Naming.FLAT, format=Format.JSON)
        payload = body("fr.health.samu76", SAMU)
        decision = decide(delivery(payload, client_id), rules(clients=(partner, SAMU)), NOW)
        assert isinstance(decision, Refuse) and decision.code == Code.SENDER_INCONSISTENCY


@pytest.mark.parametrize(
    ("client_id", "speaks_for", "sender", "may"),
    [
        ("fr.fire.nexsis.sdis-50", (), "fr.fire.sdis-14", False),
        ("fr.fire.nexsis.sdis-50", (), "fr.fired.x", False),
        ("fr.fire", (), "fr.fire.sdis-14", False),
        ("partage-affaire", (), "sga-nexsis", False),
        ("partage-affaire", ("fr.fire", "sga-nexsis"), "sga-nexsis", True),
        ("partage-affaire", ("fr.fire", "sga-nexsis"), "sga-nexsis-2", False),
        ("partage-affaire", ("fr.fire", "sga-nexsis"), "fr.fire.nexsis.sdis-50", True),
        ("partage-affaire", ("fr.fire", "sga-nexsis"), "fr.police.pn75", False),
        ("fr.fire.nexsis", ("sga-nexsis",), "fr.fire.sdis-14", False),
        ("partage-affaire", ("fr",), "fr.health.hub.samu050", False),
    ],
)
def test_a_partner_hub_may_use_only_sender_ids_under_its_configured_prefixes(
    client_id: str, speaks_for: tuple[str, ...], sender: str, may: bool
) -> None:
    client = Client(client_id, speaks_for=speaks_for)
    assert Directory((client,), "test").routes.speaks_for(client, sender) == may


def test_a_partner_hub_cannot_send_as_another_registered_client_even_within_its_prefixes() -> None:
    hub = Client("partage-affaire", speaks_for=("fr.fire", "sga-nexsis"), format=Format.JSON)
    known = rules(EasyPack(), (SAMU, SDIS, hub))
    for sender, is_taken in (("sga-nexsis", False), ("fr.fire.other", False), (SDIS.id, True)):
        found = decide(delivery(body(sender, SAMU), hub.publish_keys[0]), known, NOW)
        assert isinstance(found, Refuse if is_taken else Forward), found
        assert not is_taken or (found.code, SDIS.id in found.cause) == (200, True)


# ---- clients that the directory does not know, or not any more -----------------------------------


@pytest.mark.parametrize(
    "key, client_id",
    (
        ("fr.health.new.out.message", "fr.health.new"),
        ("fr.health.new", "fr.health.new"),
        (f"{SAMU.id}.out.messages", f"{SAMU.id}.out.messages"),
        (f"{SAMU.id}.in.message", f"{SAMU.id}.in.message"),
        ("", ""),
        ("fr.health." + "x" * 245, "fr.health." + "x" * 245),
    ),
    ids=("in-out", "flat", "no kind", "an inbox", "empty", "too long for an inbox"),
)
def test_a_message_waits_if_its_client_is_not_yet_in_the_directory(
    key: str, client_id: str
) -> None:
    for payload in (body(), b"not json"):
        assert decide(delivery(payload, key), RULES, NOW) == Wait(client_id)
        if key:
            assert decide(from_hub(payload, key), RULES, NOW) == Wait(client_id)


def test_a_message_from_a_client_of_another_vhost_waits_like_one_from_an_unknown_client() -> None:
    elsewhere = Client("fr.health.elsewhere", vhosts=("other",))
    decision = decide(
        delivery(body(elsewhere), elsewhere.publish_keys[0]),
        rules(clients=(*CLIENTS, elsewhere)),
        NOW,
    )
    assert decision == Wait(elsewhere.id)


def test_a_message_with_a_routing_key_in_its_clients_previous_format_is_attributed_to_it() -> None:
    for client, key in ((SAMU, SAMU.id), (FLAT, f"{FLAT.id}.out.message")):
        assert forwarded(body(client), key).client is client
        assert refused(body(client, dateTimeExpires=when(-1)), key).client is client


def without(*gone: Client, **changes: Any) -> Rules:
    """Return the rules after these clients have been removed from the directory."""
    staying = tuple(client for client in CLIENTS if client not in gone)
    return rules(clients=staying, directory=Directory(staying, "test", gone), **changes)


@pytest.mark.parametrize("gone", (SAMU, FLAT))
def test_queued_messages_of_a_removed_client_are_still_delivered_or_reported(gone: Client) -> None:
    key = gone.publish_keys[0]
    for payload in (body(gone), body(gone, dateTimeExpires=when(-1)), b"not json"):
        assert decide(delivery(payload, key), without(gone), NOW) == decided(payload, key)


@pytest.mark.parametrize("sender", (SAMU, FLAT))
def test_a_new_message_to_a_removed_client_is_refused_as_unroutable(sender: Client) -> None:
    """A removed client's queues still exist, but nobody reads them."""
    decision = decide(delivery(body(sender, SAMU2), sender.publish_keys[0]), without(SAMU2), NOW)
    assert isinstance(decision, Refuse) and (decision.code, decision.client) == (
        Code.UNROUTABLE_MESSAGE,
        sender,
    )
    assert decision.cause == cause("removed", recipient=SAMU2.id)


def test_a_client_that_was_removed_and_added_again_receives_messages() -> None:
    back = rules(directory=Directory(CLIENTS, "test", (replace(SAMU2, naming=Naming.FLAT),)))
    decision = decide(delivery(body(SAMU, SAMU2)), back, NOW)
    assert isinstance(decision, Forward) and decision.queue == SAMU2.inboxes[0]


# ---- error reports -------------------------------------------------------------------------------

INFO_KEY = SAMU.publish_keys[2]


@pytest.mark.parametrize("client, key", ((SAMU, INFO_KEY), (FLAT, FLAT.id)))
def test_a_message_of_kind_error_may_contain_only_an_error_report(client: Client, key: str) -> None:
    assert forwarded(
        body(client, distributionKind="Error", content=[error()]), key
    ).queue == SDIS.inbox("info")
    for content in ([reference()], [error(), reference()], [reference(), error()]):
        decision = refused(body(client, distributionKind="Error", content=content), key)
        assert (decision.code, decision.client) == (Code.INVALID_MESSAGE, client), (
            "a case is no report: it is told"
        )
        assert decision.cause == cause("error_kind", use_case="RC-REF")


def reports() -> dict[str, tuple[bytes, str]]:
    """Error reports that are refused, with their content type."""
    good = body(distributionKind="Error", content=[error()], dateTimeExpires=when(-1))
    in_xml = pack().xml.write_message(good)
    prefixed = in_xml.replace(b"<distributionKind", b"<edxl-de:distributionKind")
    return {
        "expired": (good, "application/json"),
        "indented": (
            orjson.dumps(orjson.loads(good), option=orjson.OPT_INDENT_2),
            "application/json",
        ),
        "invalid": (
            body(distributionKind="Error", content=[error(errorCode="x")]),
            "application/json",
        ),
        "cut": (good[:-3], "application/json"),
        "of another's name": (
            body(SAMU2, distributionKind="Error", content=[error()]),
            "application/json",
        ),
        "of another type": (good, "text/plain"),
        "XML": (in_xml, "application/xml"),
        "XML with a prefix": (prefixed, "application/xml"),
        "XML, cut": (in_xml[:-30], "application/xml"),
    }


@pytest.mark.parametrize("name", reports())
def test_a_refused_or_parked_error_report_causes_no_further_error_report(name: str) -> None:
    """Two hubs that refuse each other's reports would never stop."""
    payload, content_type = reports()[name]
    decision = refused(payload, INFO_KEY, content_type=content_type)
    assert (decision.client, decision.client_id) == (None, SAMU.id)
    parked = park(delivery(payload, INFO_KEY, content_type=content_type), RULES, "x")
    assert (parked.client, parked.client_id) == (None, SAMU.id)


def test_an_unroutable_error_report_causes_no_further_error_report() -> None:
    payload = body(SAMU, SAMU2, distributionKind="Error", content=[error()])
    back = unroutable(forwarded(payload, INFO_KEY))
    assert (back.code, back.client, back.client_id) == (Code.UNROUTABLE_MESSAGE, None, SAMU.id)


def test_a_refused_message_that_only_embeds_an_error_report_is_still_reported() -> None:
    """The content quotes another envelope. Only the first distributionKind in the body counts."""
    inner = {"distributionKind": "Error", "error": {"errorCode": {}}}
    told = refused(body(content=[reference(customContent=inner)]))
    assert (told.code, told.client) == (Code.INVALID_MESSAGE, SAMU)
    about = refused(body(content=[error()], dateTimeExpires=when(-1)))
    assert (about.code, about.client) == (Code.EXPIRED_MESSAGE_BEFORE_ROUTING, SAMU)


# ---- a pack that contradicts itself --------------------------------------------------------------


class PickyPack(EasyPack):
    """A fake pack whose fast validation rejects everything, but whose full one finds no error."""

    def validate_content(self, content: object) -> Verdict:
        return Verdict((), (Fault("$", "model", "x", "object"),))


class OpenPack(EasyPack):
    """A fake pack that accepts every message."""


class BrokenPack(EasyPack):
    def validate_content(self, content: object) -> Verdict:
        raise ZeroDivisionError


def test_a_schema_valid_message_with_an_unreadable_envelope_is_refused_as_unknown_format() -> None:
    for payload in (b'{"distributionID":"the-id"}', b"7", body(extra="field")):
        decision = decide(delivery(payload), rules(OpenPack()), NOW)
        assert isinstance(decision, Refuse)
        assert (decision.code, decision.cause) == (
            Code.UNRECOGNIZED_MESSAGE_FORMAT,
            cause("unreadable"),
        )
        assert decision.client is SAMU


def test_a_bug_in_validation_raises_instead_of_giving_a_routing_decision() -> None:
    with pytest.raises(ZeroDivisionError):
        decide(delivery(body()), rules(BrokenPack()), NOW)


def test_invalid_content_in_a_valid_envelope_is_refused_as_invalid_with_its_message_id() -> None:
    # Of which `validate_message` would find nothing.
    decision = decide(delivery(body()), rules(PickyPack()), NOW)
    assert (
        isinstance(decision, Refuse)
        and decision.code == 300
        and decision.facts.distribution_id == REFERENCE
    )


def test_the_slow_envelope_parser_gives_the_same_decisions_as_the_fast_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    from router.core.message import envelope as module

    usual = forwarded(body())
    monkeypatch.setattr(module, "fast_read", lambda body: None)
    assert decided(body()) == usual
    assert refused(body(distributionStatus="x")).code == 300


# ---- trust ---------------------------------------------------------------------------------------

FORGED: dict[str, Any] = {
    "x-hub-client": SAMU2.id,
    "x-hub-key": SAMU2.publish_keys[0],
    "x-hub-attempt": 3,
    "x-hub-first-seen": 1,
    "x-hub-origin": "replay",
    "x-hub-possible-duplicate": True,
    "x-hub-reason": "rejected fr.x.in.message",
    "x-hub-death": "rejected fr.x.in.message",
    "x-hub-unreported": "poison",
    "x-delivery-count": 99,
    "x-death": [{"reason": "delivery_limit", "queue": "q", "count": 99}],
}


def test_hub_headers_forged_by_a_client_do_not_change_the_routing_decision() -> None:
    plain, forged = decided(body()), decided(body(), headers=FORGED)
    assert plain == forged
    spoilt = body(distributionStatus="x")
    assert decided(spoilt) == decided(spoilt, headers=FORGED)


@pytest.mark.parametrize("origin", (names.ORIGIN_CLIENT, names.ORIGIN_REPLAY))
def test_the_24_hour_lifetime_of_a_message_counts_from_when_the_hub_first_saw_it(
    origin: str,
) -> None:
    """A retry or a replay does not restart the 24 hours."""

    def seen(hours: float) -> Decision:
        headers = {
            names.HEADER_FIRST_SEEN: int(NOW - hours * 3600) * 1000,
            names.HEADER_ORIGIN: origin,
        }
        return decide(from_hub(body(dateTimeExpires=when(3 * 86_400)), headers=headers), RULES, NOW)

    late = seen(23)
    assert isinstance(late, Forward) and late.expiration_ms == 3_600_000
    over = seen(24)
    assert isinstance(over, Refuse) and (over.code, over.client) == (400, SAMU)
    assert "24" in over.cause


def test_the_sender_of_a_retried_message_is_taken_from_the_hub_header() -> None:
    decision = decide(from_hub(body()), RULES, NOW)
    assert isinstance(decision, Forward) and (decision.client_id, decision.client) == (
        SAMU.id,
        SAMU,
    )
    expired = decide(from_hub(body(dateTimeExpires=when(-1))), RULES, NOW)
    assert isinstance(expired, Refuse) and (expired.code, expired.client, expired.client_id) == (
        400,
        SAMU,
        SAMU.id,
    )


def test_the_expiry_of_a_retried_message_is_checked_again() -> None:
    """After 40 s in a retry queue, a message has 40 s less to live, or is refused with 400."""
    given = from_hub(body(dateTimeExpires=when(50)), headers={"x-hub-attempt": 2})
    later = decide(given, RULES, NOW + 40)
    assert isinstance(later, Forward) and later.expiration_ms == 10_000
    too_late = decide(given, RULES, NOW + 50)
    assert isinstance(too_late, Refuse) and too_late.code == 400


def test_a_message_with_a_delivery_count_of_eight_is_parked_as_poison() -> None:
    decision = decided(body(), redelivered=True, headers={"x-delivery-count": 8})
    assert decision == Park(names.REASON_POISON, REFERENCE, SAMU, SAMU.id, decision.facts)


def test_the_routing_decision_is_deterministic() -> None:
    for payload in (body(), b"x", orjson.dumps({})):
        assert decided(payload) == decided(payload)


# ---- what the recipient gets ---------------------------------------------------------------------

SECRET = "Verdurel"
ONE_WAY = Sharing(SharingPolicy(rule=(SharingRule("one-way", False, senders=(SAMU.id,)),)), CLIENTS)


def report_to(recipient: Client, text: str) -> bytes:
    return body(SAMU, recipient, distributionKind="Error", content=[error(errorCause=text)])


@pytest.mark.parametrize(
    ("recipient", "in_force", "is_withheld"),
    [
        (SAMU2, RULES, False),
        (XML, RULES, False),
        (SDIS, RULES, True),
        (SAMU2, rules(sharing=ONE_WAY), True),
    ],
    ids=["health", "health in XML", "fire", "against a one-way rule"],
)
def test_the_text_and_properties_of_a_report_reach_only_a_recipient_that_may_see_them(
    recipient: Client, in_force: Rules, is_withheld: bool
) -> None:
    made = decide(delivery(report_to(recipient, SECRET), SAMU.id), in_force, NOW)
    assert (SECRET.encode() not in made.body) is made.drops_properties is is_withheld
    assert bool(made.lost) is is_withheld
    assert made.content_type == f"application/{recipient.wire_format}"


def test_a_report_for_a_fire_service_is_rewritten_if_it_could_hide_text_from_the_parser() -> None:
    clean = report_to(SDIS, NO_CAUSE)
    assert forwarded(clean, SAMU.id).body is clean
    repeated = clean.replace(b'"errorCause"', b'"errorCause":"%b","errorCause"' % SECRET.encode())
    assert SECRET.encode() not in forwarded(repeated, SAMU.id).body

    xml = pack().xml.write_message(clean).replace(b"<content ", b"<!--%b--><content " % b"Verdurel")
    made = forwarded_xml(xml, replace(SDIS, format=Format.XML))
    assert b"Verdurel" in xml and b"Verdurel" not in made.body


def forwarded_xml(xml: bytes, recipient: Client) -> Forward:
    given = delivery(xml, SAMU.id, content_type="application/xml")
    decision = decide(given, rules(clients=(SAMU, recipient)), NOW)
    assert isinstance(decision, Forward), decision
    return decision


@pytest.mark.parametrize("read_in", Format)
def test_a_report_of_the_national_java_library_is_filtered_for_a_fire_service_like_any_other(
    read_in: Format,
) -> None:
    recipient = replace(SDIS, format=read_in)
    xml = pack().xml.write_message(report_to(recipient, SECRET))
    usual = forwarded_xml(xml, recipient)
    national = forwarded_xml(with_short_namespace(xml), recipient)
    assert replace(national, warnings=()) == usual
    assert SECRET.encode() not in national.body


def test_a_report_of_the_national_java_library_keeps_its_namespace_if_it_is_not_converted() -> None:
    xml = with_short_namespace(pack().xml.write_message(report_to(XML, SECRET)))
    assert forwarded_xml(xml, XML).body == xml


def test_the_name_of_a_field_that_the_sender_invented_is_not_listed_as_lost() -> None:
    content = reference()
    content["jsonContent"]["embeddedJsonContent"]["message"][SECRET] = 1
    made = forwarded(body(content=[content]))
    assert made.lost and SECRET not in repr((made.lost, made.body))


# ---- what the sender and the watch are told ------------------------------------------------------


@pytest.mark.parametrize("changes", [{}, {"dateTimeSent": "never"}, {"dateTimeExpires": when(-1)}])
def test_an_acknowledgement_names_the_message_that_it_answers_even_if_it_is_refused(
    changes: dict[str, str],
) -> None:
    facts = decided(body(distributionKind="Ack", **changes), SAMU.id).facts
    assert (facts.kind, facts.references) == ("Ack", f"{SDIS.id}_1")


def test_a_refusal_says_whether_the_recipient_is_unknown_out_of_reach_or_declines() -> None:
    partner = replace(FIRE, speaks_for=("fr.fire",), vhosts=("elsewhere",))
    clients = (SAMU, partner, replace(SAMU2, declines=("RC-REF",)))
    perimeter = RULES.directory.perimeter.name
    for recipient, text in (
        ("fr.police.x", cause("unknown_recipient", recipient="fr.police.x")),
        (FIRE.id, cause("no_route", recipient=FIRE.id, perimeter=perimeter)),
        (SDIS.id, cause("no_route", recipient=SDIS.id, perimeter=perimeter)),
        (SAMU2.id, cause("declined", reader=SAMU2.id, use_case="RC-REF")),
    ):
        assert decide(delivery(body(SAMU, recipient)), rules(clients=clients), NOW).cause == text


def test_the_routing_rules_return_the_directory_and_pack_of_their_own_or_another_vhost() -> None:
    between = rules_between(Side("v3"), Side("v3"), [SAMU], [SAMU2])
    other = replace(between.other_vhosts["there"], pack=EasyPack())
    between = replace(between, other_vhosts={"there": other})
    assert (between.home_directory("there"), between.pack_in("there")) == (
        other.directory,
        other.pack,
    )
    assert (between.home_directory(""), between.pack_in("test")) == (
        between.directory,
        between.pack,
    )


def test_an_acknowledgement_that_is_refused_for_its_wrong_kind_still_names_its_message() -> None:
    assert refused(body(), SAMU.publish_keys[1]).facts.references == f"{SDIS.id}_1"
