"""Tests that each party has one route from each vhost (docs/protocol.md#routes)."""

from datetime import UTC, datetime
from functools import cache

import pytest
from msgspec.structs import replace

from router import names
from router.cause import Cause
from router.core.directory.clients import Client, Format
from router.core.directory.routes import changed_routes
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import Content, Version, completed, next_version
from router.core.directory.vhosts import Perimeter, Vhost
from router.core.publishing import outputs
from router.core.routing.decide import decide
from router.core.routing.decisions import Convert, Decision, Forward, Refuse, Relay, Retry, Rules
from router.core.routing.delivery import Role
from router.core.routing.relay import convert_for_reader
from router.directory.rules import rules_of
from router.settings.config import Config
from router.settings.pack_folders import shipped_packs
from tests.support.conversions import SAMPLES
from tests.unit.router.conversions.making import whole
from tests.unit.router.core.making import NOW, body, decoded, delivery, report_for
from validators import Pack, load_pack

VHOSTS = (
    Vhost("v2", "v2", "15-15"),
    Vhost("v3", "v3", "15-15"),
    Vhost("fire", "v3", "15-18"),
    Vhost("gps", "v3", "15-GPS"),
)
A, B, F = "fr.health.a", "fr.health.b", "fr.fire.f"


@cache
def pack(name: str) -> Pack:
    return load_pack(shipped_packs() / name)


def on(client_id: str, *vhosts: str, receives: tuple[str, ...] = ()) -> Client:
    return Client(client_id, format=Format.JSON, vhosts=vhosts, receives=receives)


def version(*clients: Client, after: Version | None = None, **others: object) -> Version:
    content = completed(replace(Content(clients, vhosts=VHOSTS), **others), after)
    return next_version(after, content, by="a test", at=datetime.now(UTC))


def rules_in(vhost: str, now: Version, without: str = "") -> Rules:
    packs = {each.name: pack(each.pack) for each in now.content.vhosts if each.name != without}
    return rules_of(Config(), now, packs)[vhost]


def routes_to(party: str, now: Version) -> dict[str, str | None]:
    """Return the vhost in which a party gets what is sent in each vhost."""
    found = {
        name: each.route(party) for name, each in now.directories(names.DEFAULT_HUB_ID).items()
    }
    return {name: route and route.vhost for name, route in found.items()}


def sent(rules: Rules, sender: str, recipient: str, model: str = "") -> Decision:
    payload = (
        whole(SAMPLES[model], sender, recipient, f"{sender}_1")
        if model
        else body(sender, recipient)
    )
    return decide(delivery(payload, f"{sender}.out.message"), rules, NOW)


def test_routes_join_different_kinds_of_vhost_only_between_ambulance_and_fire_services() -> None:
    now = version(on(A, "v2", "gps"), on(B, "gps"), on(F, "fire"))
    assert routes_to(A, now) == {"v2": "v2", "v3": "v2", "fire": "v2", "gps": "gps"}
    assert routes_to(B, now) == {"v2": None, "v3": None, "fire": None, "gps": "gps"}
    assert routes_to(F, now) == {"v2": "fire", "v3": "fire", "fire": "fire", "gps": None}


@pytest.mark.parametrize("right", ("v3", "fire"))
def test_giving_a_client_access_to_another_vhost_changes_none_of_its_routes(right: str) -> None:
    before = version(on(A, "v2"))
    assert routes_to(A, version(on(A, "v2", right), after=before)) == routes_to(A, before)


@pytest.mark.parametrize(("receives", "from_fire"), (((), "fire"), (("v2",), "v3")))
def test_replacing_one_vhost_of_a_client_moves_only_the_routes_to_that_vhost(
    receives: tuple[str, ...], from_fire: str
) -> None:
    now = version(on(A, "v3", "fire"), after=version(on(A, "v2", "fire", receives=receives)))
    assert routes_to(A, now) == {"v2": "v3", "v3": "v3", "fire": from_fire, "gps": None}


@pytest.mark.parametrize("receives", (("v2", "v3"), ("v3", "v2")))
def test_a_client_receives_on_the_senders_vhost_or_else_on_the_last_of_its_receiving_vhosts(
    receives: tuple[str, ...],
) -> None:
    vhosts = (Vhost("v1", "v1", "15-15"), *VHOSTS)
    now = version(on(A, "v2", "v3", receives=receives), vhosts=vhosts)
    expected = {"v1": receives[-1], "v2": "v2", "v3": "v3", "fire": receives[-1], "gps": None}
    assert routes_to(A, now) == expected
    assert routes_to(A, version(on(A, "v1", "v3", "v2"), after=now, vhosts=vhosts)) == expected
    for name, directory in now.directories(names.DEFAULT_HUB_ID).items():
        assert (
            name == "gps" or directory.report_route(now.content.clients[0]).vhost == expected[name]
        )


