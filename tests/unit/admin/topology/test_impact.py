"""Tests which clients `topology plan` lists for a change of pack or the loss of a vhost."""

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from admin.models.changes import FieldChange
from admin.topology.impact.gaps import DAY_SECONDS, history_gaps
from admin.topology.impact.matching import (
    PackChange,
    changed_packs,
    leaving_clients,
    lost_vhost,
    pack_impact,
)
from admin.topology.impact.results import ClientTrial, Impact, PackImpact, TrialFault
from admin.topology.impact.text import impact_lines
from admin.topology.summary import SCREEN_LINES
from router.core.directory.clients import Client, Format
from router.core.directory.version import Content
from router.core.directory.vhosts import HEALTH, Vhost
from watch.history.api import OTHER, EpochPeriod, HistoryAnswer, TrialCount, TrialError, VhostUse

HERE = Vhost("here", "old", HEALTH)
THERE = Vhost("there", "v2", HEALTH)
SENDER = Client("fr.health.a", "Acme", vhosts=("here", "there"), email="a@acme.example")
READER = Client("fr.health.b", vhosts=("here",))
XML_READER = Client("fr.health.c", vhosts=("here",), format=Format.XML, test=True)
SILENT = Client("fr.health.d", vhosts=("here",))
BEFORE = Content((SENDER, READER, XML_READER, SILENT), vhosts=(HERE, THERE))
USES = [
    VhostUse(SENDER.id, "here", "old", "RS-RI", sent=7),
    VhostUse(SENDER.id, "here", "older", "RS-RI", sent=3),
    VhostUse(SENDER.id, "there", "v2", "RS-DR", sent=100),
    VhostUse(READER.id, "here", "old", "RS-RI", received=6),
    VhostUse(READER.id, "here", "old", "RC-REF", sent=5),
    VhostUse(XML_READER.id, "here", "old", "RS-RI", received=4),
    VhostUse("fr.health.removed", "here", "old", "RS-RI", sent=1),
]


def row(model: str, senders: bool = True, recipients: bool = False) -> FieldChange:
    return FieldChange(model, "state", "required", senders, recipients)


def impact_of(
    changes: Sequence[FieldChange] | None,
    history: HistoryAnswer | None = None,
    clients: Sequence[Client] = BEFORE.clients,
) -> PackImpact:
    change = PackChange(HERE, "new", changes, {"EDXL-DE", "RC-DE"})
    return pack_impact(change, clients, BEFORE, history or HistoryAnswer(vhosts=USES))


def counts(impact: PackImpact) -> dict[str, list[tuple[str, int, int]]]:
    """Return each model's clients: the last letter of the id, and the counts."""
    return {
        model.model: [(each.client[-1], each.sent, each.received) for each in model.clients]
        for model in impact.models
    }


EVERYBODY = [("b", 5, 6), ("a", 10, 0), ("c", 0, 4)]


@pytest.mark.parametrize(
    ("change", "listed"),
    [
        (row("RS-RI"), [("a", 10, 0)]),
        (row("RS-RI", False, True), [("b", 0, 6), ("c", 0, 4)]),
        (row("RS-RI", True, True), [("a", 10, 0), ("b", 0, 6), ("c", 0, 4)]),
        (row("RS-DR"), []),
        (row("EDXL-DE", True, True), EVERYBODY),
        (row("RC-DE"), [("a", 10, 0), ("b", 5, 0)]),
        (row("XML"), [("a", 10, 0), ("b", 5, 0)]),
        (row("XML", False, True), [("c", 0, 4)]),
        (FieldChange("RS-RI", "", "namespace", True, True), [("a", 10, 0), ("c", 0, 4)]),
        (row("RS-ERROR"), []),
        (row("RS-ERROR", False, True), EVERYBODY),
    ],
)
def test_a_breaking_change_lists_the_clients_whose_messages_on_that_vhost_it_concerns(
    change: FieldChange, listed: list[tuple[str, int, int]]
) -> None:
    assert counts(impact_of([change, row("RC-REF", False, False)])) == {change.model: listed}


def test_a_renamed_model_is_found_in_the_history_under_its_old_name() -> None:
    renamed = FieldChange("RS-NEW", "", "renamed", False, False, "RS-RI")
    assert counts(impact_of([renamed, row("RS-NEW")])) == {"RS-NEW": [("a", 10, 0)]}


def test_every_user_of_the_vhost_is_listed_if_the_packs_cannot_be_compared() -> None:
    assert counts(impact_of(None)) == {"": EVERYBODY}


def test_a_change_of_pack_does_not_concern_a_client_that_leaves_or_no_longer_receives() -> None:
    moved = replace(SENDER, vhosts=("there",))
    sends_only = replace(READER, vhosts=("here", "there"), receives=("there",))
    assert counts(impact_of([row("RS-RI", True, True)], clients=(moved, sends_only))) == {
        "RS-RI": []
    }


def test_older_days_count_unless_their_pack_is_that_of_another_vhost_of_the_client() -> None:
    packs = {"old": 1, "forgotten": 10, "v2": 100}
    uses = [VhostUse(SENDER.id, "", pack, "RS-RI", sent) for pack, sent in packs.items()]
    assert counts(impact_of([row("RS-RI")], HistoryAnswer(vhosts=uses))) == {
        "RS-RI": [("a", 11, 0)]
    }


