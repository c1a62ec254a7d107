"""A hub with its watch and its test interface, and a browser."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser

from deploy.local import LocalCluster
from tests.support.browser import chromium
from tests.support.hub import Hub
from tests.support.ihm import CLIENTS, Site
from tests.support.needs import BROWSER, need


@pytest.fixture(scope="module")
def site(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with Hub(cluster, tmp_path_factory.mktemp("hub"), CLIENTS, vhost="pages") as hub:
        hub.apply()
        hub.start()
        made = Site(hub)
        try:
            made.start("watch")
            made.start("ihm")
            yield made
        finally:
            made.end()
        hub.remove()


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    need(BROWSER)
    with chromium() as started:
        yield started
