"""Tests the documentation site, built from `docs/` and opened from disk without a network."""

import subprocess
import sys
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from tests.support.browser import SIDEWAYS, SIZES, serious_violations, window
from tests.support.hub import CHECKOUT
from tests.support.needs import SPHINX, need


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Path:
    need(SPHINX)
    folder = tmp_path_factory.mktemp("site")
    subprocess.run(
        [sys.executable, "-m", "sphinx", "--quiet", "docs", str(folder)], cwd=CHECKOUT, check=True
    )
    return folder


@pytest.mark.parametrize(
    ("word", "found"),
    [
        ("doublon", "protocole"),
        ("ACCESS_REFUSED", "premier-jour"),
        ("persistant", "codes-d-erreur"),
        ("recette", "recette"),
    ],
)
def test_the_search_of_the_documentation_site_finds_a_french_page(
    built: Path, browser: Browser, word: str, found: str
) -> None:
    with window(browser, offline=True) as context:
        page = context.new_page()
        page.goto(f"{(built / 'search.html').as_uri()}?q={word}")
        expect(page.locator(f'#search-results a[href^="fr/{found}.html"]').first).to_be_visible()


def test_each_french_page_is_declared_french_is_accessible_and_fits_a_phone_screen(
    built: Path, browser: Browser
) -> None:
    # axe-core tries to fetch the style sheets, which a browser forbids for a file.
    with window(
        browser,
        "CORS policy",
        "preload assets",
        "ERR_FAILED",
        offline=True,
        viewport=SIZES["narrow"],
    ) as context:
        page = context.new_page()
        for file in (built / "start/premiers-pas.html", *built.glob("fr/*.html")):
            page.goto(file.as_uri())
            expect(page.locator("html")).to_have_attribute("lang", "fr")
            assert page.evaluate(SIDEWAYS) == [], file.name
            assert serious_violations(page) == [], file.name
            assert not any(" ;" in text for text in page.locator("article p").all_inner_texts()), (
                file.name
            )
        page.goto((built / "fr/echange.html").as_uri())
        assert (
            page.get_by_alt_text("Diagramme de séquence").evaluate("(image) => image.naturalWidth")
            > 0
        )