def tried(vhost: str = "here", pack: str = "new") -> HistoryAnswer:
    """Return a history in which the sender has changed its vendor during a trial."""
    abouts = [(SENDER.id, vendor, vhost, pack, "RS-RI") for vendor in ("Acme", "Former")]
    return HistoryAnswer(
        vhosts=USES,
        trial=[TrialCount(*about, checked=3, refused=1, unchecked=1) for about in abouts],
        trial_errors=[TrialError(*about, "state", "required", 1, 0, 0) for about in abouts],
    )


def test_a_client_has_the_result_of_the_trial_of_the_new_pack_on_that_vhost_only() -> None:
    results = [
        impact_of([row("RS-RI")], history).models[0].clients[0].trial
        for history in (tried(), tried(vhost="there"), tried(pack="another"))
    ]
    faults = (TrialFault("RS-RI", "state", "required", 2),)
    assert results == [ClientTrial(6, 2, 2, faults), None, None]


@pytest.mark.parametrize("changes", [[], [row("RS-RI", False, True)]])
def test_a_sender_that_the_trial_refuses_is_listed_although_no_change_explains_it(
    changes: list[FieldChange],
) -> None:
    assert counts(impact_of(changes, tried()))["RS-RI"][0] == ("a", 10, 0)


def test_a_change_of_all_messages_explains_the_refusals_of_the_trial() -> None:
    assert list(counts(impact_of([row("XML")], tried()))) == ["XML"]


def test_only_a_vhost_that_stays_and_names_another_pack_changes_its_pack() -> None:
    vhosts = (replace(HERE, pack="new"), Vhost("added", "v3", HEALTH))
    assert changed_packs(BEFORE, replace(BEFORE, vhosts=vhosts)) == [(HERE, "new")]
    assert changed_packs(BEFORE, replace(BEFORE, vhosts=(replace(HERE, trial_pack="new"),))) == []


def test_the_loss_of_a_vhost_lists_the_leaving_clients_that_have_used_it() -> None:
    after = replace(BEFORE, clients=(replace(SENDER, vhosts=("there",)), XML_READER))
    assert leaving_clients(BEFORE, after) == [(HERE, [SENDER, READER, SILENT])]
    loss = lost_vhost(HERE, [SENDER, READER, SILENT], BEFORE, HistoryAnswer(vhosts=USES))
    assert list(impact_lines(Impact(lost_vhosts=(loss,)), in_full=False)) == [
        "vhost here is taken from 2 clients that used it in the last 30 days",
        "      fr.health.b (no vendor, no mail): sent 5, received 6",
        "      fr.health.a (Acme, a@acme.example): sent 10",
    ]


def test_the_text_has_the_changes_of_each_model_and_then_its_clients() -> None:
    pack = impact_of([row("RS-DR"), row("RS-RI", True, True)], tried())
    assert list(impact_lines(Impact((pack,)), in_full=False)) == [
        "vhost here, pack old -> new: can break 3 clients, by the messages of the last 30 days",
        "  RS-RI",
        "    breaks senders and recipients: state becomes required",
        "      fr.health.a (Acme, a@acme.example): sent 10; "
        "the trial refused 2 of 6 (state required), and could not check 2",
        "      fr.health.b (no vendor, no mail): received 6",
        "      fr.health.c (test client, no vendor, no mail): received 4",
        "  RS-DR",
        "    breaks senders: state becomes required",
        "      no client is concerned",
    ]


def test_the_text_says_nobody_only_if_nothing_is_unknown() -> None:
    known = Impact((impact_of([row("RS-DR")]),))
    assert "breaks nobody" in next(impact_lines(known, in_full=False))
    assert list(impact_lines(replace(known, unknown=("no watch",)), in_full=False)) == [
        "vhost here, pack old -> new: it is not known whom these changes break",
        "  RS-DR",
        "    breaks senders: state becomes required",
        "warning: cannot know whom this breaks: no watch",
    ]


def test_a_long_list_is_cut_unless_it_is_wanted_in_full() -> None:
    impact = Impact((impact_of([row("RS-RI")] * (SCREEN_LINES + 2)),))
    assert "    … and 2 more, which --all lists" in impact_lines(impact, in_full=False)
    in_full = list(impact_lines(impact, in_full=True))
    assert in_full.count("    breaks senders: state becomes required") == SCREEN_LINES + 2


@pytest.mark.parametrize(
    ("history", "gap"),
    [
        (HistoryAnswer(missing=[EpochPeriod(-500, 0)], vhosts=USES), ""),
        (
            HistoryAnswer(missing=[EpochPeriod(-500, 90), EpochPeriod(900, 960)]),
            "lacks 3 min of the last",
        ),
        (
            HistoryAnswer(missing=[EpochPeriod(-500, 27 * DAY_SECONDS)]),
            "has only about 3 days of",
        ),
        (HistoryAnswer(vhosts=[replace(USES[0], vhost="")]), "an earlier release has counted"),
        (HistoryAnswer(vhosts=[replace(USES[0], model=OTHER)]), "has not kept the model"),
    ],
)
def test_each_gap_of_the_history_within_the_period_is_named(
    history: HistoryAnswer, gap: str
) -> None:
    assert [gap in each for each in history_gaps(history, since=0)] == [True] * bool(gap)