def test_a_vhost_with_its_own_list_of_message_types_refuses_all_other_types() -> None:
    vhosts = (VHOSTS[0], replace(VHOSTS[1], use_cases=("RS-EDA",)))
    now = version(on(A, "v2", "v3", receives=("v2", "v3")), on(B, "v3"), vhosts=vhosts)
    assert isinstance(sent(rules_in("v3", now), A, B, "RS-EDA"), Forward)
    assert isinstance(sent(rules_in("v2", now), A, A, "RS-RI"), Forward)
    refused = sent(rules_in("v3", now), A, B, "RS-RI")
    assert (
        isinstance(refused, Refuse)
        and "On v3, the perimeter 15-15 does not carry RS-RI" in refused.cause
    )
    assert isinstance(refused.cause, Cause) and refused.cause.logged == refused.cause


@pytest.mark.parametrize(
    ("declines", "passes"), (("RC-EDA", False), ("RS-EDA", False), ("RS-RI", True))
)
def test_a_message_type_that_the_recipient_declines_is_refused_before_and_after_conversion(
    declines: str, passes: bool
) -> None:
    rules = rules_in("fire", version(replace(on(A, "v3"), declines=(declines,)), on(F, "fire")))
    decision = sent(rules, F, A, "RC-EDA")
    made = convert_for_reader(decision, None, rules) if isinstance(decision, Convert) else decision
    assert isinstance(made, Relay if passes else Refuse)
    if isinstance(made, Refuse):
        assert made.code == 501 and f"{A} does not accept {declines}" in made.cause


def test_adding_a_vhost_does_not_move_a_client_that_lists_no_vhosts() -> None:
    before = version(Client(A), vhosts=VHOSTS[:1])
    assert version(Client(A), after=before).content.clients == (Client(A, vhosts=("v2",)),)


def test_a_message_is_routed_to_another_vhost_if_its_recipient_only_sends_on_this_vhost() -> None:
    decision = sent(rules_in("v3", version(on(A, "v2", "v3", receives=("v2",)), on(B, "v3"))), B, A)
    assert isinstance(decision, Convert) and decision.other.name == "v2"


def test_a_message_to_a_client_that_receives_only_on_an_unrelated_vhost_is_unroutable() -> None:
    decision = sent(rules_in("v3", version(on(A, "gps"), on(B, "v3"))), B, A)
    assert (
        isinstance(decision, Refuse)
        and decision.code == 501
        and "does not receive in the perimeter" in decision.cause
    )


def test_a_vhost_accepts_only_acknowledgements_and_the_message_types_of_its_perimeter() -> None:
    rules = rules_in("gps", version(on(A, "gps"), on(B, "gps")))
    refused = sent(rules, A, B, "RS-EDA")
    assert isinstance(refused, Refuse) and "15-GPS does not carry RS-EDA" in refused.cause
    assert isinstance(sent(rules, A, B), Forward)
    widened = version(on(A, "gps"), on(B, "gps"), perimeters=(Perimeter("15-GPS", ("RS-E*",)),))
    assert isinstance(sent(rules_in("gps", widened), A, B, "RS-EDA"), Forward)


def test_the_sharing_policy_uses_the_current_groups_of_a_moved_client_in_its_old_vhost() -> None:
    before = version(on(A, "v3"), on(B, "v3"))
    policy = SharingPolicy(rule=(SharingRule("no", False, recipients=("group:out",)),))
    now = version(replace(on(A, "v2"), groups=("out",)), on(B, "v3"), after=before, sharing=policy)
    decision = sent(rules_in("v3", now), B, A)
    assert isinstance(decision, Refuse) and decision.rule == "no"


@pytest.mark.parametrize(
    ("vhosts", "expected"), ((("v3",), "v3"), (("fire",), "fire"), (("gps",), "gps"), ((), ""))
)
def test_an_error_report_goes_to_the_vhost_where_the_sender_now_receives(
    vhosts: tuple[str, ...], expected: str
) -> None:
    now = version(*[on(A, *vhosts)] * bool(vhosts), after=version(on(A, "v2")))
    rules, given = rules_in("v2", now), delivery(b"rubbish", f"{A}.out.message")
    refused = decide(given, rules, NOW)
    assert isinstance(refused, Refuse)
    report = report_for(given, refused, rules, NOW)
    assert report is not None and (report.vhost, report.queue) == (expected, f"{A}.in.info")


