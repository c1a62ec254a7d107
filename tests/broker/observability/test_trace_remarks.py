"""`hubex trace` says why a message waits."""

from collections.abc import Callable

from router.core.directory.clients import Client
from tests.support.hub import A, Hub, S


def test_the_trace_says_that_no_router_runs_and_later_that_the_recipient_is_blocked(
    make_hub: Callable[..., Hub],
) -> None:
    hub = make_hub([Client(A), Client(S)])
    sender = hub.party(S)
    sender.send(case := sender.message(A))

    def remarks() -> str:
        done = hub.hubex("trace", case["distributionID"], "--config", str(hub.config))
        return " ".join(done.stderr.split())

    assert f"no router runs for {hub.vhost}. 1 confirmed messages wait" in remarks()
    hub.start()
    hub.wait_event("forwarded")
    assert "router" not in remarks() and "blocked" not in remarks()
    assert hub.hubex("clients", "block", A, "--config", str(hub.config)).returncode == 0
    assert f"{A} is blocked" in remarks()
