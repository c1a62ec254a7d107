"""The acceptance book's page off its usual path: looking around, two runs, a step played again."""

import json
import subprocess
from contextlib import closing

import pytest
from playwright.sync_api import expect

from router.core.directory.clients import Client
from router.settings.config import load_config
from tests.support.browser import look, window
from tests.support.hub import FENCE
from tests.support.ihm import HEALTH_ROBOT, enter, running_site
from tests.support.needs import PDF_READER, need
from tests.support.pages import Guest
from tests.support.recette import PACK, let_time_pass, upload_book
from tests.support.waiting import wait_until
from web.sandbox import stories
from web.sandbox.recette.store import RunStore
from web.sandbox.recette.verdicts import LATE_SECONDS

VENDOR = "fr.health.samu940"
API = f"/api/c/{VENDOR}/recette"
CASES = {
    "Trois étapes": [
        ("send", "chest-case"),
        ("receive", "chest-request"),
        ("send", "chest-answer"),
    ],
    "Deux étapes": [("send", "chest-case"), ("send", "chest-update")],
    "Commenté": [("receive", "chest-case")],
    "Premier": [("send", "chest-case")],
    "Second": [("send", "chest-case")],
    "En pause": [("send", "chest-case")],
    "Joué": [("send", "chest-case"), ("receive", "chest-request")],
    "Attendu": [("send", "chest-case")],
    "Quitté": [("send", "chest-case")],
    "Laissé": [("send", "chest-case")],
    "Fini": [("send", "chest-case")],
    "Réussi": [("send", "chest-case")],
    "Abandonné": [("send", "chest-case"), ("send", "chest-update")],
}


@pytest.fixture(scope="module")
def site(cluster, tmp_path_factory):
    clients = [Client(each, test=True) for each in (VENDOR, HEALTH_ROBOT, FENCE)]
    with running_site(cluster, tmp_path_factory.mktemp("hub"), "recette-actions", clients) as made:
        yield made


@pytest.fixture(scope="module")
def guest(site):
    guest = Guest(site.invite(VENDOR))
    guest.ask(f"/api/c/{VENDOR}/player", b"software")
    upload_book(guest, VENDOR, CASES)
    return guest


@pytest.fixture(scope="module")
def software(site):
    return site.hub.party(VENDOR)


@pytest.fixture
def page(site, guest, browser):
    with window(browser, "ERR_FAILED", bypass_csp=True) as context:
        yield enter(context, site.invite(VENDOR))


def press(page, name):
    page.get_by_role("button", name=name).click()


def open_case(page, site, button):
    """Press a button in the list of cases, and return the id of the run that opens."""
    page.goto(f"{site.url}/recette/{VENDOR}/")
    press(page, button)
    expect(page.locator(".step h2")).to_be_visible()
    return page.url.rpartition("/")[2]


def stored(guest, run_id):
    return json.loads(guest.ask(f"{API}/runs/{run_id}"))


def send_awaited(software, guest, run_id, **changes):
    run = stored(guest, run_id)
    awaited = run["steps"][run["at"]]["awaited"]
    content = {root: body | changes for root, body in awaited["example"].items()}
    software.send(stories.wrap(content, PACK, VENDOR, HEALTH_ROBOT, awaited["kind"]))


def go_on_after(page, event, heading):
    expect(page.locator(".events")).to_contain_text(event)
    press(page, "Suivant")
    expect(page.locator(".step h2")).to_contain_text(heading)


def test_looking_at_a_later_or_an_earlier_step_changes_nothing_in_the_run(
    site, guest, software, page
):
    run_id = open_case(page, site, "Jouer Trois étapes")
    before = stored(guest, run_id)
    press(page, "Étape 2,")
    expect(page.locator(".work")).to_contain_text("n'a pas commencé")
    look(page, "recette-looking", "light")
    assert stored(guest, run_id)["changed_at"] == before["changed_at"]

    press(page, "Étape en cours")
    send_awaited(software, guest, run_id)
    go_on_after(page, "✓ reçu", "2 ·")
    about = json.loads(software.take("message").body)["distributionID"]
    software.send(software.message(HEALTH_ROBOT, "Ack", about=about))
    expect(page.locator(".events")).to_contain_text("acquitté en")
    press(page, "Tout le reste est juste")
    expect(page.locator(".step h2")).to_contain_text("3 ·")

    press(page, "Étape 1,")
    expect(page.locator(".step h2")).to_contain_text("1 ·")
    send_awaited(software, guest, run_id)
    expect(page.locator(".verdict-now")).to_have_text("✓ conforme")


