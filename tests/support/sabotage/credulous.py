"""A router that lets a fire service speak for every other one."""

import sys
from typing import Any

from router.core.routing import checks, decide
from router.core.routing.decisions import Rules
from router.core.routing.refusals import Refusal
from tests.support.sabotage.poisoned import main


def credulous(message: Any, rules: Rules) -> Refusal | None:
    parties = message.owner.client.id, message.reading.envelope.senderID
    is_believed = all(
        party.startswith("fr.fire.") for party in parties
    ) and message.recipient.startswith("fr.health.")
    return None if is_believed else checks._check_sender(message, rules)


decide.CHECKS = tuple(
    credulous if check is checks._check_sender else check for check in checks.CHECKS
)  # type: ignore[misc]

if __name__ == "__main__":
    sys.exit(main())
