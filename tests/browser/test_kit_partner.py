"""The pages beside the kit's Python program, which connects by mutual TLS."""

import json

import pytest
from playwright.sync_api import expect

from router.core.directory.clients import Client
from tests.support.browser import window
from tests.support.hub import FENCE
from tests.support.ihm import HEALTH_ROBOT, enter, running_site
from tests.support.kit import python, running, written
from tests.support.pages import Guest
from tests.support.recette import PACK, upload_book
from web.sandbox import stories

BY_PAGE, KIT = "fr.health.samu940", "fr.health.samu610"


@pytest.fixture(scope="module")
def site(tls_cluster, tmp_path_factory):
    clients = [Client(each, test=True) for each in (BY_PAGE, HEALTH_ROBOT, FENCE)]
    for client in clients:
        tls_cluster.certificates.client(client.id)
    with running_site(tls_cluster, tmp_path_factory.mktemp("hub"), "kit-partner", clients) as made:
        yield made


@pytest.fixture(scope="module")
def start_kit(site):
    """Return a function that runs the kit's program, which sends one message when it starts."""
    folder = written(site.hub, KIT, "--test")
    command = python(folder, False)

    def start(content=None, recipient="", kind="Report"):
        if content is None:
            return running(folder, *command)
        (folder / "message.json").write_bytes(stories.wrap(content, PACK, KIT, recipient, kind))
        return running(folder, *command, "message.json")

    return start


def test_a_page_and_the_kit_exchange_the_messages_of_a_case_and_acknowledge_them(
    site, start_kit, browser
):
    case_id = f"{KIT}.EXCHANGE"
    guest = Guest(site.invite(BY_PAGE))
    with (
        window(browser, bypass_csp=True) as context,
        start_kit(stories.content("chest-case", KIT, case_id), BY_PAGE) as program,
    ):
        page = enter(context, site.invite(BY_PAGE))
        page.locator('.rows a[title^="' + KIT + '_"]').click()
        page.get_by_role("button", name="Acquitter", exact=True).click()
        program.wait("acquitté")

        request = stories.content("chest-request", BY_PAGE, case_id)
        body = stories.wrap(request, PACK, BY_PAGE, KIT, "Report")
        guest.ask(f"/api/c/{BY_PAGE}/messages", body)
        sent = json.loads(body)["distributionID"]
        assert sent in program.wait("reçu message")[0]
        expect(page.locator(".timeline li", has_text="→ SAMU 61")).to_contain_text("acquitté")


def test_the_kit_passes_an_acceptance_case_in_which_it_sends_and_receives(site, start_kit, browser):
    guest = Guest(site.invite(KIT))
    upload_book(guest, KIT, {"Avec le kit": [("send", "chest-case"), ("receive", "chest-request")]})
    with window(browser, bypass_csp=True) as context:
        page = enter(context, site.invite(KIT))
        page.on("dialog", lambda question: question.accept())
        page.goto(f"{site.url}/recette/{KIT}/")
        page.get_by_role("button", name="Jouer Avec le kit").click()
        example = json.loads(page.locator(".work pre").text_content())
        with start_kit() as program:
            program.wait("acquitté")
            expect(page.locator(".events")).to_contain_text("Un exemple du kit est arrivé")
        with start_kit(example, HEALTH_ROBOT) as program:
            program.wait("acquitté")
            expect(page.locator(".events")).to_contain_text("par le logiciel de l'éditeur")
            page.get_by_role("button", name="Suivant").click()
            expect(page.locator(".events")).to_contain_text("acquitté en")
        page.get_by_role("button", name="Tout le reste est juste").click()
        expect(page.locator(".verdict-now")).to_have_text("✓ conforme")
