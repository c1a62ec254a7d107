from datetime import UTC, datetime

import orjson
import pytest

from clientlib.acknowledge import acknowledgement, answer_to
from clientlib.compose import sample_case
from clientlib.messages import Summary, summary
from clientlib.send import fresh_body
from router.settings.pack_folders import shipped_packs
from validators import load_pack

NOW = datetime(2026, 2, 3, 4, 5, 6, tzinfo=UTC)
ME = "fr.health.hub.samu050"


def test_an_acknowledgement_is_addressed_to_the_sender_and_references_its_message() -> None:
    received = summary(sample_case())
    identifier, body = acknowledgement(received, ME, "u-1", NOW)
    answer = summary(body)
    assert identifier == answer.distribution_id == f"{ME}_u-1"
    assert (answer.sender, answer.recipient, answer.kind) == (ME, received.sender, "ack")
    assert answer.about == f"RECU {received.distribution_id}"


def test_an_acknowledgement_is_marked_as_a_drill_only_when_its_message_is_a_drill() -> None:
    def status(of: str) -> tuple[str, str]:
        envelope = orjson.loads(
            acknowledgement(Summary("", "x_1", "x", status=of), ME, "u", NOW)[1]
        )
        message = envelope["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
        return envelope["distributionStatus"], message["status"]

    assert status("Exercise") == ("Exercise", "Exercise")
    assert status("Actual") == status("") == status("System") == ("Actual", "Actual")


@pytest.mark.parametrize("received", [Summary("", "", "x"), Summary("", "x_1", "")])
def test_acknowledging_a_message_without_sender_or_id_raises_an_error(received: Summary) -> None:
    with pytest.raises(ValueError):
        acknowledgement(received, ME, "u", NOW)


@pytest.mark.parametrize(("pack", "step"), [("v1", ""), ("v2", ""), ("v3", "RECU ")])
def test_an_acknowledgement_is_valid_in_each_schema_version(pack: str, step: str) -> None:
    in_use, message = load_pack(shipped_packs() / pack), summary(sample_case())
    answer = answer_to(message, "fr.health.hub.samu050", in_use)
    assert in_use.validate_message(answer).faults == ()
    assert summary(answer).about == f"{step}{message.distribution_id}"


def test_the_sample_emergency_case_is_schema_valid() -> None:
    assert load_pack(shipped_packs() / "v3").validate_message(sample_case()).faults == ()


def test_the_sample_emergency_case_is_still_valid_with_a_new_id_and_addresses() -> None:
    assert (
        load_pack(shipped_packs() / "v3")
        .validate_message(fresh_body(sample_case(), "fr.health.a", "fr.health.b"))
        .faults
        == ()
    )


def test_the_acknowledgement_of_the_sample_emergency_case_is_schema_valid() -> None:
    received = summary(sample_case())
    _, body = acknowledgement(received, "fr.health.hub.samu050", "1", datetime.now(UTC))
    assert load_pack(shipped_packs() / "v3").validate_message(body).faults == ()
    assert summary(body).use_case == "RC-REF"
