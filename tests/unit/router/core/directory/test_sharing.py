"""Tests the sharing policy: which messages its rules allow, and how it is validated."""

from collections.abc import Callable

import pytest

from router.core.directory.clients import Client
from router.core.directory.sharing import (
    OPEN,
    Parties,
    Sharing,
    SharingPolicy,
    SharingRefusal,
    SharingRule,
    policy_faults,
    use_case_faults,
)
from router.core.protocol.error_codes import Code
from router.core.routing.decide import decide
from router.core.routing.decisions import Forward, Refuse
from tests.unit.router.core.making import (
    CLIENTS,
    NOW,
    SAMU,
    SAMU2,
    SDIS,
    EasyPack,
    body,
    delivery,
    rules,
)

A, B, FIRE = "fr.health.a", "fr.health.b", "fr.fire.hub"
HERE = (Client(A, groups=("north", "all")), Client(B, groups=("all",)), Client(FIRE))


def rule(
    allow: bool = False,
    senders: Parties = None,
    recipients: Parties = None,
    cases: Parties = None,
    name: str = "r",
) -> SharingRule:
    return SharingRule(name, allow, senders, recipients, cases)


def sharing(*rules: SharingRule, exercise: Parties = None) -> Sharing:
    return Sharing(SharingPolicy(exercise, rules), HERE)


def may(
    policy: Sharing,
    sender: str,
    recipient: str,
    *cases: str,
    through: str = "",
    exercise: bool = False,
) -> bool:
    return (
        policy.refused(
            through or sender, sender, recipient, recipient, cases or ("RC-EDA",), exercise
        )
        is None
    )


def test_an_empty_sharing_policy_allows_all_messages() -> None:
    for policy in (OPEN, sharing()):
        assert may(policy, A, B) and may(policy, A, "fr.nobody", exercise=True)


@pytest.mark.parametrize(
    "party, fits, fits_not",
    [
        (A, [A], [B, f"{A}.b", "fr.health", FIRE]),
        ("fr.health.*", [A, B, f"{A}.b"], [FIRE, "fr.health", "fr.healthy.a", "fr"]),
        ("fr.*", [A, B, FIRE, "fr.x.y.z"], ["fra.b", "fr"]),
        ("fr.fire.hub.*", ["fr.fire.hub.x", "fr.fire.hub.x.y"], [FIRE, "fr.fire.hubs", A]),
        ("group:north", [A], [B, FIRE, "fr.fire.other", "group:north"]),
        ("group:all", [A, B], [FIRE]),
        (None, [A, B, FIRE, "fr.fire.behind"], []),
    ],
)
def test_an_id_pattern_in_a_sharing_rule_matches_senders_and_recipients_alike(
    party: str | None, fits: list[str], fits_not: list[str]
) -> None:
    parties = None if party is None else (party,)
    for who in (*fits, *fits_not):
        assert may(sharing(rule(senders=parties)), who, "fr.x") is (who in fits_not)
        assert may(sharing(rule(recipients=parties)), "fr.x", who) is (who in fits_not)


def test_a_sharing_rule_applies_only_when_sender_recipient_and_message_type_all_match() -> None:
    policy = sharing(rule(senders=(A,), recipients=(B,), cases=("RC-EDA", "EMSI")))
    assert policy.refused(A, A, B, B, ("EMSI",), False) == SharingRefusal("r", "EMSI")
    assert (
        may(policy, A, B, "RC-REF")
        and may(policy, B, A)
        and may(policy, A, FIRE)
        and may(policy, FIRE, B)
    )


def test_the_first_matching_sharing_rule_decides() -> None:
    policy = sharing(
        rule(True, (A,), (B,), ("RC-EDA",), "one"),
        rule(False, ("fr.health.*",), (B,), None, "two"),
        rule(True, None, None, ("RC-REF",), "three"),
        rule(False, (FIRE,), None, None, "four"),
    )
    assert may(policy, A, B)
    assert policy.refused(A, A, B, B, ("RC-REF",), False) == SharingRefusal("two", "RC-REF")
    assert may(policy, FIRE, A, "RC-REF")
    assert policy.refused(FIRE, FIRE, A, A, ("EMSI",), False) == SharingRefusal("four", "EMSI")
    assert may(policy, B, A)


def test_the_sharing_policy_refuses_a_message_if_any_of_its_contents_is_denied() -> None:
    policy = sharing(rule(cases=("EMSI",)))
    assert may(policy, A, B, "RC-EDA", "RC-REF")
    assert policy.refused(A, A, B, B, ("RC-EDA", "EMSI"), False) == SharingRefusal("r", "EMSI")


def test_sharing_rules_match_a_remote_sender_by_its_own_id_or_by_its_partner_hub() -> None:
    behind = "fr.fire.sdis-50"
    assert not may(sharing(rule(senders=(FIRE,))), behind, A, through=FIRE)
    assert not may(sharing(rule(senders=(behind,))), behind, A, through=FIRE)
    assert may(sharing(rule(senders=(behind,))), "fr.fire.sdis-51", A, through=FIRE)


def test_training_exercise_messages_pass_only_between_the_listed_participants() -> None:
    policy = sharing(exercise=("group:north", "fr.fire.*"))
    assert may(policy, A, FIRE, exercise=True) and may(policy, FIRE, A, exercise=True)
    for sender, recipient in ((A, B), (B, A), (B, FIRE)):
        assert policy.refused(
            sender, sender, recipient, recipient, ("RC-EDA",), True
        ) == SharingRefusal("exercise", "")
        assert may(policy, sender, recipient)
    assert not may(sharing(exercise=()), A, B, exercise=True)
    assert not may(sharing(rule(), exercise=(A, B)), A, B, exercise=True)