@pytest.mark.parametrize(("receives", "code"), (("v2", 501), ("v3", 600)))
def test_the_report_about_an_omitted_vehicle_uses_a_code_from_the_senders_schema_version(
    receives: str, code: int
) -> None:
    rules = rules_in("v3", version(on(A, "v2", "v3", receives=(receives,)), on(F, "fire")))
    listed = SAMPLES["RS-RI"]["resourcesInfo"]
    private = {
        "resourcesInfo": listed | {"resource": [listed["resource"][0] | {"vehicleType": "TSU.AMB"}]}
    }
    decision = decide(delivery(whole(private, A, F, f"{A}_1"), f"{A}.out.message"), rules, NOW)
    assert isinstance(decision, Convert)
    relay = convert_for_reader(decision, None, rules)
    assert isinstance(relay, Relay) and relay.left_out is not None and relay.left_out.code == code


def test_only_the_partner_hub_through_which_a_service_is_reached_may_send_on_its_behalf() -> None:
    wide = replace(on("fr.fire.hub", "v3"), speaks_for=("fr.fire",))
    narrow = replace(on("fr.fire.paris", "fire"), speaks_for=("fr.fire.idf",))
    routes = version(wide, narrow, on(F, "fire")).content.routes(names.DEFAULT_HUB_ID)
    assert [routes.speaks_for(wide, party) for party in ("fr.fire.x", "fr.fire.idf.75", F)] == [
        True,
        False,
        False,
    ]


def test_a_message_for_a_vhost_whose_schema_files_are_missing_is_retried() -> None:
    decision = sent(rules_in("v3", version(on(A, "v2"), on(B, "v3")), without="v2"), B, A)
    assert isinstance(decision, Retry) and decision.reason == "pack_missing"


def test_the_route_diff_lists_each_changed_route_and_omits_new_clients() -> None:
    before = version(
        on(A, "v2", "v3", receives=("v2",)),
        replace(on("fr.fire.hub", "fire"), speaks_for=("fr.fire",)),
    )
    after = version(
        on(A, "v2", "v3", receives=("v3", "v2")),
        before.content.clients[1],
        on(B, "v3"),
        on(F, "fire"),
    )
    was, now = (each.content.routes(names.DEFAULT_HUB_ID) for each in (before, after))
    assert list(changed_routes(was, now)) == [
        f"{A}, 15-15: v2 -> v3 and v2",
        f"{F}, 15-15: fire by fr.fire.hub -> fire",
        f"{F}, 15-18: fire by fr.fire.hub -> fire",
    ]


@pytest.mark.parametrize(
    "role, queue, died_in, said",
    (
        (Role.DEAD_INBOX, names.DEAD_INBOX, f"{B}.in.message", f"expired in the queue {B}"),
        (Role.DEAD_PARKED, names.DEAD_PARKED, names.PARKED, "was not delivered before it expired"),
    ),
)
def test_a_retried_error_report_has_the_same_cause_as_the_first_attempt(
    role: Role, queue: str, died_in: str, said: str
) -> None:
    rules = rules_in("v3", version(on(A, "v3"), on(B, "v3")))
    headers = {"x-hub-client": A, "x-death": [{"reason": "expired", "queue": died_in}]}
    given = delivery(body(A, B), died_in, role=role, queue=queue, exchange=queue, headers=headers)
    for _ in range(6):
        report = report_for(given, decide(given, rules, NOW), rules, NOW)
        assert (
            report is not None and said.encode() in report.body and f"{A}_1".encode() in report.body
        )
        copy = outputs.retry(given, names.REASON_REPORT_FAILED, NOW)
        assert copy is not None and copy.queue == queue
        headers = decoded(copy.first, copy.last).headers | {
            "x-death": [{"reason": "expired", "queue": copy.exchange}]
        }
        given = delivery(
            copy.body, queue, role=role, queue=queue, exchange=names.SHARD_EXCHANGE, headers=headers
        )


def test_a_field_lost_in_conversion_is_listed_as_a_question_mark_if_the_sender_made_it_up() -> None:
    rules = rules_in("v3", version(on(A, "v3"), on(F, "fire")))
    payload = whole(SAMPLES["RS-EDA"], A, F).replace(
        b'"messageId"', b'"Dupont_Jean":"x","messageId"', 1
    )
    decision = decide(delivery(payload, f"{A}.out.message"), rules, NOW)
    assert isinstance(decision, Convert)
    made = convert_for_reader(decision, None, rules)
    assert (
        isinstance(made, Relay)
        and {"?", "patient"} <= set(made.lost)
        and "Dupont" not in str(made.lost)
    )
