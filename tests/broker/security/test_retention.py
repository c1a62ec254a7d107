"""What docs/concepts/data-protection.md#what-stays-on-disk says: a message's time ends its
delivery, and does not erase it."""

import uuid
from collections.abc import Callable

from router.core.directory.clients import Client
from tests.support.hub import Hub
from tests.support.messages import inner
from tests.support.policies import Policies

SENDER, RECIPIENT = Client("fr.health.retention.a"), Client("fr.health.retention.b")


def test_an_expired_message_leaves_the_inbox_but_its_body_stays_on_disk(
    make_hub: Callable[..., Hub],
) -> None:
    """The inbox's day is a second here. If a new broker does erase the body, the documents may
    promise more."""
    hub = make_hub((SENDER, RECIPIENT), workers={"count": 1})
    # Only this inbox is changed, so that the sender has time to read its report.
    Policies(hub).change(RECIPIENT.inbox("message"), "hub-inbox", **{"message-ttl": 1000})
    hub.start()
    sender, name = hub.party(SENDER.id), f"Mme {uuid.uuid4()}"
    case = sender.message(RECIPIENT.id, expires_in_seconds=30 * 24 * 3600)
    inner(case)["createCase"]["location"]["freetext"] = name
    sender.send(case)
    sender.reported(500, case["distributionID"])
    assert hub.admin.depth(RECIPIENT.inbox("message")) == 0
    data = hub.cluster.nodes[0].folder / "data"
    logs = [*data.rglob("*.wal"), *data.rglob("*.segment")]
    assert any(name.encode() in log.read_bytes() for log in logs)
