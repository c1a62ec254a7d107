"""`hubex send --wait` says only what the hub's events prove."""

from hashlib import sha256
from typing import Any

import pytest
from msgspec.structs import replace

from admin.trace.ending import SentMessage, Undecided
from router.observe.events import MessageEvent
from tests.support.messages import encoded, message
from tests.unit.watch.making import CONTENT, HUB, NOW, SAMU, SDIS, answer, event

ID = "case-1"
BODY = encoded(message(SDIS, SAMU.id, identifier=ID))
DIGEST = sha256(BODY).hexdigest()
RECEIVED = event(ID, action="received", body_sha256=DIGEST, queue=HUB.dispatch_queue)
DELIVERED = event(ID, body_sha256=DIGEST)
SPLIT = replace(DELIVERED, use_case="RC-RI", delivered_as=("RS-RI", "RS-SR"))


def dead(identifier: str, reason: str) -> MessageEvent:
    return event(identifier, NOW + 2, "refused", dead_in=SAMU.inbox("message"), reason=reason)


def acks(count: int, **fields: Any) -> list[MessageEvent]:
    return [replace(answer(ID, **fields), distribution_id=f"ack-{n}") for n in range(count)]


def word_after(*events: MessageEvent, acknowledges: bool = True) -> str | None:
    content = replace(CONTENT, clients=(replace(SAMU, acknowledges=acknowledges), HUB))
    sent = SentMessage(HUB.id, BODY, content, lambda: 3)
    for each in events:
        sent.take(each)
    ending = sent.ending()
    assert ending is None or ending.is_success == (ending.word in ("acknowledged", "delivered"))
    return ending and ending.word


@pytest.mark.parametrize(
    ("events", "word"),
    [
        ([], None),
        ([answer(ID)], None),
        ([RECEIVED, event(ID, action="retried")], None),
        ([DELIVERED], None),
        ([replace(DELIVERED, use_case="RS-RI")], None),
        ([DELIVERED, answer("another")], None),
        ([DELIVERED, answer(ID, sender="fr.health.other", client="fr.health.other")], None),
        ([DELIVERED, answer(ID, action="refused")], None),
        ([DELIVERED, event(ID, action="refused", client="fr.health.other")], None),
        ([DELIVERED, answer(ID)], "acknowledged"),
        ([answer(ID), DELIVERED], "acknowledged"),
        ([replace(DELIVERED, use_case="GEO-POS")], "delivered"),
        ([replace(DELIVERED, kind="Ack", use_case="RC-REF", references="x")], "delivered"),
        ([RECEIVED, event(ID, action="refused", status_code=300)], "refused"),
        ([DELIVERED, answer(ID, ack_refused=True)], "refused"),
        ([DELIVERED, answer(ID, ack_step="ERREUR")], "refused"),
        ([DELIVERED, answer(ID, kind="Error")], "refused"),
        ([DELIVERED, dead(ID, "rejected")], "refused"),
        ([DELIVERED, dead(ID, "expired")], "expired"),
        ([RECEIVED, event(ID, action="parked")], "parked"),
        ([RECEIVED, event(ID, action="discarded")], "discarded"),
        ([DELIVERED, event(ID, NOW + 2, "lost")], "lost"),
        ([DELIVERED, answer(ID), event(ID, NOW + 2, "lost")], "acknowledged"),
        ([SPLIT, *acks(2)], None),
        ([SPLIT, *acks(2, ack_step="RECU"), answer(ID, ack_step="INTEGRE")], None),
        ([SPLIT, *acks(1) * 3], None),
        ([SPLIT, *acks(3)], "acknowledged"),
        ([SPLIT, *acks(2), answer(ID, NOW + 2, ack_refused=True)], "refused"),
        ([SPLIT, *acks(2), dead(f"{ID}:hub-3", "expired")], "expired"),
    ],
)
def test_a_message_ends_only_by_an_event_that_proves_it(
    events: list[MessageEvent], word: str | None
) -> None:
    assert word_after(*events) == word


def test_the_inbox_is_the_end_for_a_recipient_that_never_acknowledges() -> None:
    assert word_after(RECEIVED, acknowledges=False) is None
    assert word_after(DELIVERED, acknowledges=False) == "delivered"


def test_the_answer_to_another_body_with_the_same_id_is_not_taken_for_this_ones() -> None:
    with pytest.raises(Undecided):
        word_after(replace(DELIVERED, body_sha256="another"), answer(ID))


def test_a_partner_hubs_own_report_ends_the_wait_without_a_verdict() -> None:
    to_room = {"sender": SAMU.id, "client": SAMU.id, "recipient": SDIS}
    from_room = {"sender": SDIS, "client": HUB.id, "recipient": SAMU.id}
    acknowledgement = answer(ID, NOW + 2, **from_room)
    report = replace(acknowledgement, distribution_id="report", kind="Error", sender=HUB.id)
    sent = SentMessage(SAMU.id, BODY, CONTENT, lambda: 1)
    sent.take(event(ID, queue=HUB.inbox("message"), **to_room))
    sent.take(replace(report, sender="fr.fire.other", client="fr.fire.other"))
    sent.take(replace(report, recipient="fr.health.other"))
    assert sent.ending() is None

    sent.take(report)
    with pytest.raises(Undecided, match=f"{HUB.id} has sent an error report"):
        sent.ending()

    sent.take(acknowledgement)
    ending = sent.ending()
    assert ending is not None and ending.word == "acknowledged"


@pytest.mark.parametrize(
    ("earlier", "is_confusing"),
    [
        ([], False),
        ([RECEIVED, event(ID, action="refused")], False),
        ([event(ID, client="fr.health.other")], False),
        ([DELIVERED], True),
        ([DELIVERED, event(ID, NOW + 1, "refused")], True),
        ([RECEIVED, event(ID, action="parked")], True),
    ],
)
def test_an_id_is_free_again_only_if_the_hub_has_stopped_its_earlier_messages(
    earlier: list[MessageEvent], is_confusing: bool
) -> None:
    assert SentMessage(HUB.id, BODY, CONTENT, lambda: 1).can_be_confused(earlier) is is_confusing
