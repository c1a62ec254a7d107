"""Waits until a vendor's first command works on a throw-away hub.

A process answers its probe before that: the robots may still be connecting, and the router's health
report learns of the watch seconds later. See docs/reference/throw-away-hub.md#the-file.
"""

import time
from collections.abc import Callable, Iterator
from typing import Final

import orjson

from admin.health import fetch_health
from demo.hub import ADDRESS, READY_SECONDS, DemoHub, Site
from demo.vendor import vendor_clients
from deploy.local import LocalClusterError
from router import http_client
from router.status.health import Health

POLL_SECONDS: Final = 0.2
ANSWER_SECONDS: Final = 10.0


def wait_usable(hub: DemoHub, site: Site, token: str) -> tuple[str, ...]:
    """Wait until all processes answer, the robots can send, and `hubex health` says UP.

    `token` is the invitation's. Messages pass through a hub that stays DEGRADED, as on a machine
    with little memory, so the reasons for that are returned. Raises LocalClusterError.
    """
    hub.wait_ready()
    if trouble := _wait_for_none(hub, lambda: next(_robot_troubles(hub, site, token), "")):
        raise LocalClusterError(f"a robot is not ready after {READY_SECONDS:.0f} s: {trouble}")
    if not _wait_for_none(hub, lambda: "; ".join(fetch_health(hub.config.http).why)):
        return ()
    report = fetch_health(hub.config.http)
    if report.health is Health.DOWN:
        raise LocalClusterError(f"the hub is DOWN: {'; '.join(report.why)}")
    return report.why


def _wait_for_none(hub: DemoHub, trouble_now: Callable[[], str]) -> str:
    """Wait until there is no trouble. Return the one that is left after `READY_SECONDS`, or ""."""
    deadline = time.monotonic() + READY_SECONDS
    while (trouble := trouble_now()) and time.monotonic() < deadline:
        hub.check()
        time.sleep(POLL_SECONDS)
    return trouble


def _robot_troubles(hub: DemoHub, site: Site, token: str) -> Iterator[str]:
    """Ask the test API why the robots of the vendor's clients cannot send to them yet."""
    for client in vendor_clients(site):
        for vhost in client.vhosts:
            try:
                answer = http_client.request(
                    "GET",
                    f"http://{ADDRESS}:{hub.config.ihm.port}/api/c/{client.id}@{vhost}/robot",
                    headers={"Authorization": f"Bearer {token}"},
                    timeout_seconds=ANSWER_SECONDS,
                )
            except http_client.HttpError as error:
                yield str(error)
                continue
            if not answer.is_success:
                yield f"the pages answer {answer.status}: {answer.body.decode(errors='replace')}"
                continue
            for robot in orjson.loads(answer.body)["robots"]:
                if robot["trouble"]:
                    yield f"{robot['id']}: {robot['trouble']}"
