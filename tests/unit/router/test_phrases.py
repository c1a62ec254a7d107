"""Each code has a French and an English text, and each value that stands for one has its code."""

from string import Formatter

import msgspec
import pytest

import web.server  # noqa: F401 (it imports every table of codes)
from admin.trace import story
from admin.trace.wording import ClientState, StageWording, UndeliverableCause
from router.broker.node_report import ListedNode
from router.core.protocol.overdue import Reason
from router.core.routing.delivery import UndeliverableReason
from router.observe.events import ACTIONS
from router.phrases import NOTHING, Plain, Wording, joined, phrase_of
from router.status.health import HealthReport, report
from router.status.nodes import Nodes
from router.status.reasons import Why
from watch.state import STATE_AFTER, State

TABLES = [table for table in Wording.__subclasses__() if table is not Plain]


def arguments_of(template):
    return {name for _, name, _, _ in Formatter().parse(template) if name}


@pytest.mark.parametrize("table", TABLES, ids=lambda table: table.__name__)
def test_each_code_has_both_texts_and_the_french_one_needs_no_further_argument(table):
    for name, code in table.__members__.items():
        assert code.name == name, "two codes have the same texts"
        assert code.french and code.english, name
        assert code.french != code.english or code is Why.VERSION, name
        assert arguments_of(code.french) <= arguments_of(code.english), name


@pytest.mark.parametrize(
    ("table", "names"),
    [
        (StageWording, ACTIONS),
        (UndeliverableCause, UndeliverableReason),
        (ClientState, {*Reason} - {Reason.LOST, Reason.ACK_REFUSED}),
    ],
)
def test_each_value_of_an_event_has_its_code(table, names):
    assert [name for name in names if table.named(name).code is Plain.NAME] == []


def test_each_state_that_an_action_gives_has_its_words():
    assert {*STATE_AFTER.values()} - story._STATE_WORDINGS.keys() == {State.LOST}


def test_a_value_of_a_later_release_is_shown_as_it_is():
    assert (StageWording.named("new"), StageWording.named("new").french) == ("new", "new")


def test_phrases_within_a_phrase_are_translated_and_other_texts_are_not():
    why = joined(Plain.SEMICOLON, ["", Why.NOT_KNOWN(error=Why.NO_FIGURES()), "a {b}"])
    assert why == "not known: it has reported no figures yet; a {b}"
    assert why.french == "inconnu : il n'a encore donné aucun chiffre ; a {b}"
    assert why.codes == ("NOT_KNOWN", "NO_FIGURES")
    assert joined(Plain.COMMA, [""]) is NOTHING


def test_an_error_keeps_its_phrase_and_a_librarys_text_is_quoted():
    assert phrase_of(ValueError(Why.ALONE())).code is Why.ALONE
    foreign = phrase_of(OSError(28, "disk full"))
    assert (foreign, foreign.french) == ("[Errno 28] disk full", "« [Errno 28] disk full »")


def test_the_health_report_carries_the_english_text_the_french_one_and_the_codes():
    node = ListedNode("rabbit@a", running=True, mem_alarm=True)
    sent = msgspec.json.encode(report(Nodes().parts([node], 0.0)))
    (part,) = msgspec.json.decode(sent, type=HealthReport).parts
    assert part.why == (
        "memory alarm: publishers are blocked; not known: it has reported no figures yet"
    )
    assert part.translated.fr.startswith("alarme de mémoire : plus rien ne peut être publié ; ")
    assert part.has(Why.MEMORY_ALARM) and not part.is_unknown
