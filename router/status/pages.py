"""The pages of `hubex run`: /metrics, the probes /livez and /readyz, and /health."""

import time
from collections.abc import Callable, Mapping
from pathlib import Path

from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder

from router.settings.config import Config
from router.status.health import STALE_SECONDS, Health, HubStatus, Part
from router.status.http import Answer, Page, json_answer
from router.status.probe import Probe


class Pages:
    """/metrics shows `registry`; `status` is called for each request; `more` are further pages by path."""

    def __init__(
        self, registry: CollectorRegistry, status: Callable[[], HubStatus], more: Mapping[str, Page] | None = None
    ) -> None:
        self._registry = registry
        self._status = status
        self._pages: dict[str, Page] = {
            "/metrics": self._metrics,
            "/livez": self._livez,
            "/readyz": self._readyz,
            **(more or {}),
        }

    def answer(self, path: str, accept: str) -> Answer:
        page = self._pages.get(path.partition("?")[0])
        return json_answer(404, {"paths": list(self._pages)}) if page is None else page(accept)

    def _metrics(self, accept: str) -> Answer:
        encode, content_type = choose_encoder(accept)
        return 200, content_type, encode(self._registry)

    def _livez(self, accept: str) -> Answer:
        status = self._status()
        alive = time.monotonic() - status.at < STALE_SECONDS
        return json_answer(200 if alive else 503, {"alive": alive, "phase": status.phase})

    def _readyz(self, accept: str) -> Answer:
        status = self._status()
        reasons = status.reasons()
        workers = [{"worker": w.index, "live": w.live, "ready": w.ready, "why": w.why} for w in status.workers]
        return json_answer(
            503 if reasons else 200, {"ready": not reasons, "phase": status.phase, "why": reasons, "workers": workers}
        )


def hub_pages(
    config: Config,
    config_file: Path | None,
    registry: CollectorRegistry,
    status: Callable[[], HubStatus],
    broker: Callable[[], list[Part]],
) -> Pages:
    """Return all pages of a router."""
    probe = Probe(config, config_file, broker, registry, status)

    def health(accept: str) -> Answer:
        found = probe.report()
        return json_answer(503 if found.health is Health.DOWN else 200, found)

    return Pages(registry, status, {"/health": health})
