"""A page that plays a client which receives on two vhosts, or whose messages are converted."""

import json
import re

import pytest
from playwright.sync_api import expect

from router.core.directory.clients import Client
from tests.support.browser import look, window
from tests.support.hub import FENCE
from tests.support.ihm import FIRE_ROBOT, HEALTH_ROBOT, enter, running_site
from tests.support.messages import encoded, inner
from tests.support.pages import Guest
from tests.support.recette import PACK
from tests.support.waiting import wait_until
from web.sandbox import stories

SAMU, SDIS, CONVERTED = "fr.health.samu940", "fr.fire.sdis94", "fr.health.samu140"
HEALTH, FIRE = "two", "two-fire"


@pytest.fixture(scope="module")
def site(cluster, tmp_path_factory):
    clients = (
        Client(SAMU, test=True, vhosts=(HEALTH, FIRE)),
        Client(SDIS, test=True, vhosts=(FIRE,)),
        Client(CONVERTED, test=True, vhosts=(HEALTH,)),
        Client(HEALTH_ROBOT, test=True, vhosts=(HEALTH,)),
        Client(FIRE_ROBOT, test=True, vhosts=(FIRE,)),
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


@pytest.fixture
def converted_page(site, browser):
    with window(browser, bypass_csp=True) as context:
        yield enter(context, site.invite(CONVERTED))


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
    report.click()
    expect(page.locator(".reading")).to_contain_text("ligne 1")
    expect(page.locator(".reading")).not_to_contain_text("line 1")


def test_a_converted_case_shows_as_cancelled_although_its_notes_stay_in_the_health_service(
    site, converted_page
):
    body = stories.wrap(stories.content("fire-call", SDIS), PACK, SDIS, CONVERTED, "Report")
    Guest(site.invite(SDIS)).ask(f"/api/c/{SDIS}/messages", body)
    page = converted_page
    page.locator(".rows a").first.click()
    page.get_by_role("link", name="Annuler le dossier").click()
    expect(page.locator(".verdict [role=status]")).to_contain_text("Valide")
    page.get_by_role("button", name="Envoyer", exact=True).click()
    expect(page.locator(".case dl")).to_contain_text("annulé")
    for place in (".detail", ".rows"):
        expect(page.locator(f"{place} .ending")).to_have_text("annulé")
    look(page, "case-ended", "light")


def send(page):
    expect(page.locator(".verdict [role=status]")).to_contain_text("Valide")
    page.get_by_role("button", name="Envoyer", exact=True).click()
    page.wait_for_url(re.compile("/m/"))


def open_file(site, page, body, to):
    page.goto(f"{site.url}/c/{CONVERTED}/ecrire")
    page.set_input_files("input[type=file]", {"name": "a", "mimeType": "", "buffer": body})
    expect(page.locator(".verdict [role=status]")).to_contain_text("Valide")
    page.get_by_label("À qui").select_option(to)


def test_one_id_that_is_sent_to_two_robots_has_the_copy_and_the_state_of_each(site):
    guest, software = Guest(site.invite(CONVERTED)), site.hub.party(CONVERTED)
    message = json.loads(stories.message("chest-case", PACK, CONVERTED, HEALTH_ROBOT))
    first = message["distributionID"]
    second = f"{first}@{FIRE_ROBOT}"
    case_id = inner(message)["createCaseHealth"]["caseId"]

    def ask(path):
        return json.loads(guest.ask(f"/api/c/{CONVERTED}/{path}"))

    def acknowledged():
        listed = ask(f"cases/{case_id}")["messages"]
        return sum(each["id"] == first and each["state"] == "acknowledged" for each in listed)

    software.send(message)
    wait_until("the first robot has answered", lambda: acknowledged() == 1)
    message["descriptor"]["explicitAddress"]["explicitAddressValue"] = FIRE_ROBOT
    software.send(message)
    wait_until("the second robot has answered", lambda: acknowledged() == 2)

    for name, robot, victims in ((first, HEALTH_ROBOT, 1), (second, FIRE_ROBOT, 0)):
        shown = ask(f"messages/{name}")
        assert [each["sender"] for each in shown["answers"]] == [robot]
        assert len(ask(f"cases/{case_id}?message={name}")["state"]["victims"]) == victims
    assert [each["model"] for each in shown["conversion"]["arrived"]] == ["RC-EDA"]


def test_a_file_that_is_sent_to_two_robots_shows_what_arrived_at_each(site, converted_page):
    page = converted_page
    body = stories.message("chest-case", PACK, CONVERTED, HEALTH_ROBOT)
    open_file(site, page, PACK.xml.write_message(body), FIRE_ROBOT)
    expect(page.locator(".preview")).to_contain_text(re.compile(r"Patient\S* patient"))
    send(page)
    expect(page.locator(".way .acknowledged")).to_be_visible()
    open_file(site, page, body, HEALTH_ROBOT)
    expect(page.locator(".used-id")).to_contain_text(re.compile("Robot.SDIS"))
    look(page, "write-used-id", "light")
    send(page)

    expect(page.locator(".why .acknowledged")).to_be_visible()
    expect(page.locator(".conversion .reading")).to_contain_text(["RS-EDA", "RC-EDA"])
    expect(page.locator(".case")).to_contain_text(re.compile("Robot.SDIS"))
    expect(page.locator(".case")).not_to_contain_text("Andréa")
    page.locator(".why").get_by_role("link", name=re.compile("Robot.SAMU")).click()
    expect(page.locator(".case")).to_contain_text(re.compile("Robot.SAMU.*Andréa", re.DOTALL))
    look(page, "namesake", "light")
    page.get_by_role("link", name="Mettre à jour").click()
    expect(page.get_by_label("À qui")).to_have_value(HEALTH_ROBOT)
    expect(page.get_by_role("button", name="Ne rien changer à cette victime")).to_be_visible()
    page.get_by_role("button", name="Page blanche").click()
    page.set_input_files("input[type=file]", {"name": "a", "mimeType": "", "buffer": body})
    page.get_by_role("button", name="En prendre un autre").click()
    expect(page.locator(".used-id")).to_have_count(0)
    page.get_by_role("combobox", name="Nature de fait").first.click()
    page.get_by_role("option", name="tout afficher").click()
    expect(page.locator("[role=listbox] li").nth(100)).to_be_attached()


def test_a_reply_answers_the_request_that_was_open(site, page):
    guest = Guest(site.invite(CONVERTED))
    case_id = f"{CONVERTED}.EXtwo"
    requests = [
        json.loads(stories.message("chest-request", PACK, CONVERTED, SAMU, case_id)) for _ in "12"
    ]
    for number, request in enumerate(requests, 1):
        request["dateTimeSent"] = f"2026-01-12T15:0{number}:00+01:00"
        inner(request)["resourcesRequest"]["request"]["requestId"] += str(number)
        guest.ask(f"/api/c/{CONVERTED}/messages", encoded(request))
    page.locator(f'.rows a[title="{requests[0]["distributionID"]}"]').click()
    expect(page.locator(".timeline a")).to_contain_text(["Demande 1", "Demande 2"])

    acknowledgements = []
    page.on("request", lambda each: "/ack?" in each.url and acknowledgements.append(each))
    page.get_by_role("button", name="Acquitter", exact=True).dblclick()
    expect(page.locator(".way .acknowledged")).to_be_visible()
    assert len(acknowledgements) == 1

    page.get_by_role("link", name="Répondre").click()
    page.get_by_role("button", name="RS-RR").first.click()
    send(page)
    expect(page.locator(".case")).to_contain_text(
        re.compile(r"1\. .*acceptée.*2\. .*sans réponse", re.DOTALL)
    )


def test_an_emsi_and_the_reply_to_it_are_in_the_case_of_its_main_event(site, page):
    page.request.post(f"{site.url}/api/c/{SAMU}@{FIRE}/robot", data={"behaviour": "twice"})
    for story in ("fall", "fall-request"):
        order = {"story": story, "from": FIRE_ROBOT, "continues": story != "fall"}
        sent = page.request.post(f"{site.url}/api/c/{SAMU}@{FIRE}/robot/send", data=order).json()
    page.locator(".rows a", has_text=re.compile(r"Robot.SDIS.*2.messages")).click()
    page.locator(".timeline").get_by_role("link", name="EMSI").click()
    expect(page.locator(".detail")).to_contain_text(sent["id"])
    expect(page.locator(".timeline .duplicate")).to_have_count(2)
    expect(page.locator(".opened h2")).not_to_contain_text("EMSI EMSI")
    expect(page.locator(".reading h3", has_text=re.compile(r" 2/\d"))).not_to_have_count(0)
    page.get_by_role("link", name="Répondre").click()
    page.get_by_role("button", name="RC-RI").first.click()
    expect(page.get_by_label("Exercice").locator("option")).to_have_text(["Exercise", "Actual"])
    send(page)
    expect(page.locator(".timeline li")).to_have_count(3)
    expect(page.locator(".detail")).to_contain_text(sent["case"])


def test_the_preview_of_a_status_for_a_fire_service_says_that_it_cannot_tell(site, converted_page):
    page = converted_page
    open_file(site, page, stories.message("chest-arrived", PACK, CONVERTED, SAMU), FIRE_ROBOT)
    expect(page.locator(".preview summary")).to_contain_text("ne peut pas le dire")
    expect(page.locator(".verdict [role=status]")).to_have_text("Valide")
