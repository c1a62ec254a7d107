"""The pages of `hubex run`: /metrics, the probes /livez and /readyz, /health, and the overview with its figures."""

import time
from collections.abc import Callable, Mapping
from importlib import resources
from pathlib import Path
from typing import Final

from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder

from router.broker.monitor import monitor_of
from router.settings.config import Config
from router.status.health import STALE_SECONDS, Health, HubStatus, Part
from router.status.http import Answer, Page, json_answer
from router.status.overview import Overview
from router.status.probe import Probe

FILES: Final = {
    "/": ("index.html", "text/html; charset=utf-8"),
    "/look.css": ("look.css", "text/css; charset=utf-8"),
    "/icon.svg": ("icon.svg", "image/svg+xml"),
    "/overview.css": ("overview.css", "text/css; charset=utf-8"),
    "/overview.js": ("overview.js", "text/javascript; charset=utf-8"),
    "/charts.js": ("charts.js", "text/javascript; charset=utf-8"),
    "/texts.js": ("texts.js", "text/javascript; charset=utf-8"),
    "/french.js": ("french.js", "text/javascript; charset=utf-8"),
}
"""Path -> a file of ihm/overview and its type."""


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
    """All pages. The files of the overview are read now, so that an upgrade does not mix old and new ones."""
    probe = Probe(config, config_file, broker, registry, status)
    overview = Overview(config, monitor_of(config), registry, probe.report)

    def health(accept: str) -> Answer:
        found = probe.report()
        return json_answer(503 if found.health is Health.DOWN else 200, found)

    def figures(accept: str) -> Answer:
        return json_answer(200, overview.figures())

    folder = resources.files("ihm") / "overview"
    files = {path: _file((folder / name).read_bytes(), kind) for path, (name, kind) in FILES.items()}
    return Pages(registry, status, {"/health": health, "/overview.json": figures, **files})


def _file(content: bytes, kind: str) -> Page:
    return lambda accept: (200, kind, content)