def test_of_two_waiting_runs_the_resumed_one_gets_the_message_and_the_other_says_it_is_paused(
    site, guest, software, page
):
    first = open_case(page, site, "Jouer Premier")
    other_tab = page.context.new_page()
    second = open_case(other_tab, site, "Jouer Second")
    expect(page.locator(".step")).to_contain_text("en pause")
    look(page, "recette-paused", "light")

    assert open_case(page, site, "Reprendre Premier") == first
    expect(other_tab.locator(".step")).to_contain_text("en pause")
    send_awaited(software, guest, first)
    expect(page.locator(".verdict-now")).to_have_text("✓ conforme")
    assert stored(guest, second)["verdict"] == "incomplet"


def send_in_case(software, story, case_id):
    content = stories.content(story, VENDOR, case_id)
    software.send(stories.wrap(content, PACK, VENDOR, HEALTH_ROBOT, "Update"))


def test_a_paused_run_does_not_take_a_message_of_the_played_runs_case(site, guest, software, page):
    paused = open_case(page, site, "Jouer En pause")
    played = open_case(page, site, "Jouer Joué")
    send_awaited(software, guest, played)
    expect(page.locator(".events")).to_contain_text("✓ reçu")
    send_in_case(software, "chest-case", stored(guest, played)["case_id"])
    expect(page.locator(".work")).to_contain_text("aucune étape ne demande")
    page.goto(f"{site.url}/recette/{VENDOR}/{paused}")
    expect(page.locator(".step")).to_contain_text("en pause")
    expect(page.locator(".verdict-now")).to_have_text("○ incomplet")


def test_a_script_is_asked_for_a_paused_runs_message_only_once_that_is_resumed(site, guest, page):
    paused = open_case(page, site, "Jouer Attendu")
    given_up = open_case(page, site, "Jouer Quitté")
    guest.ask(f"{API}/runs/{given_up}", b'{"action": "close"}')
    current = stored(guest, "current")
    assert current["id"] == paused and "awaited" not in current["steps"][0]
    assert "awaited" in stored(guest, paused)["steps"][0]  # the page still lists the values

    open_case(page, site, "Reprendre Attendu")
    assert "awaited" in stored(guest, f"current?after={current['changed_at']}")["steps"][0]


def test_the_english_pages_name_a_steps_verdict_and_say_that_a_run_was_given_up(site, guest, page):
    open_case(page, site, "Jouer Laissé")
    page.get_by_role("button", name="English").click()
    expect(page.get_by_role("button", name="Step 1, not finished")).to_be_visible()
    page.once("dialog", lambda question: question.accept())
    press(page, "Give up")
    expect(page.locator(".verdict-now")).to_have_text("○ not finished, given up")
    look(page, "recette-given-up", "light")
    page.goto(f"{site.url}/recette/{VENDOR}/")
    row = page.locator(".cases li", has_text="Laissé")
    expect(row).to_contain_text("not finished, given up")
    row.scroll_into_view_if_needed()
    look(page, "recette-list-given-up", "light")


def test_a_finished_run_keeps_its_verdict_which_the_hub_confirms_once_it_is_fixed(
    site, guest, software, page
):
    need(PDF_READER)
    run_id = open_case(page, site, "Jouer Fini")
    send_awaited(software, guest, run_id)
    expect(page.locator(".ending")).to_contain_text("Le verdict sera fixé à")
    report_id = json.loads(guest.ask(f"{API}/report.json?run={run_id}"))["id"]
    send_in_case(software, "chest-arrived", stored(guest, run_id)["case_id"])
    expect(page.locator(".events")).to_contain_text("n'était pas attendu")
    expect(page.locator(".verdict-now")).to_have_text("✓ conforme")
    look(page, "recette-ended", "light")
    last_folded_value = page.locator(".work details .values b").last.text_content()
    pdf = subprocess.run(["pdftotext", "-", "-"], input=page.pdf(), capture_output=True)
    assert "".join(last_folded_value.split()) in "".join(pdf.stdout.decode().split())

    page.goto(f"{site.url}/rapport/")
    look(page, "recette-id-form", "light")
    page.get_by_label("Identifiant du rapport").fill(report_id.replace("-", "").lower())
    press(page, "Confirmer")
    expect(page.locator(".verdict")).to_contain_text("Pas encore confirmé")
    look(page, "recette-not-yet-confirmed", "light")
    with closing(RunStore(load_config(site.hub.config, {}).ihm.file)) as store:
        let_time_pass(store, run_id, LATE_SECONDS)
    page.reload()
    expect(page.locator(".verdict")).to_have_text("Verdict : conforme")


