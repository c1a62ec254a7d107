"""A doctor writes a case in "Écrire" without touching its JSON, and sees what the recipient will
get."""

import json
import re
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from tests.support.browser import look, window
from tests.support.hub import A2, FENCE, A, S
from tests.support.ihm import Site, enter, running_site
from tests.support.messages import inner, message
from tests.unit.validators.support import pack
from validators.documents import judge


@pytest.fixture(scope="module")
def site(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """Start a hub with two health clients, and a fire service in another perimeter."""
    clients = (
        *(Client(name, vhosts=("writing",), test=True) for name in (A, A2, FENCE)),
        Client(S, format=Format.XML, vhosts=("writing-fire",), test=True),
    )
    fire = {"name": "writing-fire", "pack": "v3", "perimeter": "15-18"}
    with running_site(
        cluster, tmp_path_factory.mktemp("hub"), "writing", clients, other_vhosts=[fire]
    ) as made:
        yield made


@pytest.fixture
def page(site: Site, browser: Browser) -> Iterator[Page]:
    with window(browser, timezone_id="Europe/Paris", bypass_csp=True) as context:
        opened = enter(context, site.invite(A))
        opened.goto(f"{site.url}/c/{A}/ecrire?to={A2}")
        yield opened


def written(page: Page, root: str) -> Any:
    return inner(json.loads(page.locator("hub-editor").evaluate("editor => editor.value")))[root]


PLAIN_CASE = {
    "Motif de recours": "AVC",
    "Adresse": "3 place des Essais",
    "Commune": "Avranches",
    "Type de lieu": "maison de retraite",
    "Prénom et nom du patient": "Andréa Exemple",
    "Âge": "67",
    "Sexe": "F",
    "Prénom et nom de l'appelant": "Claude Exemple",
    "Téléphone": "+33639980002",
    "Observation médicale": "Aphasie depuis 20 minutes.",
}


def usual(page: Page, label: str) -> Locator:
    return page.locator(".usual").get_by_label(label, exact=True).first


def test_the_form_writes_a_simple_case_without_menus_and_drops_emptied_fields(page: Page) -> None:
    page.get_by_role("button", name="RS-EDA", exact=True).click()
    expect(usual(page, "Motif de recours")).to_be_focused()
    blank = written(page, "createCaseHealth")
    assert blank.keys() == {"caseId", "creation", "qualification", "location", "owner"}
    for label in page.locator(".usual label").all_inner_texts():
        page.keyboard.type(PLAIN_CASE.get(label, ""))
        page.keyboard.press("Tab")
    case = written(page, "createCaseHealth")
    assert not judge(pack(), json.dumps({"createCaseHealth": case}).encode()).faults
    assert [each["code"] for each in case["qualification"].values()] == ["L04.09.01", "M03.08"]
    assert case["location"] == {
        "detailedAddress": {"complete": "3 place des Essais"},
        "city": {"name": "Avranches"},
    }
    (patient,), (note,) = case["patient"], case["medicalNote"]
    assert (patient["detail"], patient["identity"]["strictFeatures"]) == (
        {"age": "P67Y"},
        {"sex": "F"},
    )
    assert case["initialAlert"]["caller"]["callerContact"]["detail"] == PLAIN_CASE["Téléphone"]
    assert note["freetext"] == PLAIN_CASE["Observation médicale"]

    for label in (each for each in PLAIN_CASE if each != "Sexe"):
        usual(page, label).fill("")
        page.keyboard.press("Tab")
    assert written(page, "createCaseHealth")["patient"][0]["identity"] == {
        "strictFeatures": {"sex": "F"}
    }
    usual(page, "Sexe").select_option("")
    assert written(page, "createCaseHealth") == blank
    expect(page.locator(".verdict")).to_contain_text("Valide")


def test_changing_the_town_in_the_form_removes_the_official_code_of_the_previous_town(
    page: Page,
) -> None:
    page.get_by_role("button", name="L'alerte").first.click()
    usual(page, "Commune").fill("Nantes")
    assert "inseeCode" in written(page, "createCase")["location"]["city"]
    page.keyboard.press("Tab")
    assert "inseeCode" not in written(page, "createCase")["location"]["city"]


def test_enter_picks_a_code_whose_label_negates_the_search_text_only_after_an_arrow_key_selects_it(
    page: Page,
) -> None:
    page.get_by_role("button", name="RS-EDA", exact=True).click()
    reason = usual(page, "Motif de recours")
    for words, keys, code in (
        ("AVC", (), "M03.08"),
        ("renseigné", (), "M03.08"),
        ("renseigné", ["ArrowDown"], "M07.00"),
    ):
        reason.fill(words)
        for key in (*keys, "Enter"):
            reason.press(key)
        assert written(page, "createCaseHealth")["qualification"]["healthMotive"]["code"] == code


@pytest.mark.ci
def test_an_emergency_case_written_from_a_blank_form_is_sent_and_acknowledged(
    site: Site, page: Page
) -> None:
    page.get_by_role("button", name="RS-EDA", exact=True).click()
    expect(page.get_by_label("Responsable du dossier", exact=True)).to_have_value(A)
    page.locator("select.more").first.select_option("whatsHappen")
    expect(page.locator(".verdict")).to_contain_text(
        "À remplir encore : Qualification › Nature de fait › Code"
    )
    expect(page.locator(".fault")).to_have_count(0)
    code = page.locator("input[id$=whatsHappen_code]")
    code.focus()
    code.blur()
    expect(page.locator(".usual .fault")).to_have_text(["À remplir."])
    code.press_sequentially("incendie habitation")
    found = page.get_by_role("option", name="C04.02.01")
    expect(found).to_contain_text(
        "Incendie › Incendie d'un bâtiment / local › Bâtiment d’habitation"
    )
    look(page, "write-code", "light")
    found.click()
    expect(page.locator("input[id$=whatsHappen_label]")).to_have_value("Bâtiment d’habitation")

    creation = page.get_by_label("Date et heure de création", exact=True)
    creation.fill("2026-12-25T14:30:00Z")
    creation.press("Tab")
    expect(page.locator(".verdict")).to_contain_text("au lieu de Z, écrivez +00:00")
    page.locator("input[type=datetime-local]").fill("2026-07-14T09:05")
    expect(creation).to_have_value("14/07/2026 09:05:00")
    assert written(page, "createCaseHealth")["creation"] == "2026-07-14T09:05:00+02:00"
    creation.fill("25/12/2026 14:30")
    creation.press("Tab")
    page.locator(".form > select.more").select_option("patient")
    expect(page.locator(".verdict")).to_contain_text("Valide")
    look(page, "write-case", "light")
    page.get_by_role("button", name="Envoyer").click()
    page.wait_for_url(re.compile("/m/"))

    recipient = site.hub.party(A2)
    arrived = json.loads(recipient.take("message").body)
    case = inner(arrived)["createCaseHealth"]
    assert (case["creation"], case["owner"]) == ("2026-12-25T14:30:00+01:00", A)
    assert case["qualification"] == {
        "whatsHappen": {"code": "C04.02.01", "label": "Bâtiment d’habitation"}
    }
    recipient.send(recipient.message(A, "Ack", about=arrived["distributionID"]))
    expect(page.locator(".detail .acknowledged").first).to_be_visible()


def test_the_form_matches_the_message_after_a_list_item_is_removed(page: Page) -> None:
    page.get_by_role("button", name="RC-RI", exact=True).click()
    page.locator(".form summary").click()
    page.locator("details > fieldset > button", has_text="Ajouter").click()
    first, second = (
        page.locator(f"select[id$=resource_{number}__vehicleType]") for number in (0, 1)
    )
    second.select_option("SIS")
    for kind in ("SMUR", "SIS", "SMUR"):
        first.select_option(kind)
    page.locator("details > fieldset > button", has_text="Retirer 1").click()
    expect(second).to_have_count(0)
    assert (
        first.input_value()
        == written(page, "resourcesInfoCisu")["resource"][0]["vehicleType"]
        == "SIS"
    )


@pytest.mark.parametrize("form", ["json", "xml"])
def test_uploaded_message_content_without_an_envelope_is_wrapped_in_an_envelope(
    page: Page, form: str
) -> None:
    case = inner(message(A, A2))["createCase"]
    body = json.dumps({"createCase": case}).encode()
    content = pack().xml.write_case({"createCase": case}) if form == "xml" else body
    page.set_input_files(
        "input[type=file]", {"name": f"case.{form}", "mimeType": "text/plain", "buffer": content}
    )
    expect(page.get_by_label("Identifiant partagé du dossier", exact=True)).to_have_value(
        case["caseId"]
    )
    expect(page.locator(".verdict")).to_contain_text("Valide")
    assert written(page, "createCase") == case


def test_the_compose_page_previews_the_fields_that_conversion_will_lose(
    site: Site, page: Page
) -> None:
    page.get_by_label("À qui").select_option(S)
    draft = page.request.get(f"{site.url}/api/c/{A}/draft?story=chest-case&to={S}").body()
    page.set_input_files(
        "input[type=file]", {"name": "case.json", "mimeType": "text/plain", "buffer": draft}
    )
    page.locator(".preview summary", has_text="avec des pertes").click()
    expect(page.locator(".preview li", has_text="Patient").first).to_be_visible()
    expect(page.locator(".preview .reading")).to_contain_text("Version des nomenclatures")
    look(page, "write-preview", "light")
    shown = page.locator(".preview ul").first.locator(".code").all_inner_texts()
    page.get_by_role("button", name="Envoyer").click()
    told = str(site.hub.party(S).take("message").headers["x-hub-conversion"])
    assert told.partition("lost: ")[2].partition(";")[0].split(", ") == shown
