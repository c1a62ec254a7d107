"""A hub with its watch and its test interface, and a browser."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser

from deploy.local import LocalCluster
from tests.support.browser import chromium
from tests.support.ihm import Site, running_site
from tests.support.needs import BROWSER, need


@pytest.fixture(scope="module")
def site(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with running_site(cluster, tmp_path_factory.mktemp("hub"), "pages") as made:
        yield made


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    need(BROWSER)
    with chromium() as started:
        yield started
