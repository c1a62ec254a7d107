"""Debian's Chromium without a screen, driven by Playwright. A complaint in a page's console fails its test."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from playwright.sync_api import Browser, BrowserContext, Error, expect, sync_playwright

ROOT: Final = Path(__file__).parents[2]
ARTEFACTS: Final = Path(os.environ.get("HUBEX_ARTEFACTS", ROOT / ".hubex" / "artefacts"))
"""Where screenshots are kept, to be looked at."""
PATIENCE_MS: Final = 60_000
ARGUMENTS: Final = ("--no-sandbox", "--no-proxy-server")  # the tests may run as root

expect.set_options(timeout=PATIENCE_MS)


@contextmanager
def chromium() -> Iterator[Browser]:
    """The browser. Nothing of it is left afterwards."""
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=list(ARGUMENTS))
        try:
            yield browser
        finally:
            browser.close()


@contextmanager
def window(browser: Browser, *expected: str, **options: Any) -> Iterator[BrowserContext]:
    """A person's browser with its own cookies, in French. `expected`: words of complaints that the test provokes."""
    complaints: list[str] = []
    with browser.new_context(**{"locale": "fr-FR", "viewport": {"width": 1280, "height": 800}} | options) as context:
        context.set_default_timeout(PATIENCE_MS)
        context.on("console", lambda said: said.type in ("error", "warning") and complaints.append(said.text))
        context.on("weberror", lambda error: complaints.append(str(error.error)))
        try:
            yield context
        except BaseException:
            ARTEFACTS.mkdir(parents=True, exist_ok=True)
            with suppress(Error):  # the first one is told
                for number, page in enumerate(context.pages):
                    page.screenshot(path=ARTEFACTS / f"failed-{number}.png", timeout=5000)
            raise
    left = [each for each in complaints if not any(word in each for word in expected)]
    assert not left, left
