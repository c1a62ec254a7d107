"""The events in the fixtures of the watch and of the pages."""

from datetime import UTC, datetime
from typing import Any

from router.core.protocol.reference import Reference
from router.observe.events import MessageEvent
from tests.stored.databases import NOW
from tests.stored.values import with_known_fields

VHOST = "15-nexsis_v1.9"
SAMU = "fr.health.samu500"
HUB = "fr.fire.nexsis"
SDIS = "fr.fire.nexsis.sdis-50"
TO_SAMU = {"sender": SDIS, "client": HUB, "recipient": SAMU, "queue": f"{SAMU}.message"}
TO_SDIS = {"sender": SAMU, "client": SAMU, "recipient": SDIS, "queue": f"{HUB}.message"}


def event(identifier: str, second: float, **fields: Any) -> MessageEvent:
    """Return an event of the last hour. By default, a case of the fire service is delivered."""
    usual = {
        "at": datetime.fromtimestamp(NOW - 3600 + second, UTC),
        "action": "forwarded",
        "vhost": VHOST,
        "distribution_id": identifier,
        "kind": "Report",
        "use_case": "RC-EDA",
        "case_id": f"case-of-{identifier}",
    }
    return with_known_fields(MessageEvent, **usual | TO_SAMU | fields)


def answer(about: str, second: float, **fields: Any) -> MessageEvent:
    """Return an answer's event. By default, the ambulance service's acknowledgement arrives."""
    usual = {"queue": f"{HUB}.ack", "kind": "Ack", "use_case": "RC-REF", "references": about}
    return event(f"answer-to-{about}", second, **TO_SDIS | usual | fields)


def event_with_every_field(second: float, **fields: Any) -> MessageEvent:
    """Return an event that no router would log: each field is set, and no two texts are equal."""
    every = {
        "level": "warning",
        "text": "message refusé, l'expéditeur le sait",
        "action": "refused",
        "dataset": "hubex.test",
        "worker": 3,
        "message_id": "inner-id",
        "references": "first-reference",
        "body_sha256": "5a" * 32,
        "body_bytes": 4711,
        "attempt": 2,
        "redelivered": True,
        "replayed": True,
        "possible_duplicate": True,
        "outcome": "failure",
        "duration_ns": 7_000_000,
        "not_persistent": True,
        "converted": "xml",
        "lost": "patient",
        "filled": "owner",
        "warnings": 5,
        "ack_refused": True,
        "ack_step": "ERREUR",
        "inbox_vhost": "15-15_v2.1",
        "traceparent": f"00-{'1' * 32}-{'2' * 16}-01",
        "life_ms": 90_000,
        "status_code": 500,
        "reason": "DEAD_LETTER_QUEUED",
        "cause": "a shortened cause",
        "rule": "no-medical-notes",
        "dead_in": f"{SAMU}.info",
        "over_quota": True,
        "unreported": "inbox_full",
        "unreported_to": "fr.health.samu140",
        "faults": (("patient.detail.age", "pattern"),),
        "more_references": (Reference("second-reference", True, "INTEGRE", 300),),
        "host": "hub1.example",
        "exercise": True,
        "waited_ns": 40_000_000,
        "delivered_as": ("RS-RI", "RS-SR"),
        "trial_pack": "3.4.1",
        "trial_outcome": "passed",
        "trial_faults": (("resource.vehicleType", "enum"),),
    }
    return event("every-field", second, **every | fields)
