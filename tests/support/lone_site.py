"""The pages' server without a broker, a router or a watch."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from router.settings.config import Config
from tests.support.audit import actions_in
from tests.support.web_server import pages_served


class Site(NamedTuple):
    config: Config

    @property
    def url(self) -> str:
        return self.config.ihm.address

    @property
    def audit(self) -> Path:
        return self.config.directory.file.with_name("audit.log")

    def audited(self) -> list[dict[str, Any]]:
        return actions_in(self.audit)


@contextmanager
def served(config: Config) -> Iterator[Site]:
    """Run `hubex ihm` in this process, so that a test can alter the provider's answers."""
    with pages_served(config):
        yield Site(config)
