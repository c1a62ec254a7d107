"""Publishes that lay in a frozen node come behind their sender's newer ones, and are marked.

The hub cannot tell where they lay. So the tests keep them back, and publish them on the connection
that was given up.
"""

import time
from collections.abc import Callable

from deploy.local.hubex_process import HubexProcess
from router.core.directory.clients import Client
from router.core.publishing.duplicates import LATE_SECONDS
from tests.support.hub import A2, A, Hub
from tests.support.loss import wait_even_shares
from tests.support.messages import Body
from tests.support.waiting import wait_until


def test_messages_arriving_after_newer_ones_get_the_duplicate_flag_even_after_a_worker_takeover(
    make_hub: Callable[..., Hub],
) -> None:
    hub = make_hub([Client(A), Client(A2)], workers={"count": 1})
    sender, recipient = hub.party(A), hub.party(A2)
    with (
        hub.run() as first,
        hub.replica("second") as second,
        sender.another_connection() as given_up,
    ):
        first.wait_ready()
        second.wait_ready()
        wait_even_shares(hub, 2)

        def thaw(*bodies: Body) -> None:
            for body in bodies:
                recipient.receives(sender.publish(body, amqp=given_up), marked=True)

        frozen = [sender.message(recipient) for _ in range(4)]
        time.sleep(LATE_SECONDS + 1)
        newer = sender.message(recipient)
        recipient.receives(sender.send(newer))
        thaw(*frozen[:2])

        def readers() -> list[HubexProcess]:
            logs = ((first, "hub"), (second, "second"))
            return [
                router
                for router, log in logs
                if newer["distributionID"].encode() in b"".join(hub.log_lines(log))
            ]

        wait_until("a router has logged the message", readers)
        assert readers()[0].stop() == 0
        thaw(*frozen[2:])
        recipient.receives(sender.send(sender.message(recipient)))
