"""The operators' search page: what it shows of a message, and what its controls do."""

import time
from collections.abc import Iterator
from datetime import UTC, datetime
from urllib.parse import parse_qsl, urlencode, urlsplit

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.support.browser import look, window
from tests.support.hub import A, B, S
from tests.support.ihm import REAL, Site, enter, send_story

MISTYPED = "fr.health.hub.samu001"
"""An address that looks like that of `REAL`."""


@pytest.fixture
def page(site: Site, browser: Browser) -> Iterator[Page]:
    with window(browser, "ERR_FAILED", "status of 40", timezone_id="UTC") as context:
        yield enter(context, site.invite(S, A, operator=True))


def search(page: Page, address: str, rows: int) -> None:
    """Open a search, again and again until the watch has the messages."""
    for _ in range(100):
        page.goto(address)
        expect(page.locator(".searched").first).to_be_visible()
        if page.locator("#search td button").count() == rows:
            return
        page.wait_for_timeout(200)
    expect(page.locator("#search td button")).to_have_count(rows)


def field_time(at: float) -> str:
    return f"{datetime.fromtimestamp(at, UTC):%Y-%m-%dT%H:%M}"


@pytest.mark.ci
def test_message_stages_and_states_are_shown_in_the_language_of_the_page(
    site: Site, page: Page
) -> None:
    identifier = send_story(page)
    page.get_by_role("tab", name="Journal").click()
    expect(page.get_by_role("tabpanel")).to_contain_text("transmis et confirmé")
    page.goto(f"{site.url}/exploitation?start=2020-01-01T00:00&until=2020-01-02T00:00")
    expect(page.locator(".searched")).to_contain_text("n'a rien de cette période")
    expect(page.locator("#search")).not_to_contain_text("Rien ne correspond")
    page.goto(f"{site.url}/exploitation?id={identifier}")
    page.locator("#search td button").first.click()
    expect(page.locator("#search table")).to_contain_text("transmis et confirmé")
    expect(page.locator(".searched").first).to_contain_text("recherche dans hubex watch du ")
    page.get_by_role("button", name="English").click()
    expect(page.locator(".searched").first).to_contain_text("searched hubex watch from ")
    page.locator("#search td button").first.click()
    expect(page.locator("#search table")).to_contain_text("forwarded and confirmed")


def test_a_mistyped_address_is_shown_as_it_was_written(site: Site, page: Page) -> None:
    sender = site.hub.party(S)
    sender.send(wrong := sender.message(MISTYPED))
    sender.send(right := sender.message(REAL))
    search(page, f"{site.url}/exploitation/messages?id={wrong['distributionID']}", 1)
    row = page.locator("#search td button")
    expect(row).to_have_text(f"SDIS 50 → {MISTYPED}")
    expect(page.locator("#search .badge")).to_contain_text("refusé 501")
    row.click()
    expect(page.locator("#search table")).to_contain_text(f"{S} → {MISTYPED}")
    look(page, "search-mistyped", "light")
    search(page, f"{site.url}/exploitation/messages?id={right['distributionID']}", 1)
    expect(row).to_have_text("SDIS 50 → SAMU 001")


def test_a_period_counts_from_the_start_and_a_state_is_found_at_any_age(
    site: Site, page: Page
) -> None:
    site.hub.party(B).send(site.hub.party(B).message("fr.health.nobody"))
    own = f"{site.url}/exploitation/messages?from={B}"
    search(page, own, 1)
    page.get_by_label("Depuis").fill(field_time(time.time() - 1800))
    expect(page.get_by_label("Pendant").locator(":checked")).to_have_text("jusqu'à la fin")
    page.get_by_label("Pendant").select_option("600")
    page.get_by_role("button", name="Chercher").click()
    expect(page.locator(".searched")).to_contain_text("n'a rien de cette période")
    page.get_by_label("Pendant").select_option("3600")
    page.get_by_role("button", name="Chercher").click()
    expect(page.locator("#search td button")).to_have_count(1)
    page.go_back()
    expect(page.get_by_label("Pendant")).to_have_value("600")
    expect(page.locator(".searched")).to_contain_text("n'a rien de cette période")

    page.goto(f"{own}&state=refused")
    expect(page.locator("#search td button")).to_have_count(1)
    expect(page.locator(".searched")).to_contain_text("rien de plus ancien n'y est gardé")


def test_a_cut_list_leads_to_the_older_messages(site: Site, page: Page) -> None:
    sender = site.hub.party(A)
    own = f"{site.url}/exploitation/messages?from={A}&state=refused"
    for count, name in enumerate(("oldest", "middle", "newest"), 1):
        sender.send(sender.message(f"fr.health.{name}"))
        search(page, own, count)
    rows = page.locator("#search td button")
    page.goto(f"{own}&most=2")
    expect(rows).to_contain_text(["newest", "middle"])
    link = page.get_by_role("link", name="Messages plus anciens")
    asked = dict(parse_qsl(urlsplit(link.get_attribute("href")).query))
    assert (asked["from"], asked["state"]) == (A, "refused")
    assert datetime.fromisoformat(f"{asked['until']}Z") <= datetime.now(UTC)
    # Without the test's limit, because all three may be of one second.
    page.goto(f"{site.url}/exploitation/messages?{urlencode(asked | {'most': 9})}")
    expect(rows.last).to_contain_text("oldest")


def test_a_search_says_that_the_server_is_away(site: Site, page: Page) -> None:
    page.goto(f"{site.url}/exploitation/messages")
    expect(page.locator(".searched")).to_be_visible()
    page.route("**/api/operations*", lambda route: route.abort())
    page.get_by_role("button", name="Chercher").click()
    expect(page.get_by_role("alert")).to_contain_text("Le serveur de ces pages ne répond pas")


def test_a_mistyped_page_is_a_page_and_an_open_one_closes_after_a_revocation(
    site: Site, page: Page
) -> None:
    page.goto(f"{site.url}/exploitation/mesages")
    expect(page.get_by_role("heading", name="Cette page ne s'ouvre pas")).to_be_visible()
    page.goto(f"{site.url}/c/{S}/erreurs")
    expect(page.locator("main form")).to_be_visible()
    site.hub.hubex("ihm", "revoke", "essai", "--config", str(site.hub.config))
    page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
    expect(page.get_by_role("heading", name="Bienvenue")).to_be_visible()
