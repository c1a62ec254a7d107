"""A pack on trial says what it would refuse, and changes no decision."""

import json

import pytest
from msgspec.structs import replace

from router.core.message.trial import PASSED, REFUSED, UNCHECKED, Trial, TrialResult
from router.core.routing.decide import decide
from router.core.routing.decisions import Forward, Refuse
from router.core.routing.poison import ALONE_COUNT
from tests.support.messages import encoded, inner, message
from tests.support.trial import NEXT, write_next_release
from tests.unit.router.core.making import NOW, SAMU, SAMU2, delivery, pack, rules
from validators import load_pack

JSON, XML = "application/json", "application/xml"


@pytest.fixture(scope="module")
def following(tmp_path_factory):
    folder = write_next_release(tmp_path_factory.mktemp("packs"))
    schema = json.loads((folder / "RS-ERROR.schema.json").read_bytes())
    schema["properties"]["severity"] = {"type": "string"}
    schema["required"] = [*schema.get("required", ()), "severity"]
    (folder / "RS-ERROR.schema.json").write_text(json.dumps(schema))
    return load_pack(folder)


def sent(kind="Report", form=JSON, *, has_freetext=True, identifier=None):
    value = message(SAMU.id, SAMU2.id, kind, identifier=identifier, expires_in_seconds=1e9)
    if not has_freetext:
        del inner(value)["createCase"]["freetext"]
    body = encoded(value)
    return pack().xml.write_message(body) if form == XML else body


def decided(body, form, in_force, **state):
    given = replace(delivery(body, SAMU.id, content_type=form), **state)
    given.properties = delivery(body, SAMU.id, content_type=form).properties
    return decide(given, in_force, NOW)


@pytest.mark.parametrize(
    ("body", "form", "faults"),
    [
        (sent(has_freetext=False), JSON, None),
        (sent(form=XML, has_freetext=False), XML, None),
        (sent("Ack"), JSON, None),
        (sent(), JSON, (("freetext", "unknown"),)),
        (json.dumps(json.loads(sent()), indent=2).encode(), JSON, (("freetext", "unknown"),)),
        (sent(identifier=f'{SAMU.id}_"quoted"-0123456789ab'), JSON, (("freetext", "unknown"),)),
        (sent(form=XML), XML, (("freetext", "unknown"),)),
        (sent("Error"), JSON, (("severity", "required"),)),
        (sent("Ack", XML), XML, (("", "namespace"),)),
    ],
    ids=str.split("json xml ack gone indented odd-envelope gone-in-xml new-field namespace"),
)
def test_a_trial_refuses_what_the_change_would_and_delivers_it_unchanged(
    following, body, form, faults
):
    tried = decided(body, form, rules(trial=Trial(NEXT, following)))
    assert tried.facts.trial == TrialResult(NEXT, REFUSED if faults else PASSED, faults or ())
    untried = decided(body, form, rules())
    assert isinstance(untried, Forward)
    assert replace(tried, facts=replace(tried.facts, trial=None)) == untried
    assert isinstance(decided(body, form, rules(following)), Refuse if faults else Forward)


def test_a_name_that_its_sender_invented_is_hidden_also_on_trial(tmp_path):
    folder = write_next_release(tmp_path)
    header = json.loads((folder / "RC-DE.schema.json").read_bytes())
    header["properties"]["sender"] = {"type": "object", "additionalProperties": False}
    (folder / "RC-DE.schema.json").write_text(json.dumps(header))
    own = json.loads((folder / "RC-DE.schema.json").read_bytes())
    own["properties"]["sender"] = {"type": "object"}
    open_folder = write_next_release(tmp_path / "open")
    (open_folder / "RC-DE.schema.json").write_text(json.dumps(own))

    value = json.loads(sent("Ack"))
    inner(value)["sender"] = {"MmeDupont": "x"}
    in_force = rules(load_pack(open_folder), trial=Trial(NEXT, load_pack(folder)))
    result = decided(encoded(value), JSON, in_force).facts.trial
    assert result.faults == (("header.sender.other", "unknown"),)


def test_an_invalid_message_is_not_tried_but_one_to_nobody_is(following):
    in_force = rules(trial=Trial(NEXT, following))
    assert decided(sent().replace(b"caseId", b"id"), JSON, in_force).facts.trial is None
    astray = decided(sent().replace(SAMU2.id.encode(), b"fr.health.nobody"), JSON, in_force)
    assert isinstance(astray, Refuse) and astray.facts.trial.outcome == REFUSED


class CrashingPack:
    def validate_content(self, content):
        raise RecursionError


@pytest.mark.parametrize(("tried", "error"), [(None, ""), (CrashingPack(), "RecursionError")])
def test_a_pack_that_is_missing_or_crashes_stops_no_message(tried, error):
    decision = decided(sent(), JSON, rules(trial=Trial(NEXT, tried)))
    assert isinstance(decision, Forward)
    assert decision.facts.trial == TrialResult(NEXT, UNCHECKED, error=error)


@pytest.mark.parametrize("sign", [{"crashes": 1}, {"delivery_count": ALONE_COUNT}])
def test_a_message_on_which_a_worker_has_died_is_not_tried_again(following, sign):
    decision = decided(sent(), JSON, rules(trial=Trial(NEXT, following)), **sign)
    assert isinstance(decision, Forward) and decision.facts.trial.outcome == UNCHECKED
