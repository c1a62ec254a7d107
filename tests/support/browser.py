"""Debian's Chromium without a screen, driven by Playwright. A complaint in a page's console fails
its test."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import Browser, BrowserContext, Error, Page, expect, sync_playwright

ROOT: Final = Path(__file__).parents[2]
ARTEFACTS: Final = Path(os.environ.get("HUBEX_ARTEFACTS", ROOT / ".hubex" / "artefacts"))
"""Where screenshots are kept, to be looked at."""
PATIENCE_MS: Final = 60_000
LAUNCHER: Final = Path(__file__).with_name("start_chromium.py")
ARGUMENTS: Final = ("--no-sandbox", "--no-proxy-server", "--disable-gpu")
"""The tests may run as root. Without a screen, Chromium would emulate a GPU on the processor."""

expect.set_options(timeout=PATIENCE_MS)


@contextmanager
def chromium() -> Iterator[Browser]:
    """The browser. Nothing of it is left afterwards."""
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=LAUNCHER, args=list(ARGUMENTS))
        try:
            yield browser
        finally:
            browser.close()


@contextmanager
def window(browser: Browser, *expected: str, **options: Any) -> Iterator[BrowserContext]:
    """A person's browser with its own cookies, in French. `expected`: words of complaints that the
    test provokes."""
    complaints: list[str] = []
    with browser.new_context(
        **{"locale": "fr-FR", "viewport": {"width": 1280, "height": 800}} | options
    ) as context:
        context.set_default_timeout(PATIENCE_MS)
        context.on(
            "console",
            lambda said: said.type in ("error", "warning") and complaints.append(said.text),
        )
        context.on("weberror", lambda error: complaints.append(str(error.error)))
        try:
            yield context
        except BaseException as error:
            error.add_note(f"The complaints in the console: {complaints}")
            ARTEFACTS.mkdir(parents=True, exist_ok=True)
            with suppress(Error):  # the first one is told
                for number, page in enumerate(context.pages):
                    page.screenshot(path=ARTEFACTS / f"failed-{number}.png", timeout=5000)
            raise
    left = [each for each in complaints if not any(word in each for word in expected)]
    assert not left, left


SIZES: Final = {"wide": {"width": 1280, "height": 800}, "narrow": {"width": 390, "height": 780}}
SIDEWAYS: Final = """() => [document.documentElement, ...document.querySelectorAll("body *")]
  .filter((each) => each.clientWidth && each.scrollWidth > each.clientWidth)
  .filter((each) => !each.parentElement
    || ["auto", "scroll"].includes(getComputedStyle(each).overflowX))
  .map((each) =>
    `${each.scrollWidth - each.clientWidth} px at ${each.tagName} ${each.className}`)"""
"""What scrolls sideways: the page, or anything in it."""
BARS: Final = """() => [...document.querySelectorAll("body *")]
  .filter((each) => each.matches("body > :not(main), .writing > .tools, .list .tools > :not(.note)")
    || ["sticky", "fixed"].includes(getComputedStyle(each).position))
  .filter((each) => !each.querySelector(".preview[open]"))
  .reduce((pixels, each) => pixels + (each.offsetHeight ?? 0), 0) / innerHeight"""
"""The share of a narrow screen that is not content: the frame, the tools, and whatever stays while
the page scrolls."""
IS_ONE_ROW: Final = """(header) => [header, ...header.children]
  .every((each) => each.getBoundingClientRect().bottom <= 56
    && each.getBoundingClientRect().right <= innerWidth)"""


def look(page: Page, name: str, scheme: str) -> None:
    """Keep a picture of the page, wide and narrow, and check its bars and axe-core. The window
    needs `bypass_csp`.

    The dark scheme changes only colours, so its narrow layout is not checked again.
    """
    ARTEFACTS.mkdir(parents=True, exist_ok=True)
    for size, pixels in SIZES.items():
        if (scheme, size) == ("dark", "narrow"):
            continue
        page.set_viewport_size(pixels)  # type: ignore[arg-type]
        page.screenshot(path=ARTEFACTS / f"{name}-{size}-{scheme}.png")
        assert page.evaluate(SIDEWAYS) == [], f"{name}, {size}"
        if page.locator(".brand").count():  # a report has no frame
            assert page.locator("header").evaluate(IS_ONE_ROW), f"{name}, {size}"
            assert size == "wide" or (share := page.evaluate(BARS)) <= 1 / 5, (
                f"{name}: bars take {share:.0%}"
            )
        assert serious_violations(page) == [], f"{name}, {size}"


SERIOUS_VIOLATIONS: Final = """async () =>
  (await axe.run({resultTypes: ["violations"]})).violations
    .filter((found) => ["serious", "critical"].includes(found.impact))
    .map((found) => `${found.id} at ${found.nodes[0].target}`)"""


def serious_violations(page: Page) -> list[str]:
    """What axe-core finds serious or critical."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE_SCRIPT)
    violations: list[str] = page.evaluate(SERIOUS_VIOLATIONS)
    return violations
