"""Checks each screen for accessibility (axe-core), sideways scrolling and download size.

Each screen is tested empty and full, wide and narrow, and also dark. Screenshots are saved in the
artefacts' folder, for a person to review.
"""

from collections.abc import Iterator
from typing import Final

import pytest
from playwright.sync_api import Browser, BrowserContext, Page, expect

from deploy.local import LocalCluster
from tests.support.browser import look, window
from tests.support.hub import A, B, S
from tests.support.ihm import (
    CLIENTS,
    NEW,
    ROBOTS,
    Site,
    enter,
    go_to,
    running_site,
    say,
    send_story,
)
from tests.support.scale import Scale

FIRST_PAGE_BYTES: Final = 72 * 1024
WRITING_BYTES: Final = 220 * 1024


@pytest.fixture(scope="module")
def site(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with running_site(
        cluster, tmp_path_factory.mktemp("hub"), "looks", (*CLIENTS, *ROBOTS)
    ) as made:
        yield made


def look_light_and_dark(page: Page, name: str) -> None:
    for scheme in ("dark", "light"):
        page.emulate_media(color_scheme=scheme)
        look(page, name, scheme)


def test_each_web_ui_screen_is_accessible_and_fits_wide_and_narrow_windows(
    site: Site, browser: Browser
) -> None:
    # axe-core is put into the page as text, which the pages' own policy forbids; `test_pages` holds
    # that policy.
    with window(browser, bypass_csp=True) as context:
        page = context.new_page()
        page.goto(f"{site.url}/")
        look_light_and_dark(page, "welcome")
        page.goto(f"{site.url}/verifier")
        expect(page.locator(".cm-content")).to_be_visible()
        look_light_and_dark(page, "check-empty")
        invitation = site.invite(S, A, B, NEW, operator=True)
        page.goto(invitation)
        expect(page.get_by_role("button", name="Entrer")).to_be_visible()
        look_light_and_dark(page, "invitation")
        page = enter(context, invitation)
        page.goto(f"{site.url}/c/{NEW}/")
        page.locator("header summary").click()
        look_light_and_dark(page, "menu")
        for name, address, ready in (
            ("exchanges-empty", f"c/{NEW}/", ".empty"),
            ("start", f"c/{NEW}/demarrer", ".checks"),
            ("robot", f"c/{NEW}/robot", ".robot"),
            ("recette", f"recette/{NEW}/", ".cases"),
            ("reference", "specs/", ".all-models"),
            ("reference-field", "specs/#/RC-EDA/caseId", ".tree"),
        ):
            page.goto(f"{site.url}/{address}")
            expect(page.locator(ready).first).to_be_visible()
            look_light_and_dark(page, name)
        page.goto(f"{site.url}/c/{S}/ecrire")
        expect(page.get_by_text("L'alerte")).to_be_visible()
        look_light_and_dark(page, "write-empty")
        page.goto(f"{site.url}/c/{S}/")
        identifier = send_story(page)
        expect(page.locator(".reading dl").first).to_be_visible()
        look_light_and_dark(page, "message")
        page.get_by_role("tab", name="Journal").click()
        expect(page.locator(".reading td").first).to_be_visible()
        look_light_and_dark(page, "journal")
        page.goto(f"{site.url}/c/{S}/ecrire")
        page.get_by_role("button", name="RC-EDA", exact=True).click()
        expect(page.locator(".verdict")).to_contain_text("À remplir encore")
        look_light_and_dark(page, "write-blank")
        page.get_by_role("button", name="Envoyer").click()
        expect(page.locator(".verdict")).to_contain_text("2 erreurs")
        look_light_and_dark(page, "write-wrong")
        page.get_by_role("button", name="Envoyer").click()
        expect(page.locator(".reading .fault")).to_have_count(2)
        expect(page.locator(".detail")).to_contain_text("↳ hub RS-ERROR 300")
        expect(page.locator(".cause")).to_contain_text("champ obligatoire absent")
        look_light_and_dark(page, "refused")
        page.goto(f"{site.url}/c/{S}/")
        expect(page.locator(".rows li a").first).to_be_visible()
        look_light_and_dark(page, "exchanges")
        page.goto(f"{site.url}/c/{S}/ecrire?again={identifier}")
        expect(page.locator(".verdict")).to_contain_text("Valide")
        look_light_and_dark(page, "write")
        page.goto(f"{site.url}/verifier")
        page.locator(".cm-content").fill('{"createCase": {"caseId": 5}}')
        expect(page.get_by_text("5 erreurs")).to_be_visible()
        look_light_and_dark(page, "check")
        page.goto(f"{site.url}/exploitation")
        expect(page.locator("#health")).to_contain_text("Les messages passent")
        look_light_and_dark(page, "overview")
        go_to(page, "Messages")
        expect(page.locator("#search td").first).to_be_visible()
        look_light_and_dark(page, "operations")
        page.goto(f"{site.url}/exploitation?id=nobody")
        expect(page.get_by_text("Rien ne correspond.")).to_be_visible()
        look_light_and_dark(page, "operations-empty")


def weight_bytes(context: BrowserContext, address: str, ready: str) -> int:
    """Return the number of bytes that a first visit of this page downloads."""
    page = context.new_page()
    session, came = context.new_cdp_session(page), []
    session.send("Network.enable")
    session.send("Network.setCacheDisabled", {"cacheDisabled": True})
    session.on("Network.loadingFinished", lambda event: came.append(event["encodedDataLength"]))
    page.goto(address)
    expect(page.locator(ready).first).to_be_visible()
    page.wait_for_load_state("networkidle" if "/c/" not in address else "load")
    page.close()
    return round(sum(came))


def test_web_ui_pages_stay_within_their_download_size_limit(site: Site, browser: Browser) -> None:
    with window(browser) as context:
        with enter(context, site.invite(S)) as page:
            say(page, S, A)
        first = weight_bytes(context, f"{site.url}/c/{S}/", ".rows li")
        writing = weight_bytes(context, f"{site.url}/c/{S}/ecrire", ".cards button")
        print(f"first page {first / 1024:.0f} KB, Écrire {writing / 1024:.0f} KB")
        assert first <= FIRST_PAGE_BYTES
        assert writing <= WRITING_BYTES


def test_the_web_ui_lists_each_of_many_messages_once_with_five_pages_open(
    site: Site, browser: Browser, scale: Scale
) -> None:
    sdis, sent = site.hub.party(S), scale(600, 3000)
    with window(browser) as context:
        pages = [enter(context, site.invite(S, A))]
        for client in (A, S, A, S):
            pages.append(context.new_page())
            pages[-1].goto(f"{site.url}/c/{client}/")
        before = [shown(page) for page in pages]
        wanted: set[str] = set()
        for _ in range(sent):
            message = sdis.message(A)
            wanted.add(str(message["distributionID"]))
            sdis.publish(message)
        assert sdis.amqp.confirm()
        for page, already in zip(pages, before, strict=True):
            expect(page.locator(".filters button").first).to_have_text(f"Tous {already + sent}")
            assert page.evaluate("document.querySelectorAll('*').length") <= 2000
        listed, oldest = [], "inf"
        while found := context.request.get(f"{site.url}/api/c/{A}/messages?before={oldest}").json()[
            "messages"
        ]:
            listed += [message["id"] for message in found]
            oldest = str(min(message["at"] for message in found))
        assert len(listed) == len(set(listed)) and wanted <= set(listed)


def shown(page: Page) -> int:
    """Return the number of messages in the page's list."""
    expect(page.locator(".filters button").first).to_contain_text("Tous")
    return int((page.locator(".filters button").first.inner_text().split() + ["0"])[1])
