"""The record of a report may be all that is left of a confirmed message, so a killed worker must
not lose it."""

import json
from collections.abc import Callable

from router.core.directory.clients import Client
from tests.support.hub import A, Hub, wait_until
from tests.support.policies import Policies


def test_the_log_line_and_count_of_an_undelivered_report_survive_a_kill_right_after_the_ack(
    make_hub: Callable[..., Hub],
) -> None:
    hub = make_hub([Client(A)], workers={"count": 1})
    sender = hub.party(A)
    with Policies(hub) as policies:
        policies.change(sender.inbox("info"), "hub-inbox", **{"max-length": 1})
        hub.start(sabotage="dies_after_a_record")
        for number in range(1, 20):  # a full queue takes one or two more
            identifier = f"{A}_{number}"
            sender.send(sender.message("fr.health.nobody", identifier=identifier))
            wait_until(
                "it is reported, or the worker was killed",
                lambda want=number: (
                    hub.admin.depth(sender.inbox("info")) == want or is_restarted(hub)
                ),
            )
            if is_restarted(hub):
                break

    first = hub.events("refused", distribution_id=identifier)[0]
    assert "possible_duplicate" not in first, "the killed worker wrote it, not the next one"
    assert (first["unreported"], first["unreported_to"], first["status_code"]) == (
        "inbox_full",
        A,
        501,
    )
    assert hub.metric("hubex_unreported_total", sender=A) >= 1
    traced = json.loads(
        hub.hubex("trace", identifier, "--json", "--config", str(hub.config)).stdout
    )
    assert (
        traced["unreported"] == f"{A} was not told (501): its info inbox was full"
        and traced["cause"]
    )


def is_restarted(hub: Hub) -> bool:
    return hub.metric("hubex_worker_restarts_total") > 0
