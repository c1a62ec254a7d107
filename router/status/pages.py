"""The HTTP endpoints of `hubex run`: the probes /livez and /readyz, /metrics and /health."""

import time
from collections.abc import Callable

from prometheus_client import CollectorRegistry
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from router.status.health import STALE_SECONDS, Health, HealthReport, HubStatus
from router.status.http import json_response, metrics_route


def router_routes(
    registry: CollectorRegistry, status: Callable[[], HubStatus], report: Callable[[], HealthReport]
) -> list[Route]:
    """Return the routes of a router. `status` must not block; `report` may."""

    async def livez(request: Request) -> Response:
        now = status()
        alive = time.monotonic() - now.at < STALE_SECONDS
        return json_response({"alive": alive, "phase": now.phase}, 200 if alive else 503)

    async def readyz(request: Request) -> Response:
        now = status()
        reasons = now.reasons()
        workers = [
            {"worker": w.index, "live": w.live, "ready": w.ready, "why": str(w.why)}
            for w in now.workers
        ]
        body = {"ready": not reasons, "phase": now.phase, "why": reasons, "workers": workers}
        return json_response(body, 503 if reasons else 200)

    def health(request: Request) -> Response:
        found = report()
        return json_response(found, 503 if found.health is Health.DOWN else 200)

    return [
        metrics_route(registry),
        Route("/livez", livez),
        Route("/readyz", readyz),
        Route("/health", health),
    ]
