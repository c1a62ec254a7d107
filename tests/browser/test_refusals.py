"""What the pages say of a message that the hub refuses: before it is sent, to its sender, and to
its recipient."""

import json
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.support.browser import look, window
from tests.support.hub import A, S
from tests.support.ihm import NEW, REAL, Site, enter, say
from tests.support.messages import encoded, inner
from tests.support.waiting import wait_until


@pytest.fixture(scope="module")
def page(site: Site, browser: Browser) -> Iterator[Page]:
    """Open the pages as a guest of three clients.

    They are a health client operated from the page, one operated by software, and a fire service.
    """
    with window(browser, bypass_csp=True) as context:
        opened = enter(context, site.invite(A, NEW, S))
        assert context.request.post(f"{site.url}/api/c/{NEW}/player", data="software").ok
        yield opened


def draft(site: Site, page: Page, sender: str, to: str, story: str = "fire-call") -> Any:
    return page.request.get(f"{site.url}/api/c/{sender}/draft?story={story}&to={to}").json()


def open_sent(site: Site, page: Page, message: Any) -> None:
    """Send a message by the page of A, and open it."""
    sent = page.request.post(f"{site.url}/api/c/{A}/messages", data=json.dumps(message)).json()[
        "id"
    ]
    page.goto(f"{site.url}/c/{A}/m/{quote(sent, safe='')}")


def test_the_web_ui_shows_the_field_errors_of_a_refused_message_sent_by_client_software(
    site: Site, page: Page
) -> None:
    software, wrong = site.hub.party(NEW), draft(site, page, NEW, A)
    case = inner(wrong)["createCase"]
    case["location"]["country"], case["creation"], case["Dupont"] = "Absurdie", "hier", 1
    del case["caseId"]
    page.goto(f"{site.url}/c/{NEW}/")
    software.send(encoded(wrong))
    page.locator(f'.rows a[title="{wrong["distributionID"]}"]').click()
    faults = page.locator(".detail .why li")
    expect(faults).to_have_count(4)
    expect(faults.filter(has_text="createCase.location.country")).to_contain_text(
        "Pays : code hors"
    )
    assert "Dupont" not in site.written() and "Absurdie" not in site.written()
    look(page, "refused-from-software", "light")
    page.set_viewport_size({"width": 1280, "height": 800})
    software.send(b"no JSON, and no id")
    page.locator('.rows a[title*="sans-id"]').click()
    expect(faults).to_contain_text(["JSON"])
    reports = [software.take("info") for _ in range(2)]
    assert b"Dupont" in reports[0].body, "the page has left them to the software"


def test_the_web_ui_shows_the_full_error_report_for_a_message_id_with_a_slash(
    site: Site, page: Page
) -> None:
    wrong = draft(site, page, A, S)
    wrong["distributionID"] += "/1/ack"
    inner(wrong)["createCase"]["caseNumber"] = "misspelt"
    open_sent(site, page, wrong)
    expect(page.locator(".detail .why li")).to_contain_text(
        ["createCase.caseNumber : champ inconnu"]
    )


def test_the_web_ui_hides_a_refused_message_from_its_recipient(site: Site, page: Page) -> None:
    secret = draft(site, page, A, S, "chest-case")
    open_sent(site, page, secret)
    expect(page.locator(".detail .why")).to_contain_text("réservé aux acteurs de santé")
    later = say(page, A, S)
    page.goto(f"{site.url}/c/{S}/")
    expect(page.locator(f'.rows a[title="{later}"]')).to_be_visible()
    assert secret["distributionID"] not in page.request.get(f"{site.url}/api/c/{S}/messages").text()
    assert (
        page.request.get(f"{site.url}/api/c/{S}/messages/{secret['distributionID']}").status == 404
    )


def test_a_web_ui_user_can_neither_select_nor_send_to_a_production_client(
    site: Site, page: Page
) -> None:
    peers = page.request.get(f"{site.url}/api/c/{A}/peers").json()
    assert S in peers and REAL not in peers
    fire = draft(site, page, A, REAL)
    fire["distributionStatus"] = inner(fire)["status"] = "Actual"
    open_sent(site, page, fire)
    expect(page.locator(".detail .why")).to_contain_text(f"{REAL} un client réel")
    assert site.hub.admin.depth(site.hub.party(REAL).inbox("message")) == 0


def test_the_compose_page_shows_why_the_hub_would_refuse_a_message_instead_of_calling_it_valid(
    site: Site, page: Page
) -> None:
    page.goto(f"{site.url}/c/{A}/ecrire?to={S}")
    for message, cause in (
        (draft(site, page, A, S, "chest-case"), "réservé aux acteurs de santé"),
        (
            draft(site, page, A, S) | {"dateTimeExpires": "2020-01-01T00:00:00+01:00"},
            "dateTimeExpires est passé",
        ),
        (draft(site, page, A, S) | {"distributionID": "mine"}, "distributionID doit commencer"),
        (draft(site, page, A, S) | {"senderID": "fr.health.samu999"}, "senderID doit être"),
        (draft(site, page, A, REAL), "client réel"),
    ):
        page.set_input_files(
            "input[type=file]", {"name": "a.json", "mimeType": "", "buffer": encoded(message)}
        )
        expect(page.locator(".verdict")).to_contain_text(cause)
        expect(page.locator(".verdict")).not_to_contain_text("Valide")
        warnings = page.request.post(f"{site.url}/api/check", data=encoded(message)).json()[
            "warnings"
        ]
        assert cause in warnings[-1]["message"]
    look(page, "would-be-refused", "light")


def test_a_real_refusal_appears_among_the_errors_of_its_senders_guest_only(
    site: Site, page: Page, browser: Browser
) -> None:
    wrong = draft(site, page, A, S)
    inner(wrong)["createCase"]["creation"] = "hier"
    open_sent(site, page, wrong)

    def fields(guest: Page) -> list[str]:
        return [row["field"] for row in guest.request.get(f"{site.url}/api/errors").json()["rows"]]

    wait_until("the watch has counted the refusal", lambda: "creation" in fields(page))
    page.goto(f"{site.url}/c/{A}/erreurs")
    expect(page.get_by_role("link", name="creation").first).to_be_visible()
    with window(browser) as context:
        assert "creation" not in fields(enter(context, site.invite(S, name="other")))
