"""The report's pages on a watch's file, without a broker, and what a person does with them."""

import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from msgspec.structs import replace
from playwright.sync_api import Browser, Locator, Page

from clientlib.connect import ClientError
from router.core.directory.version import Change, Content, Version, completed
from router.core.directory.vhosts import HEALTH, Vhost
from router.settings.config import Config
from tests.support.browser import window
from tests.support.history import served
from tests.support.reported_hub import (
    CONTENT,
)
from tests.support.secret_files import secret_file
from tests.support.web_server import config_without_hub, pages_served
from web.shared import parties
from web.shared.access import Access


@contextmanager
def site(
    folder: Path,
    watch: dict[str, Any],
    changes: tuple[Change, ...] | None = (),
    content: Content = CONTENT,
) -> Iterator[Config]:
    """Serve the pages with a directory that has these changes, or for None without a directory."""

    async def directory_in_force(_: object) -> Version:
        if changes is None:
            raise ClientError("the broker is away")
        return Version(number=1, by="", at=at, content=content, changes=changes)

    at = datetime.now(UTC)
    config = config_without_hub(folder, watch=watch)
    with pytest.MonkeyPatch.context() as patches:
        patches.setattr(parties, "directory_in_force", directory_in_force)
        with pages_served(config):
            yield config


@contextmanager
def site_of(file: Path, content: Content, changes: tuple[Change, ...] = ()) -> Iterator[Config]:
    """Serve a watch's file, and the pages that read it. Their `hubex.toml` is beside the file."""
    vhosts = tuple(Vhost(each.name, each.pack, HEALTH) for each in content.vhosts)
    content = completed(replace(content, vhosts=vhosts), None)
    token_file = secret_file(file.parent, "the-token-of-this-test")
    with served(file, content, Path(token_file)) as settings:
        watch = {"host": settings.host, "port": settings.port, "token_file": token_file}
        with site(file.parent, watch, changes, content) as config:
            yield config


@contextmanager
def visit(
    browser: Browser, config: Config, *clients: str, invited_at: float = 0, locale: str = "fr-FR"
) -> Iterator[Page]:
    """Yield the page of a guest of these clients, or without any of an operator."""
    with closing(Access(config.ihm.file)) as access:
        with patch("time.time", return_value=invited_at or time.time()):
            token = access.invite("Marie", clients, is_operator=not clients)
        cookie = {"name": "hubex", "value": access.enter(token), "url": config.ihm.address}
    options = {"base_url": config.ihm.address, "timezone_id": "America/Martinique"}
    with window(
        browser, "status of 400", "status of 502", bypass_csp=True, locale=locale, **options
    ) as context:
        context.add_cookies([cookie])  # type: ignore[list-item]
        yield context.new_page()


def cells(page: Page, table: str) -> list[list[str]]:
    """Return the texts of a table's shown rows, with ordinary spaces."""
    page.locator(f"#table-{table}").wait_for()
    texts: list[list[str]] = page.locator(f"#table-{table} tbody tr").evaluate_all(
        "rows => rows.map(row => [...row.cells].map(cell => cell.textContent))"
    )
    return [[" ".join(text.split()) for text in row] for row in texts]


def downloaded(page: Page, table: str) -> bytes:
    page.wait_for_timeout(110)  # Chromium silently drops a page's eleventh download in a second
    with page.expect_download() as download:
        page.locator(f"a.download[href*='table={table}&']").click()
    return download.value.path().read_bytes()


def copied(part: Locator) -> tuple[str, str]:
    """Select a part of the page, copy it, and return the text and the HTML that a paste gets."""
    page = part.page
    part.select_text()
    page.keyboard.press("Control+c")
    page.evaluate("""() => { window.pasted = new Promise((resolve) =>
        document.addEventListener("paste", ({ clipboardData }) => resolve(
          ["text/plain", "text/html"].map((type) => clipboardData.getData(type))), { once: true }));
    }""")
    page.keyboard.press("Control+v")
    text, html = page.evaluate("window.pasted")
    return text, html
