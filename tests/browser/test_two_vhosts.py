"""A page that plays a client which receives on two vhosts."""

import json

import pytest
from playwright.sync_api import expect

from router.core.directory.clients import Client
from tests.support.browser import window
from tests.support.hub import FENCE
from tests.support.ihm import enter, running_site
from tests.support.pages import Guest
from tests.support.recette import PACK
from web.sandbox import stories

SAMU, SDIS, CONVERTED = "fr.health.samu940", "fr.fire.sdis94", "fr.health.samu140"
HEALTH, FIRE = "two", "two-fire"


@pytest.fixture(scope="module")
def site(cluster, tmp_path_factory):
    clients = (
        Client(SAMU, test=True, vhosts=(HEALTH, FIRE)),
        Client(SDIS, test=True, vhosts=(FIRE,)),
        Client(CONVERTED, test=True, vhosts=(HEALTH,)),
        Client(FENCE, test=True, vhosts=(HEALTH,)),
    )
    others = [{"name": FIRE, "pack": "v3", "perimeter": "15-18"}]
    folder = tmp_path_factory.mktemp("hub")
    with running_site(cluster, folder, HEALTH, clients, other_vhosts=others) as made:
        yield made


@pytest.fixture
def page(site, browser):
    with window(browser, bypass_csp=True) as context:
        page = enter(context, site.invite(SAMU))
        page.goto(f"{site.url}/c/{SAMU}@{HEALTH}/")
        yield page


def test_a_page_reads_and_acknowledges_a_message_that_arrives_on_the_other_vhost(site, page):
    body = stories.wrap(stories.content("fire-call", SDIS), PACK, SDIS, SAMU, "Report")
    Guest(site.invite(SDIS)).ask(f"/api/c/{SDIS}/messages", body)
    row = page.locator(f'.rows a[title="{json.loads(body)["distributionID"]}"]')
    row.click()
    page.get_by_role("button", name="Acquitter", exact=True).click()
    expect(row).to_contain_text("acquitté")


def test_the_report_about_an_unreadable_body_is_listed_as_delivered(site, page):
    Guest(site.invite(SAMU)).ask(f"/api/c/{SAMU}@{HEALTH}/messages", b"not json")
    report = page.locator(".rows a", has_text="UNRECOGNIZED_MESSAGE_FORMAT")
    expect(report).to_contain_text("déposé")


def test_a_converted_case_shows_as_cancelled_although_its_notes_stay_in_the_health_service(
    site, page
):
    body = stories.wrap(stories.content("fire-call", SDIS), PACK, SDIS, CONVERTED, "Report")
    Guest(site.invite(SDIS)).ask(f"/api/c/{SDIS}/messages", body)
    page = enter(page.context, site.invite(CONVERTED))
    page.locator(".rows a").first.click()
    page.get_by_role("link", name="Annuler le dossier").click()
    expect(page.locator(".verdict [role=status]")).to_contain_text("Valide")
    page.get_by_role("button", name="Envoyer", exact=True).click()
    expect(page.locator(".case dl")).to_contain_text("annulé")