def test_the_sharing_policy_matches_an_id_of_half_a_million_segments_by_its_prefix() -> None:
    policy = sharing(rule(senders=("fr.health.*",)))
    assert may(policy, "x." * 500_000, A) and not may(policy, "fr.health." + "x." * 500_000, A)


# ---- what is wrong with one ----------------------------------------------------------------------


@pytest.mark.parametrize(
    "policy, path, told",
    [
        (SharingPolicy(rule=(rule(senders=()),)), "sharing.rule[0].from", "is empty"),
        (SharingPolicy(rule=(rule(cases=()),)), "sharing.rule[0].use_cases", "is empty"),
        (
            SharingPolicy(rule=(rule(name="a"), rule(name="a"))),
            "sharing.rule[1].name",
            "another rule",
        ),
        (
            SharingPolicy(rule=(rule(name="exercise"),)),
            "sharing.rule[0].name",
            "the hub's own word",
        ),
    ],
)
def test_an_invalid_sharing_policy_is_reported_with_the_path_of_the_error(
    policy: SharingPolicy, path: str, told: str
) -> None:
    (fault,) = policy_faults(policy)
    assert (
        fault.path == path
        and told in fault.detail
        and str(fault) == f"{fault.path}: {fault.detail}"
    )


def test_a_sharing_rule_with_an_unknown_message_type_is_rejected() -> None:
    policy = SharingPolicy(rule=(rule(cases=("RC-EDA",)), rule(cases=("EMSI", "RC-EDDA"))))
    (fault,) = use_case_faults(policy, {"RC-EDA", "EMSI"})
    assert fault.path == "sharing.rule[1].use_cases" and "'RC-EDDA'" in fault.detail


# ---- in the order of the checks ------------------------------------------------------------------

SHUT = Sharing(SharingPolicy(rule=(rule(name="shut"),)), CLIENTS)


def decided(sharing: Sharing, *told: object, **changes: object) -> object:
    payload = body(*told, **changes)  # type: ignore[arg-type]
    return decide(delivery(payload), rules(EasyPack(), sharing=sharing), NOW)


def test_a_policy_refusal_names_the_rule_message_type_and_both_parties_in_french_and_english() -> (
    None
):
    refused = decided(SHUT)
    assert (
        isinstance(refused, Refuse)
        and refused.code is Code.UNROUTABLE_MESSAGE
        and refused.rule == "shut"
    )
    french, _, english = refused.cause.partition(" / ")
    for text in (french, english):
        assert all(word in text for word in ("shut", "RC-REF", SAMU.id, SDIS.id)), text
    assert "politique de partage" in french and "sharing policy" in english
    assert refused.client == SAMU and refused.reference == f"{SAMU.id}_1"


def test_a_training_exercise_message_to_a_recipient_outside_the_exercise_is_refused() -> None:
    confined = Sharing(SharingPolicy(exercise=(SAMU.id, SAMU2.id)), CLIENTS)
    refused = decided(confined, distributionStatus="Exercise")
    assert isinstance(refused, Refuse) and (refused.code, refused.rule) == (
        Code.UNROUTABLE_MESSAGE,
        "exercise",
    )
    assert "exercice" in refused.cause and "Exercise traffic" in refused.cause
    assert isinstance(decided(confined, SAMU, SAMU2, distributionStatus="Exercise"), Forward)
    assert isinstance(decided(confined), Forward)


@pytest.mark.parametrize(
    "spoil, code",
    [
        (lambda: decided(SHUT, SAMU2), Code.SENDER_INCONSISTENCY),
        (
            lambda: decided(SHUT, dateTimeExpires="2020-01-01T00:00:00+00:00"),
            Code.EXPIRED_MESSAGE_BEFORE_ROUTING,
        ),
        (lambda: decided(SHUT, distributionID="x_1"), Code.INVALID_MESSAGE),
        (lambda: decided(SHUT, distributionKind="Ack"), Code.INVALID_MESSAGE),
    ],
)
def test_the_sharing_policy_is_checked_after_the_checks_on_the_sender(
    spoil: Callable[[], Refuse], code: Code
) -> None:
    refused = spoil()
    assert (refused.code, refused.rule) == (code, "")


def test_a_refusal_by_the_sharing_policy_does_not_reveal_whether_the_recipient_exists() -> None:
    for recipient in (SDIS, "fr.nobody", "x" * 300):
        refused = decided(SHUT, SAMU, recipient)
        assert isinstance(refused, Refuse) and refused.rule == "shut"


@pytest.mark.parametrize("named", [FIRE, "fr.fire.sdis"])
def test_a_rule_matches_a_remote_recipient_by_its_own_id_or_by_its_partner_hub(named: str) -> None:
    policy = sharing(rule(recipients=(named,)))
    assert policy.refused(A, A, FIRE, "fr.fire.sdis", ["RC-EDA"], False) == SharingRefusal(
        "r", "RC-EDA"
    )


def test_a_rule_for_a_short_prefix_still_applies_beside_a_rule_for_a_longer_one() -> None:
    policy = sharing(rule(senders=("fr.*",)), rule(True, senders=("fr.health.*",), name="longer"))
    assert policy.refused(A, A, B, B, ["RC-EDA"], False) == SharingRefusal("r", "RC-EDA")


def test_a_sharing_rule_without_message_types_passes_the_check_for_unknown_message_types() -> None:
    assert use_case_faults(SharingPolicy(rule=(rule(),)), ["RC-EDA"]) == ()


def test_a_party_that_a_later_rule_names_is_not_matched_by_the_first_rule() -> None:
    policy = sharing(rule(True, senders=(A,)), rule(senders=(B,), name="second"))
    assert policy.refused(B, B, A, A, ["RC-EDA"], False) == SharingRefusal("second", "RC-EDA")
