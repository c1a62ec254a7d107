"""Which text of a message can become a label of an outage."""

import pytest

from router.core.directory.clients import Client
from router.core.protocol.overdue import Reason
from watch.status.failures import FailureStreak
from watch.status.outages import STUCK_SECONDS, InboxFacts, OutageFinder

PARTNER = Client("fr.fire.hub", speaks_for=("fr.fire",))


@pytest.mark.parametrize(
    ("has_expired", "labels"),
    [
        (False, [("fr.fire.sdis-50", ()), ("other", ())]),
        (True, [("", ("fr.fire.sdis-50", "other"))]),
    ],
)
def test_an_outage_counts_a_malformed_recipient_without_naming_it(
    has_expired: bool, labels: list[tuple[str, tuple[str, ...]]]
) -> None:
    failures = [
        FailureStreak(
            vhost="v",
            reader=PARTNER.id,
            recipient=recipient,
            has_expired=has_expired,
            messages=2,
            first_stamp=0,
            failed_at=STUCK_SECONDS,
            is_isolated=False,
        )
        for recipient in ("fr.fire.sdis-50", "fr.fire.Dupont:01/02/1960")
    ]
    inbox = InboxFacts(PARTNER, "v", Reason.SERVED, (), failures, 0, has_broken_link=False)
    outages = OutageFinder().find([inbox], now=STUCK_SECONDS, monotonic=0)
    assert [(each.blame.party, each.recipients) for each in outages] == labels
    assert sum(each.messages for each in outages) == 4