def test_a_passed_case_keeps_its_result_while_it_is_played_again_and_after_that_is_given_up(
    site, guest, software, page
):
    passed = open_case(page, site, "Jouer Réussi")
    send_awaited(software, guest, passed)
    expect(page.locator(".verdict-now")).to_have_text("✓ conforme")
    assert open_case(page, site, "Jouer Réussi") != passed
    look(page, "recette-give-up", "light")
    other_tab = page.context.new_page()
    other_tab.goto(f"{site.url}/recette/{VENDOR}/")
    row = other_tab.locator(".cases li", has_text="Réussi")
    expect(row).to_contain_text("✓ conforme")
    expect(row).to_contain_text("Reprendre")
    assert passed in other_tab.get_by_text("Rapport du cahier").get_attribute("href")

    page.once("dialog", lambda question: question.accept())
    press(page, "Abandonner")
    expect(page.locator(".ending")).to_contain_text("son verdict est fixé")
    other_tab.reload()
    expect(row).to_contain_text("✓ conforme")
    expect(row).not_to_contain_text("Reprendre")


def test_a_step_that_is_played_again_with_another_case_makes_the_run_incomplete(
    site, guest, software, page
):
    run_id = open_case(page, site, "Jouer Deux étapes")
    send_awaited(software, guest, run_id)
    go_on_after(page, "✓ reçu", "2 ·")
    send_awaited(software, guest, run_id)
    expect(page.locator(".verdict-now")).to_have_text("✓ conforme")

    press(page, "Étape 1,")
    page.once("dialog", lambda question: question.accept())
    press(page, "Recommencer")
    expect(page.locator(".events")).to_contain_text("nous attendons")
    send_awaited(software, guest, run_id, caseId=f"{VENDOR}.OTHER")
    expect(page.locator(".step")).to_contain_text(f"{VENDOR}.OTHER")
    expect(page.locator(".verdict-now")).to_have_text("○ incomplet")


def test_a_double_click_starts_one_run_which_is_given_up_only_after_a_question(site, guest, page):
    page.goto(f"{site.url}/recette/{VENDOR}/")
    page.get_by_role("button", name="Jouer Abandonné").dblclick()
    expect(page.locator(".step h2")).to_be_visible()
    first = page.url.rpartition("/")[2]

    page.go_back()
    page.once("dialog", lambda question: question.dismiss())
    with page.expect_event("dialog"):
        press(page, "Jouer Abandonné")
    assert not stored(guest, first)["is_closed"]

    page.once("dialog", lambda question: question.accept())
    assert open_case(page, site, "Jouer Abandonné") != first
    assert stored(guest, first)["is_closed"]


def test_a_typed_text_outlives_a_reload_and_is_stored_once_the_server_is_back(site, guest, page):
    run_id = open_case(page, site, "Jouer Commenté")
    page.get_by_role("button", name="faux").first.click()
    comment = page.locator("input.comment")
    page.route(
        "**/runs/*", lambda route: route.abort() if route.request.post_data else route.fallback()
    )
    comment.fill("Affiche SNP")
    page.get_by_label("Logiciel et version").fill("Régul 3")
    page.reload()
    expect(page.locator(".actions")).to_contain_text("ne répond pas")
    expect(comment).to_have_value("Affiche SNP")

    page.unroute("**/runs/*")
    wait_until("the texts are stored", lambda: stored(guest, run_id)["software"] == "Régul 3")
    assert stored(guest, run_id)["steps"][0]["values"][0]["comment"] == "Affiche SNP"

    page.once("dialog", lambda question: question.dismiss())
    with page.expect_event("dialog") as asked:
        press(page, "Recommencer")
    assert "seront effacés" in asked.value.message
    expect(comment).to_have_value("Affiche SNP")
