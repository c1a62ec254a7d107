"""The page "Écrire" sends what it shows, keeps what was typed, and plays a case to its end."""

import json
import re
import time
from collections.abc import Iterator
from datetime import datetime
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, Route, expect

from deploy.local import LocalCluster
from tests.support.browser import look, window
from tests.support.hub import A, B, S
from tests.support.ihm import CLIENTS, HEALTH_ROBOT, NEW, ROBOTS, Site, enter, running_site
from tests.support.messages import inner
from tests.support.waiting import wait_until
from tests.unit.validators.support import pack
from web.sandbox import stories


@pytest.fixture(scope="module")
def site(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("hub")
    with running_site(cluster, folder, "drafts", (*CLIENTS, *ROBOTS)) as made:
        yield made


@pytest.fixture
def page(site: Site, browser: Browser) -> Iterator[Page]:
    with window(browser, "ERR_FAILED", bypass_csp=True) as context:
        opened = enter(context, site.invite(A, B))
        opened.goto(f"{site.url}/c/{A}/ecrire")
        yield opened


def chest_case(to: str = HEALTH_ROBOT) -> bytes:
    return stories.message("chest-case", pack(), A, to) or b""


def open_file(page: Page, body: bytes) -> None:
    page.set_input_files("input[type=file]", {"name": "a", "mimeType": "", "buffer": body})


def text_of(page: Page) -> str:
    return str(page.locator("hub-editor").evaluate("editor => editor.value"))


def begin(page: Page, name: str) -> Any:
    """Begin a story or an empty message, and return the draft."""
    page.get_by_role("button", name=re.compile(f"^\\s*{name}")).click()
    expect(page.locator(".form .usual").first).to_be_visible()
    return json.loads(text_of(page))


def send(page: Page) -> bytes:
    """Press the button, and return the body that the page has posted."""
    bodies = []

    def note(route: Route) -> None:
        bodies.append(route.request.post_data_buffer)
        route.continue_()

    page.route("**/messages", note, times=1)
    page.get_by_role("button", name="Envoyer", exact=True).click()
    page.wait_for_url(re.compile("/m/"))
    return bodies[0] or b""


def receive_case(site: Site, page: Page, client: str) -> None:
    """Let the robot send a case, and open it."""
    order = {"story": "chest-case", "from": HEALTH_ROBOT}
    sent = page.request.post(f"{site.url}/api/c/{client}/robot/send", data=order).json()
    page.goto(f"{site.url}/c/{client}/")
    page.locator(f".rows a[href$='{sent['id']}']").click()
    expect(page.locator(".detail")).to_contain_text(sent["id"])


def test_an_xml_message_goes_to_the_recipient_that_the_page_shows(site: Site, page: Page) -> None:
    open_file(page, pack().xml.write_message(chest_case(to=S)))
    expect(page.get_by_label("À qui")).to_have_value(S)
    page.get_by_label("À qui").select_option(NEW)
    page.get_by_label("Nature du message").select_option("Cancel")
    page.get_by_label("Exercice").select_option("Actual")
    expect(page.locator(".verdict [role=status]")).to_have_text("Valide")
    send(page)
    arrived = json.loads(site.hub.party(NEW).take("message").body)
    header = inner(arrived)
    assert (arrived["distributionKind"], header["kind"]) == ("Cancel", "Cancel")
    assert (header["status"], header["recipient"][0]["URI"]) == ("Actual", f"hubex:{NEW}")


def test_no_control_overwrites_a_text_that_cannot_be_read(page: Page) -> None:
    begin(page, "Dossier partagé")
    page.locator(".cm-content").fill('{"half": ')
    expect(page.get_by_label("À qui")).to_be_disabled()
    expect(page.get_by_label("À qui")).to_have_value("")
    expect(page.locator(".form")).to_have_attribute("inert", "")


def test_a_file_that_is_not_utf8_is_judged_and_sent_as_its_bytes(page: Page) -> None:
    body = chest_case().decode().encode("cp1252")
    open_file(page, body)
    expect(page.locator(".verdict")).to_contain_text("UTF-8")
    page.reload()
    expect(page.locator(".verdict")).to_contain_text("UTF-8")
    assert send(page) == body
    expect(page.locator(".why")).to_contain_text("UTF-8")

    page.get_by_role("link", name="Renvoyer").click()
    expect(page.locator(".verdict")).to_contain_text("UTF-8")
    page.get_by_label("À qui").select_option(NEW)
    page.reload()
    expect(page.get_by_label("À qui")).to_have_value(NEW)
    expect(page.locator(".verdict")).to_contain_text("UTF-8")


@pytest.mark.parametrize(
    "body", [b'{"a": ', b'{"a": 1}', chest_case().replace(b'"Report"', b'"Rapport"')], ids=len
)
def test_a_message_without_a_known_kind_is_sent_and_refused_by_the_hub(
    page: Page, body: bytes
) -> None:
    open_file(page, body)
    assert send(page) == body
    expect(page.locator(".way .refused")).to_be_visible()


def test_an_empty_update_changes_the_known_victim_and_leaves_the_other_draft(
    site: Site, page: Page
) -> None:
    page.locator(".cm-content").fill("my draft")
    receive_case(site, page, A)
    page.get_by_role("link", name="Répondre").click()
    assert begin(page, "RS-EDA-MAJ")["distributionKind"] == "Update"
    page.get_by_label("Âge", exact=True).fill("59")
    page.keyboard.press("Tab")
    (patient,) = inner(json.loads(send(page)))["createCaseHealthUpdate"]["patient"]
    assert (patient["patientId"].endswith(".1"), patient["detail"]) == (True, {"age": "P59Y"})
    expect(page.locator(".story")).to_contain_text("59 ans")
    expect(page.locator(".story")).not_to_contain_text("Victime 2")
    page.goto(f"{site.url}/c/{A}/ecrire")
    expect(page.locator(".cm-content")).to_have_text("my draft")


def test_a_file_or_an_empty_page_replaces_what_was_typed_only_after_a_question(page: Page) -> None:
    begin(page, "Dossier partagé")
    page.get_by_role("button", name="Page blanche").click()  # nothing was typed
    page.locator(".cm-content").fill("my draft")
    page.once("dialog", lambda dialog: dialog.dismiss())
    page.get_by_role("button", name="Page blanche").click()
    assert text_of(page) == "my draft"
    page.once("dialog", lambda dialog: dialog.accept())
    open_file(page, b"one")
    expect(page.locator(".cm-content")).to_have_text("one")
    page.evaluate("""() => {
        const dataTransfer = new DataTransfer();
        dataTransfer.items.add(new File(["two"], "a.json"));
        const drop = new DragEvent("drop", {dataTransfer, bubbles: true, composed: true});
        document.querySelector("hub-editor").view.contentDOM.dispatchEvent(drop);
    }""")
    expect(page.locator(".cm-content")).to_have_text("two")


def test_a_story_continues_the_case_that_was_sent(site: Site, page: Page) -> None:
    sent = inner(begin(page, "Dossier partagé"))["createCaseHealth"]
    send(page)
    page.go_back()
    begin(page, "Dossier partagé")
    page.get_by_role("button", name="Page blanche").click()
    assert inner(begin(page, "Demande d'un SMUR"))["resourcesRequest"]["caseId"] == sent["caseId"]


def test_the_button_says_that_it_sends_while_the_check_is_slow(page: Page) -> None:
    page.evaluate("""() => {
        const {promise, resolve} = Promise.withResolvers();
        const ask = fetch;
        window.letChecksPass = resolve;
        window.fetch = async (address, options) => {
            await (address.startsWith("/api/check") && promise);
            return ask(address, options);
        };
    }""")
    begin(page, "Dossier partagé")
    page.get_by_role("button", name="Envoyer", exact=True).click()
    expect(page.get_by_role("button", name="Envoi…")).to_be_disabled()
    page.evaluate("letChecksPass()")
    page.wait_for_url(re.compile("/m/"))


def test_a_draft_is_dated_when_it_is_first_sent_and_a_file_keeps_its_dates(
    site: Site, page: Page
) -> None:
    def is_later_than(message: Any) -> bool:
        return bool(json.loads(chest_case())["dateTimeSent"] > message["dateTimeSent"])

    draft = begin(page, "Dossier partagé")
    wait_until("a second has passed", lambda: is_later_than(draft))
    page.route("**/messages", lambda route: route.abort(), times=1)
    page.get_by_role("button", name="Envoyer", exact=True).click()
    expect(page.get_by_role("alert")).to_be_visible()
    tried = json.loads(text_of(page))
    assert inner(tried)["sentAt"] == tried["dateTimeSent"] > draft["dateTimeSent"]
    assert tried["dateTimeExpires"] > draft["dateTimeExpires"]
    old_file = chest_case()
    wait_until("another second has passed", lambda: is_later_than(json.loads(old_file)))
    assert json.loads(send(page)) == tried

    page.goto(f"{site.url}/c/{A}/ecrire")
    open_file(page, old_file)
    assert send(page) == old_file


@pytest.mark.parametrize(("client", "is_received"), [(A, False), (B, True)], ids=["json", "xml"])
def test_a_case_is_played_to_its_end_with_the_robot_by_buttons_alone(
    site: Site, page: Page, client: str, is_received: bool
) -> None:
    def play(action: str) -> None:
        page.get_by_role("link", name=action).click()
        expect(page.locator(".verdict [role=status]")).to_have_text("Valide")
        look(page, "write-follow-up", "light")
        send(page)
        expect(page.locator(".way .acknowledged")).to_be_visible()

    if is_received:
        receive_case(site, page, client)
    else:
        begin(page, "Dossier partagé")
        send(page)
    play("Mettre à jour")
    play("Demander des moyens")
    expect(page.locator(".story")).to_contain_text("acceptée")
    look(page, "follow-ups", "light")
    play("Annuler la demande")
    expect(page.locator(".story")).to_contain_text("annulée")
    expect(page.get_by_role("link", name="Annuler la demande")).to_have_count(0)
    play("Annuler le dossier")
    expect(page.locator(".follow-ups")).to_have_count(0)
    expect(page.locator(".detail")).not_to_contain_text("Contradiction")


def test_a_message_whose_answer_was_lost_leaves_as_the_same_bytes_after_a_reload(
    page: Page,
) -> None:
    begin(page, "Dossier partagé")
    page.route("**/messages", lambda route: route.abort(), times=1)
    with page.expect_request("**/messages") as first:
        page.get_by_role("button", name="Envoyer", exact=True).click()
    expect(page.locator(".verdict")).to_contain_text("ne répond pas")
    sent_at = datetime.fromisoformat(first.value.post_data_json["dateTimeSent"]).timestamp()
    wait_until("a new date would differ", lambda: time.time() > sent_at + 1)
    page.reload()
    expect(page.locator(".verdict [role=status]")).to_have_text("Valide")
    assert send(page) == first.value.post_data_buffer


def test_going_back_after_a_request_leads_to_its_case_and_not_to_a_second_request(
    site: Site, page: Page
) -> None:
    receive_case(site, page, A)
    case_address = page.url
    page.get_by_role("link", name="Demander des moyens").click()
    expect(page.locator(".verdict [role=status]")).to_have_text("Valide")
    send(page)
    page.go_back()
    expect(page).to_have_url(case_address)


def test_the_text_of_the_field_that_has_the_cursor_outlives_a_reload(page: Page) -> None:
    begin(page, "Demande d'un SMUR")
    page.get_by_label("Texte libre").first.press_sequentially("Renfort")
    page.reload()
    expect(page.get_by_label("Texte libre").first).to_have_value(re.compile("Renfort"))
