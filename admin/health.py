"""Asks a running router for its health report."""

from typing import Final

import msgspec

from router import http_client
from router.phrases import phrase_of
from router.settings.sections import HttpConfig, host_and_port
from router.status.health import Health, HealthReport, Part, PartKind, report
from router.status.reasons import Why

TIMEOUT_SECONDS: Final = 10.0
"""How long to wait for the router, which checks the balancer and Elasticsearch before it answers.
"""


def fetch_health(http: HttpConfig, timeout_seconds: float = TIMEOUT_SECONDS) -> HealthReport:
    """Fetch the health report of the router at `http.host`; report DOWN if it does not answer."""
    # Reach a router that listens on every address through the loopback address.
    host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(http.host, http.host)  # noqa: S104
    url = f"http://{host_and_port(host, http.port)}/health"
    try:
        # The status does not matter: the report of a hub that is down comes with 503.
        answer = http_client.request("GET", url, timeout_seconds=timeout_seconds)
        return msgspec.json.decode(answer.body, type=HealthReport)
    except msgspec.MsgspecError:
        reason = Why.NO_HUB()
    except http_client.HttpError as error:
        reason = phrase_of(error)
    return report(
        [Part.of(PartKind.HUB, "hubex", Health.DOWN, Why.NO_ANSWER(url=url, error=reason))]
    )


def is_unanswered(found: HealthReport) -> bool:
    """Return whether `fetch_health` has made this report itself, because no router answered."""
    return any(part.has(Why.NO_ANSWER) for part in found.parts)
