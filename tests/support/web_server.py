"""The pages' server in the test's own process, without a broker or a watch."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import uvicorn

from deploy.local.access import settings_toml
from router.settings.config import Config, load_config
from tests.support.listening import closed_port, free_port
from tests.support.waiting import wait_until
from web.server import application


def config_without_hub(folder: Path, **sections: dict[str, Any]) -> Config:
    """Write and load a configuration whose broker, router and watch do not answer."""
    table: dict[str, Any] = {name: {"port": closed_port()} for name in ("broker", "http", "watch")}
    table["management"] = {"url": f"http://127.0.0.1:{closed_port()}"}
    table |= sections
    table["ihm"] = {"port": free_port()} | sections.get("ihm", {})
    file = folder / "hubex.toml"
    file.write_text(settings_toml(table))
    return load_config(file, {})


@contextmanager
def pages_served(config: Config) -> Iterator[str]:
    """Serve the pages, and yield their address."""
    settings = uvicorn.Config(
        lambda: application(config),
        port=config.ihm.port,
        factory=True,
        log_config=None,
        ws="none",
        timeout_graceful_shutdown=3,
    )
    server = uvicorn.Server(settings)
    thread = threading.Thread(target=server.run)
    thread.start()
    try:
        wait_until("the pages answer", lambda: server.started, 60.0)
        yield config.ihm.address
    finally:
        server.should_exit = True
        thread.join()
