"""The pages show cases: their names, titles, state, timeline, delays and conversions, and the
form's victims."""

import json
import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from typing import Any
from urllib.parse import quote, urlencode

import psutil
import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from clientlib.compose import date_time
from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from router.core.directory.listing import Listing
from router.core.protocol.overdue import Deadline
from router.directory.file import read_directory, write_directory
from tests.support.browser import look, window
from tests.support.hub import FENCE, S, wait_until
from tests.support.ihm import Site, enter, running_site, say
from tests.support.messages import inner
from tests.support.pages import Guest
from web.sandbox.messages.rows import id_of_digest

OWN, PEER, ABSENT, LISTED = (f"fr.health.samu{code}" for code in ("140", "010", "100", "76A"))
HEALTH, FIRE = "cases", "cases-fire"


@pytest.fixture(scope="module")
def site(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    clients = (
        *(Client(name, vhosts=(HEALTH,), test=True) for name in (OWN, PEER, ABSENT, LISTED, FENCE)),
        Client(S, format=Format.XML, vhosts=(FIRE,), test=True),
    )
    more: dict[str, Any] = {
        "other_vhosts": [{"name": FIRE, "pack": "v3", "perimeter": "15-18"}],
        "deadlines": [Deadline("*", 0), Deadline("RS-DR", 2)],
    }
    with running_site(cluster, tmp_path_factory.mktemp("hub"), HEALTH, clients, **more) as made:
        file = made.hub.folder / "clients.toml"
        write_directory(
            file, read_directory(file), listings=(Listing(LISTED, "Centre 15 de Rouen"),)
        )
        made.hub.apply()
        yield made


@pytest.fixture
def page(site: Site, browser: Browser) -> Iterator[Page]:
    with window(browser, timezone_id="Europe/Paris", bypass_csp=True) as context:
        yield enter(context, site.invite(OWN, S, operator=True))


def draft(site: Site, page: Page, story: str, case: str = "", to: str = PEER) -> Any:
    return page.request.get(
        f"{site.url}/api/c/{OWN}/draft?{urlencode({'story': story, 'to': to, 'case': case})}"
    ).json()


def send(site: Site, page: Page, message: Any) -> str:
    body = message if isinstance(message, bytes) else json.dumps(message).encode()
    return str(
        page.request.post(f"{site.url}/api/c/{OWN}/messages?kind=message", data=body).json()["id"]
    )


def row(page: Page, identifier: str) -> Locator:
    return page.locator(f'.rows a[title="{identifier}"]')


def test_a_page_learns_the_names_of_a_thousand_parties_at_once(page: Page) -> None:
    ids = [f"fr.fire.sdis{number:03d}" for number in range(1000)]
    shown = page.evaluate(
        """async (ids) => {
          const { learnNames, short } = await import("/pages/names.js");
          await learnNames(ids);
          return ids.map(short);
        }""",
        ids,
    )
    assert shown == ids, "the directory lacks them, and only the server knows that"


def test_the_web_ui_names_an_ambulance_service_by_its_configured_name_or_by_its_district(
    site: Site, page: Page
) -> None:
    guest = Guest(site.invite(OWN, operator=True))

    def is_listed() -> bool:
        guest.ask("/api/me")  # reads the directory again
        return b"Rouen" in guest.ask("/api/names", LISTED.encode())

    def found(name: str) -> set[str]:
        answer = json.loads(guest.ask(f"/api/operations?{urlencode({'to': name})}"))
        return {message["recipient"] for message in answer["messages"]}

    wait_until("the pages have the listing", is_listed)
    page.goto(f"{site.url}/c/{OWN}/ecrire")
    for client, name in ((PEER, "SAMU 01"), (ABSENT, "SAMU 10"), (LISTED, "Centre 15 de Rouen")):
        expect(page.locator(f"option[value='{client}']")).to_have_text(name)
        say(page, OWN, client)
    wait_until(
        "each name finds its own",
        lambda: found("centre 15 de rouen") == found("SAMU 76") == {LISTED},
    )
    assert (found("SAMU 01"), found("SAMU 10")) == ({PEER}, {ABSENT})


def test_the_message_list_shows_an_emergency_case_as_one_row_with_its_state_and_timeline(
    site: Site, page: Page
) -> None:
    opening = draft(site, page, "chest-case")
    case = inner(opening)["createCaseHealth"]
    case["qualification"] = {
        "locationKind": {"code": "L01.00.00", "label": "Domicile"},
        "healthMotive": {"code": "M01.01", "label": "Suspicion d’arrêt cardiaque, mort subite"},
    }
    case["patient"][0]["detail"] = {"age": "P67Y"}
    del case["patient"][0]["identity"]["strictFeatures"]["birthDate"]
    first = send(site, page, opening)

    def send_status(status: str, at: str, later_seconds: int) -> str:
        message = draft(site, page, "chest-case")
        message["dateTimeSent"] = date_time(datetime.now(UTC) + timedelta(seconds=later_seconds))
        del inner(message)["createCaseHealth"]
        vehicle = {"caseId": case["caseId"], "resourceId": f"{OWN}.resource.VLM1"}
        inner(message)["resourcesStatus"] = vehicle | {"state": {"datetime": at, "status": status}}
        return send(site, page, message)

    send_status("ARRIVEE", "2026-01-12T15:10:00+01:00", 5)
    stale = send_status("DEPART", "2026-01-12T15:00:00+01:00", 10)
    refused = send_status("no status", "2026-01-12T15:20:00+01:00", 15)
    expect(row(page, refused)).to_contain_text(
        re.compile("arrêt cardiaque.*4.messages.*refusé 300", re.DOTALL)
    )
    expect(row(page, first)).to_have_count(0)
    expect(page.locator(".detail h1")).to_contain_text("arrêt cardiaque")
    expect(page.locator(".timeline li")).to_have_count(4)
    expect(page.locator(".case")).to_contain_text(re.compile(r"67.ans.*VLM1\s+Arrivée", re.DOTALL))
    line = page.locator(".timeline li", has=page.locator(".contradiction", has_text="daté d'avant"))
    row(page, refused).click()
    look(page, "case", "light")
    page.set_viewport_size({"width": 1280, "height": 800})
    line.get_by_role("link", name="VLM1 part").click()
    page.get_by_role("tab", name="JSON").click()
    expect(page.locator(".reading pre")).to_contain_text(stale)
    expect(page.locator(".reading pre")).to_be_in_viewport()


def state_when(site: Site, page: Page, message: Any, *states: tuple[str, int]) -> Any:
    """Return the state of a message's exchange, once its case has these states and codes."""
    case_id = next(
        each["caseId"]
        for each in inner(message).values()
        if isinstance(each, dict) and "caseId" in each
    )
    address = f"{site.url}/api/c/{OWN}/cases/{case_id}?message={message['distributionID']}"

    def listed() -> list[tuple[str, int]]:
        return [
            (each["state"], each["code"]) for each in page.request.get(address).json()["messages"]
        ]

    wait_until("the page lists the messages", lambda: listed() == list(states))
    return page.request.get(address).json()["state"]


@pytest.mark.parametrize(("own", "other"), [("Actual", "Exercise"), ("Exercise", "Actual")])
def test_an_exercise_and_a_real_case_with_one_id_keep_their_own_states_marks_and_replies(
    site: Site, page: Page, own: str, other: str
) -> None:
    opening = draft(site, page, "chest-case", to=OWN)
    cancel = draft(site, page, "chest-case", inner(opening)["createCaseHealth"]["caseId"], OWN)
    cancel["distributionKind"] = inner(cancel)["kind"] = "Cancel"
    for message, status in ((opening, own), (cancel, other)):
        message["distributionStatus"] = inner(message)["status"] = status
        marks = row(page, send(site, page, message)).locator(".exercise")
        expect(row(page, message["distributionID"])).to_be_visible()
        expect(marks).to_have_count(int(status == "Exercise"))

    assert not state_when(site, page, opening, ("delivered", 0), ("delivered", 0))["is_cancelled"]
    page.goto(f"{site.url}/c/{OWN}/m/{cancel['distributionID']}")
    expect(page.locator(".timeline li")).to_have_count(1)
    page.get_by_role("link", name="Répondre").click()
    page.get_by_role("button", name="RS-RR", exact=True).click()
    expect(page.locator(".tools").get_by_label("Exercice")).to_have_value(other)


def test_an_older_version_of_a_case_that_arrives_last_does_not_give_the_heading(
    site: Site, page: Page
) -> None:
    newer = draft(site, page, "chest-case")
    older = draft(site, page, "chest-case", inner(newer)["createCaseHealth"]["caseId"])
    inner(newer)["createCaseHealth"]["location"]["city"] = {"name": "Autreville"}
    older["dateTimeSent"] = date_time(datetime.now(UTC) - timedelta(seconds=100))
    first = send(site, page, newer)
    send(site, page, older)

    expect(row(page, first)).to_contain_text(re.compile("Autreville.*2.messages", re.DOTALL))
    expect(page.locator(".timeline .delivered")).to_have_count(2)
    expect(page.locator(".detail h1")).to_contain_text("Autreville")


@pytest.mark.parametrize("locale", ["en-US", "de-DE"])
def test_a_browser_that_asks_for_no_french_gets_english_until_the_visitor_chooses(
    site: Site, browser: Browser, locale: str
) -> None:
    with window(browser, locale=locale) as context:
        page = context.new_page()
        page.goto(site.url)
        expect(page.locator("h1")).to_have_text("Welcome")
        page.get_by_role("button", name="Français").click()
        expect(page.locator("h1")).to_have_text("Bienvenue")


def test_a_failed_download_of_the_kit_says_why(site: Site, browser: Browser) -> None:
    refusal = {"error": {"fr": "Un certificat ne peut être lu"}}
    with window(browser, "500") as context:
        page = enter(context, site.invite(OWN))
        page.route("**/kit", lambda route: route.fulfill(status=500, json=refusal))
        page.goto(f"{site.url}/c/{OWN}/demarrer")
        page.get_by_role("link", name="Télécharger le kit").click()
        expect(page.get_by_role("alert")).to_contain_text(refusal["error"]["fr"])


def test_a_refused_resend_of_an_acknowledged_message_is_flagged_and_leaves_the_case_unchanged(
    site: Site, page: Page
) -> None:
    message = draft(site, page, "chest-case", to=ABSENT)
    details = inner(message)["createCaseHealth"]["qualification"].setdefault("details", {})
    details["priority"] = "P2"
    sent = send(site, page, message)
    absent = site.hub.party(ABSENT)
    state_when(site, page, message, ("delivered", 0))
    absent.send(absent.message(OWN, "Ack", about=sent))
    site.hub.disconnect()  # another test needs this client to be absent
    state_when(site, page, message, ("acknowledged", 0))

    details["priority"] = "P9"
    site.hub.party(OWN).send(message)

    expect(row(page, sent).locator(".badge.resent")).to_contain_text("renvoi refusé 300")
    row(page, sent).click()
    expect(page.locator(".case")).to_contain_text("P2")


def test_a_case_cancelled_towards_one_partner_stays_open_towards_the_other(
    site: Site, page: Page
) -> None:
    kept = draft(site, page, "chest-case", to=LISTED)
    case_id = inner(kept)["createCaseHealth"]["caseId"]
    mistaken, cancel = (draft(site, page, "chest-case", case_id, ABSENT) for _ in range(2))
    cancel["distributionKind"] = inner(cancel)["kind"] = "Cancel"
    for message in (kept, mistaken, cancel):
        send(site, page, message)
    delivered = [("delivered", 0)] * 3

    assert not state_when(site, page, kept, *delivered)["is_cancelled"]
    assert state_when(site, page, mistaken, *delivered)["is_cancelled"]
    page.goto(f"{site.url}/c/{OWN}/m/{cancel['distributionID']}")
    expect(page.locator(".case")).to_contain_text(re.compile(r"SAMU.10.*annulé", re.DOTALL))
    expect(page.locator(".timeline li").last).to_contain_text("Annulation")
    look(page, "case-cancelled", "light")


def test_a_request_whose_answer_the_page_cannot_read_is_shown_as_unknown_and_not_as_unanswered(
    site: Site, page: Page
) -> None:
    guest = Guest(site.invite(OWN, PEER))
    request = draft(site, page, "chest-request")
    case_id = inner(request)["resourcesRequest"]["caseId"]
    query = urlencode({"story": "chest-answer", "to": OWN, "case": case_id})
    answer = json.loads(guest.ask(f"/api/c/{PEER}/draft?{query}"))
    guest.ask(f"/api/c/{OWN}/player", b"software")
    try:
        site.hub.party(OWN).send(request)
        site.hub.party(PEER).send(answer)
        page.goto(f"{site.url}/c/{OWN}/")
        row(page, request["distributionID"]).click()
        expect(page.locator(".case")).to_contain_text(re.compile(r"État inconnu\s*:\s*demandes"))
        expect(page.locator(".case")).not_to_contain_text("sans réponse")
        look(page, "case-unknown", "light")
    finally:
        guest.ask(f"/api/c/{OWN}/player", b"page")


def test_a_partly_delivered_vehicle_list_is_shown_as_partial_and_leaves_the_vehicles_unknown(
    site: Site, page: Page
) -> None:
    message = draft(site, page, "chest-case", to=S)
    case_id = inner(message).pop("createCaseHealth")["caseId"]
    at = message["dateTimeSent"]
    left, left_out = (
        {"datetime": at, "resourceId": f"{OWN}.resource.{name}", "vehicleType": "SMUR"}
        for name in ("VLM1", "VLM2")
    )
    listed = [left | {"state": [{"datetime": at, "status": "DEPART"}]}, left_out]
    inner(message)["resourcesInfo"] = {"caseId": case_id, "resource": listed}
    sent = send(site, page, message)

    expect(row(page, sent).locator(".badge.partial")).to_contain_text("remis en partie 600")
    state = state_when(site, page, message, ("delivered", 600))
    assert (state["vehicles"], state["unknown_parts"]) == ([], ["vehicles"])


def test_a_case_is_shown_as_overdue_until_acknowledged_while_the_overall_status_stays_green(
    site: Site, page: Page
) -> None:
    request = draft(site, page, "chest-request", to=ABSENT)
    late = send(site, page, request)
    send(
        site,
        page,
        draft(site, page, "chest-case", inner(request)["resourcesRequest"]["caseId"], ABSENT),
    )
    expect(row(page, late)).to_contain_text("en retard")
    page.get_by_role("button", name="En erreur").click()
    row(page, late).click()
    expect(page.locator(".detail .why")).to_contain_text("En retard")
    expect(page.locator(".detail .why")).to_contain_text(
        re.compile(r"SAMU.10 n'est pas connecté.* \d\d:\d\d\. ")
    )
    look(page, "case-overdue", "light")

    operator = page.context.new_page()
    operator.goto(f"{site.url}/exploitation")
    waiting = operator.locator("#calls li", has_text=re.compile(r"SAMU.10\b"))
    expect(waiting).to_contain_text("client de test")
    expect(operator.locator("#verdict.UP h1")).to_have_text("Les messages passent")
    waiting.get_by_role("link", name="en attente").click()
    expect(operator.locator("#search table")).to_contain_text("RS-DR Exercice")
    operator.go_back()
    expect(operator.locator("#count-overdue b")).not_to_have_text(re.compile(r"^[0?]$"))
    count = int(operator.locator("#count-overdue b").inner_text())
    operator.locator("#count-overdue").click()
    expect(operator.locator("#search td button")).to_have_count(count)
    expect(operator.locator("#search .badge.overdue")).to_have_text(["! en retard"] * count)
    for search in (f"to={ABSENT}", f"id={late}"):
        operator.goto(f"{site.url}/exploitation/messages?{search}")
        expect(operator.locator("#search .badge.overdue").first).to_be_visible()
    look(operator, "operations-overdue", "light")

    absent = site.hub.party(ABSENT)
    absent.send(absent.message(OWN, "Ack", about=late))
    expect(page.locator(".timeline .acknowledged")).to_have_count(1)
    expect(page.locator(".detail .overdue")).to_have_count(0)
    operator.reload()
    expect(operator.locator("#search .badge.acknowledged")).to_be_visible()
    expect(operator.locator("#search .badge.overdue")).to_have_count(0)


def test_a_refused_message_without_readable_fields_shows_its_body(site: Site, page: Page) -> None:
    for body in (b'{"Dupont": ', b"<edxlDistribution>Dupont</edxlDistribution>", b'["Dupont"]'):
        page.goto(f"{site.url}/c/{OWN}/m/{quote(send(site, page, body), safe='')}")
        expect(page.locator(".detail .refused").first).to_be_visible()
        expect(page.locator(".reading pre")).to_have_text(body.decode())


@pytest.mark.parametrize(
    "body", [b'{"Durand": ', b'{"distributionID": "fr.health.samu140_own", "Durand": 1}']
)
def test_the_web_ui_shows_the_body_of_a_refused_message_that_client_software_sent(
    site: Site, page: Page, body: bytes
) -> None:
    site.hub.party(OWN).send(body, key=f"{OWN}.out.message")
    identifier = id_of_digest(OWN, sha256(body).hexdigest()) if b"ID" not in body else f"{OWN}_own"
    page.goto(f"{site.url}/c/{OWN}/")
    row(page, identifier).click()
    expect(page.locator(".detail .refused").first).to_be_visible()
    expect(page.locator(".reading pre")).to_have_text(body.decode())


def test_only_the_sender_sees_the_original_of_a_converted_message_sent_by_client_software(
    site: Site, page: Page
) -> None:
    message = draft(site, page, "chest-case", to=S)
    site.hub.party(OWN).send(message)
    sent = message["distributionID"]
    page.goto(f"{site.url}/c/{S}/")  # the page reads the fire service's inbox
    expect(row(page, sent)).to_be_visible()
    page.goto(f"{site.url}/c/{OWN}/m/{sent}")
    expect(page.locator(".conversion .reading")).to_contain_text(["RS-EDA", "RC-EDA"])
    expect(row(page, sent)).to_contain_text("Douleur")

    seen = json.loads(Guest(site.invite(S)).ask(f"/api/c/{S}/messages/{sent}"))
    assert seen["conversion"]["sent"] == []


def test_the_recipient_of_a_converted_message_is_told_who_has_the_original(
    site: Site, page: Page, browser: Browser
) -> None:
    sent = say(page, OWN, S, "chest-case")
    with window(browser) as context:
        recipient = enter(context, site.invite(S))
        row(recipient, sent).click()
        sides = recipient.locator(".conversion .reading")
        expect(sides).to_contain_text(["L'émetteur a l'original.", "RC-EDA"])


def test_a_message_is_shown_before_and_after_conversion_only_to_a_user_of_both_its_clients(
    site: Site, page: Page
) -> None:
    sent = say(page, OWN, S, "chest-case")
    page.goto(f"{site.url}/c/{S}/m/{sent}")  # the page reads the fire service's inbox
    sides = page.locator(".conversion .reading")
    expect(sides).to_contain_text(
        [re.compile(r"Envoyé par SAMU.14\s*RS-EDA"), re.compile(r"SDIS.50\s*RC-EDA")]
    )
    page.goto(f"{site.url}/c/{OWN}/m/{sent}")
    expect(sides).to_contain_text(["RS-EDA", "RC-EDA"])
    expect(page.locator(".changes")).to_contain_text(
        re.compile("Perdu.*Patient.*Rempli par le hub", re.DOTALL)
    )
    expect(page.locator(".case")).to_contain_text("État inconnu")  # and not the lost patient
    expect(page.locator(".changes")).to_be_hidden()
    expect(page.locator(".reading dd").first).to_be_in_viewport(ratio=1)
    page.locator(".conversion").evaluate("each => each.scrollIntoView()")
    look(page, "case-converted", "light")

    firefighter = Guest(site.invite(S))
    seen = json.loads(firefighter.ask(f"/api/c/{S}/messages/{sent}"))
    assert (len(seen["conversion"]["sent"]), len(seen["conversion"]["arrived"])) == (0, 1)
    case = f"cases/{seen['message']['case_id']}"
    assert json.loads(firefighter.ask(f"/api/c/{S}/{case}"))["state"]["victims"] == []
    stranger = json.loads(Guest(site.invite(PEER)).ask(f"/api/c/{PEER}/{case}"))
    assert (stranger["messages"], stranger["state"]["id"]) == ([], "")


def test_the_web_form_links_each_note_to_the_patient_in_whose_section_it_is_written(
    site: Site, page: Page
) -> None:
    def fill(card: int, label: str, words: str) -> None:
        page.locator(".victim").nth(card).get_by_label(label, exact=True).last.fill(words)
        page.keyboard.press("Tab")

    def notes_by_name() -> list[tuple[str, str]]:
        case = inner(json.loads(page.locator("hub-editor").evaluate("editor => editor.value")))[
            "createCaseHealth"
        ]
        names = {
            each["patientId"]: each["identity"]["nonStrictFeatures"]["complete"]
            for each in case["patient"]
        }
        return [(names[note["patientId"]], note["freetext"]) for note in case["medicalNote"]]

    page.goto(f"{site.url}/c/{OWN}/ecrire?to={PEER}")
    page.get_by_role("button", name="RS-EDA", exact=True).click()
    expect(page.locator(".verdict")).to_contain_text("Valide")
    fill(0, "Observation médicale", "Incarcéré")  # before the victim has anything else
    fill(0, "Prénom et nom du patient", "Paul")
    page.get_by_role("button", name="Ajouter une victime").click()
    expect(page.get_by_label("Prénom et nom du patient").nth(1)).to_be_focused()
    page.keyboard.type("Anne")
    page.keyboard.press("Tab")
    fill(1, "Observation médicale", "Consciente")
    page.get_by_role("button", name="Autre observation").first.click()
    fill(0, "Observation médicale", "Glasgow 6")
    assert notes_by_name() == [("Paul", "Incarcéré"), ("Anne", "Consciente"), ("Paul", "Glasgow 6")]
    expect(page.locator(".verdict")).to_contain_text("Valide")
    look(page, "write-victims", "light")
    page.get_by_role("button", name="Retirer la victime").first.click()
    assert notes_by_name() == [("Anne", "Consciente")]
    expect(page.locator(".victim").get_by_label("Observation médicale")).to_have_value("Consciente")


def test_the_overview_does_not_say_that_messages_pass_while_the_only_router_is_frozen(
    site: Site, page: Page
) -> None:
    page.goto(f"{site.url}/exploitation")
    say(page, OWN, PEER)  # a message that passed just before proves nothing
    expect(page.locator("#health")).to_have_text("Les messages passent")
    supervisor = psutil.Process(site.hub.running_pid)
    frozen = [supervisor, *supervisor.children()]
    try:
        for process in frozen:
            process.suspend()
        expect(page.locator("#causes")).to_contain_text(
            "Le routeur de cette machine ne fonctionne pas"
        )
        assert not page.locator("#health").inner_text().startswith("Les messages passent")
        look(page, "overview-frozen", "light")
    finally:
        for process in frozen:
            process.resume()
    expect(page.locator("#health")).to_have_text("Les messages passent")
