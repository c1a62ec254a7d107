"""The specifications in a browser: every field is there and found, by mouse and by keyboard."""

import gzip
import json
import re
import subprocess
from collections.abc import Iterator
from itertools import permutations
from pathlib import Path
from typing import Literal
from urllib.parse import unquote

import pytest
from playwright.sync_api import Browser, Page, Request, expect

from admin.models.fields import Models
from tests.support.browser import ARTEFACTS, PATIENCE_MS, serious_violations
from tests.support.needs import PDF_READER, need
from tests.unit.validators.support import PACK_FOLDER, needs_reference
from tests.unit.web.sandbox.specs.facts import facts

NAMES = ["v1", "v2", "v3"]
FIRST_PAGE_BYTES, MODEL_BYTES, MOST_ELEMENTS = 60_000, 100_000, 3_000
KINDS = {
    "string": "texte",
    "number": "nombre",
    "integer": "nombre entier",
    "boolean": "oui ou non",
    "group": "",
}
ROWS = """rows => rows.filter((row) => row.querySelector('a[data-path]')).map((row) => [
  row.querySelector('a').dataset.path,
  ...[...row.querySelectorAll(':scope > span')].map((each) => each.textContent),
])"""
MISSED = """async (searches) => {
  const input = document.querySelector('search input'), missed = [];
  for (const [words, targets] of searches) {
    input.value = words;
    input.dispatchEvent(new Event('input'));
    await new Promise((drawn) => setTimeout(drawn));
    const found = new Set([...document.querySelectorAll('.found a')].map((each) => each.hash));
    missed.push(...targets.filter((each) => !found.has(each)).map((each) => [words, each]));
  }
  return missed;
}"""
"""JavaScript that takes queries with their expected URLs, and returns what the search misses."""


class Tab:
    """A browser tab on the site, which collects console messages and requests to other hosts."""

    def __init__(self, page: Page, address: str) -> None:
        self.page, self._address = page, address
        self.complaints: list[str] = []
        self.asked: list[str] = []
        page.on("console", lambda message: self.complaints.append(message.text))
        page.on("pageerror", lambda error: self.complaints.append(str(error)))
        page.on("request", self._note)

    def _note(self, request: Request) -> None:
        if request.url.startswith(self._address):
            self.asked.append(
                unquote(request.url.removeprefix(self._address).partition("#")[0]) or "index.html"
            )
        else:
            self.complaints.append(request.url)

    def open(self, place: str) -> Page:
        """Load a page from scratch, as a link from another site would."""
        self.page.goto("about:blank")
        self.asked.clear()
        self.page.goto(f"{self._address}{place}")
        self.page.wait_for_selector("main h1:visible")
        self.page.wait_for_load_state("networkidle")
        return self.page


@pytest.fixture
def tab(browser: Browser, address: str) -> Iterator[Tab]:
    context = browser.new_context(viewport={"width": 1280, "height": 800}, locale="fr-FR")
    context.set_default_timeout(PATIENCE_MS)
    made = Tab(context.new_page(), address)
    yield made
    context.close()
    assert [each for each in made.complaints if each != "about:blank"] == []


def place_of(pack: str, *parts: str) -> str:
    return f"#/{'/'.join(parts)}{'' if pack == 'v3' else f'?{pack}'}"


@needs_reference
@pytest.mark.parametrize("pack", NAMES)
def test_the_specification_pages_show_every_field_of_the_schemas(
    tab: Tab, files: Path, pack: str
) -> None:
    models = Models(PACK_FOLDER.parent / pack)
    described, lists = (
        json.loads((files / "data" / pack / name).read_text())
        for name in ("models.json", "codes.json")
    )
    page = tab.open(place_of(pack))
    for root, fields in facts(pack).items():
        page.goto(page.url.partition("#")[0] + place_of(pack, models.entries[root].model))
        expect(page.locator("main h1").first).to_contain_text(f"{models.entries[root].model} ")
        if page.get_by_text("tout ouvrir").count():
            page.get_by_text("tout ouvrir").click()
        shown = page.locator(".tree li").evaluate_all(ROWS)
        wanted = []
        for path, field in fields.items():
            if path:
                kind, repeats, form = field["type"]
                codes = field["texts"][1]
                told = (
                    "date et heure" if form else f"liste de {len(codes)}" if codes else KINDS[kind]
                )
                wanted.append([path, times(field["required"], repeats, *field["items"]), told])
        listed = {path for path, field in fields.items() if path and not field["texts"][1]}
        # A list that is open is none in the tables: there the field is a text.
        found = [
            [path, often, "texte" if path in listed and kind.startswith("liste de") else kind]
            for path, often, kind in shown
        ]
        assert found == wanted, models.entries[root].model
        assert page.evaluate("document.querySelectorAll('*').length") <= MOST_ELEMENTS
        for field in described[models.entries[root].model]:
            if codes := fields[field.get("path", "")].get("texts", ("", ()))[1]:
                assert {code for code, *_ in lists[field["codes"]]["codes"]} == codes, field


def times(required: str, repeats: str, low: str, high: str) -> str:
    if repeats == "no":
        return "1" if required == "yes" else "0..1"
    return f"{low or 1 if required == 'yes' else 0}..{high or '*'}"


@pytest.mark.parametrize("pack", NAMES)
def test_the_specification_search_finds_every_field_by_its_label(tab: Tab, pack: str) -> None:
    page = tab.open(place_of(pack))
    page.keyboard.press("/")
    page.keyboard.type("code")  # any word that is found: the first search loads the index
    page.wait_for_selector(".found li")
    searches: dict[str, list[str]] = {}
    for model, fields in Models(PACK_FOLDER.parent / pack).by_name.items():
        for field in fields.values():
            for label in {field.french, field.english} if field.path else ():
                searches.setdefault(f"{label} {model}", []).append(
                    place_of(pack, model, field.name)
                )
    assert len(searches) > 500
    assert page.evaluate(MISSED, list(searches.items())) == []


@pytest.mark.ci
def test_the_specification_search_tree_and_version_comparison_work_by_keyboard(tab: Tab) -> None:
    page = tab.open("")
    page.keyboard.press("/")
    page.keyboard.type("etage")
    page.wait_for_selector(".found li")
    assert "Étage" in page.locator(".found").inner_text()
    page.keyboard.press("Escape")
    page.keyboard.type("locationKind RC-EDA")
    page.wait_for_selector(".found li")
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    page.wait_for_selector("article h2")
    assert page.locator("article h2").inner_text() == "Qualification › Type de lieu"
    page.locator('.tree a[aria-current="true"]').focus()
    for key in ("ArrowRight", "ArrowDown", "Enter"):
        page.keyboard.press(key)
    expect(page.locator("article h2")).to_have_text("Qualification › Type de lieu › Code")
    assert page.url.endswith("#/RC-EDA/qualification.locationKind.code")
    assert "L01.01.00" in page.locator("article").inner_text()
    page.goto(page.url.partition("#")[0] + "#/comparer/v2/v3")
    page.get_by_text("incompatible pour les émetteurs : 29").focus()
    page.keyboard.press("Enter")
    page.locator("a", has_text="resource.vehicleType").first.focus()
    page.keyboard.press("Enter")
    page.wait_for_selector("article h2")
    assert "devient obligatoire" in page.locator("article").inner_text()


def test_the_specification_tree_can_hide_optional_fields_and_the_marks_of_version_differences(
    tab: Tab,
) -> None:
    page = tab.open("#/RC-EDA/qualification.victims")
    times = page.locator(".tree li > span:nth-of-type(1)")
    assert "0..1" in times.all_inner_texts()
    page.get_by_label("obligatoires seulement").check()
    expect(page.locator('[data-path="qualification.victims"]')).to_have_count(0)
    assert not [each for each in times.all_inner_texts() if each.startswith("0")]
    marks = page.locator("li", has=page.locator('[data-path="caseId"]')).get_by_title(
        "diffère de v2"
    )
    expect(marks).to_have_count(1)
    page.get_by_label("différences avec").select_option("aucune")
    expect(marks).to_have_count(0)


@pytest.mark.ci
def test_the_protocol_page_shows_the_queue_names_for_the_client_id_typed_in(tab: Tab) -> None:
    page = tab.open("#/protocole")
    page.get_by_label("Votre identifiant de client").fill("fr.fire.b")
    program = page.locator(".program")
    expect(program).to_contain_text('"message": "fr.fire.b.out.message"')
    page.get_by_label("Noms des files").select_option("flat")
    expect(program).to_contain_text('"message": "fr.fire.b"')
    expect(page.locator(".box table")).to_contain_text("fr.fire.b.ack")


def test_the_protocol_page_shows_the_summary_and_the_rules_in_french(tab: Tab) -> None:
    page = tab.open("#/protocole")
    expect(page.get_by_role("heading", name="En bref")).to_be_visible()
    page.locator("summary", has_text="Publier").click()
    expect(page.locator("details[open] code", has_text="hubsante")).to_be_visible()


def test_the_specification_pages_stay_within_their_download_size_limit(
    tab: Tab, files: Path
) -> None:
    def weight() -> int:
        return sum(len(gzip.compress((files / name).read_bytes())) for name in set(tab.asked))

    tab.open("")
    assert weight() <= FIRST_PAGE_BYTES
    tab.open("#/RC-EDA/qualification.locationKind.code")
    assert weight() <= MODEL_BYTES


PLACES = [
    "",
    "#/RC-EDA/qualification.locationKind.code",
    "#/codes",
    "#/codes/HubSante.lieu",
    "#/comparer/v1/v3",
    "#/protocole",
]


@pytest.mark.parametrize(("scheme", "width"), [("light", 1280), ("light", 390), ("dark", 1280)])
def test_the_specification_pages_have_no_serious_accessibility_violation(
    tab: Tab, scheme: Literal["light", "dark"], width: int
) -> None:
    """The test saves screenshots in the artefacts' folder, for a person to review."""
    ARTEFACTS.mkdir(parents=True, exist_ok=True)
    tab.page.emulate_media(color_scheme=scheme)
    tab.page.set_viewport_size({"width": width, "height": 800})
    for number, place in enumerate(PLACES):
        look(tab.open(place), f"specs-{number}-{width}-{scheme}", width)
    tab.page.locator("search input").fill("lieu")
    expect(tab.page.locator(".found a").first).to_be_visible()
    look(tab.page, f"specs-search-{width}-{scheme}", width)


def look(page: Page, name: str, width: int) -> None:
    assert page.evaluate("document.querySelectorAll('*').length") <= MOST_ELEMENTS
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    page.screenshot(path=ARTEFACTS / f"{name}.png")
    assert serious_violations(page) == [], name


def test_a_printed_specification_has_its_heading_on_each_page(tab: Tab) -> None:
    """The test saves the printed document in the artefacts' folder, for a person to review."""
    need(PDF_READER)
    ARTEFACTS.mkdir(parents=True, exist_ok=True)
    file = ARTEFACTS / "specs-RC-EDA.pdf"
    tab.open("#/RC-EDA").pdf(path=file, prefer_css_page_size=True)
    # A button that calls `print()` throws in Chromium, unlike the browser's own printing.
    expect(tab.page.get_by_role("button", name="Imprimer")).to_have_count(0)
    about, text = (
        subprocess.run(command, capture_output=True, text=True, check=True).stdout
        for command in (["pdfinfo", file], ["pdftotext", "-layout", file, "-"])
    )
    *pages, _ = text.split("\f")
    assert len(pages) > 2 and "(A4)" in about
    for page in pages:
        heading, *rows = page.split("\n")
        assert heading.startswith("RC-EDA Dossier partagé") and len(rows) > 10, page


@pytest.mark.parametrize(
    ("place", "near", "leads_to"),
    [
        ("#/RC-EDB", "RC-EDA", "#/RC-EDA"),
        (
            "#/RC-EDA/qualification.victim",
            "qualification.victims",
            "#/RC-EDA/qualification.victims",
        ),
        ("#/RC-EDA/qualification?v22", "v2", "#/RC-EDA/qualification?v2"),
        ("#/codes/HubSante.lieux", "HubSante.lieu", "#/codes/HubSante.lieu"),
        ("#/RC-EDA%ff", "RC-EDA", "#/RC-EDA"),
        ("#/RC-EDA/caseId%", "caseId", "#/RC-EDA/caseId"),
        ("#/comparer/v2/v33", "v3", "#/comparer/v2/v3"),
    ],
)
def test_an_unknown_specification_address_suggests_the_nearest_names(
    tab: Tab, place: str, near: str, leads_to: str
) -> None:
    page = tab.open("")
    page.goto(page.url.partition("#")[0] + place)
    said = page.locator("main [role=alert]")
    expect(said).to_contain_text("Rien à cette adresse. Proches :")
    page.get_by_text("English").click()
    expect(said).to_contain_text("Nothing at this address. Nearest:")
    said.get_by_role("link", name=near, exact=True).click()
    expect(said).to_have_count(0)
    assert page.url.endswith(leads_to)


def test_specification_pages_show_field_notes_and_labels_and_survive_a_window_resize(
    tab: Tab,
) -> None:
    page = tab.open("#/RS-EDA/location.city.inseeCode")
    expect(page.locator("article")).to_contain_text("non son code postal")
    page.locator("search input").fill("incendie habitation")
    expect(page.locator(".found")).to_contain_text(
        "Incendie d'un bâtiment / local › Bâtiment d’habitation C04.02.01"
    )
    page.goto(page.url.partition("#")[0] + "#/comparer/v2/v3")
    expect(page.locator(".changes a", has_text="Ressource › Type de vecteur").first).to_be_visible()
    page.set_viewport_size({"width": 390, "height": 800})
    page.evaluate(
        "new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))"
    )
    assert "incompatible pour les" in page.inner_text("main") and "\\d" not in page.inner_text(
        "main"
    )


def test_a_code_found_by_the_specification_search_opens_in_its_code_list(
    tab: Tab, files: Path
) -> None:
    lists = json.loads((files / "data/v3/codes.json").read_text())
    last = lists["HubSante.lieu"]["codes"][-1][0]
    page = tab.open("")
    page.locator("search input").fill(f"{last} HubSante.lieu")
    page.locator(".found a").first.click()
    expect(page.locator("main .code-list code").first).to_have_text(last)


def test_the_protocol_page_shows_no_example_program_for_an_unused_model_pack(tab: Tab) -> None:
    page = tab.open("#/protocole?v2")
    expect(page.get_by_text("Aucun vhost de ce hub n'utilise ces modèles.")).to_be_visible()
    assert page.locator(".program").count() == 0
    assert tab.open("#/protocole").locator(".program").count() == 1


def test_a_property_of_every_javascript_object_is_not_taken_for_a_code_list(tab: Tab) -> None:
    page = tab.open("#/codes/constructor")
    expect(page.locator("main [role=alert]")).to_contain_text("Rien à cette adresse.")


@pytest.mark.parametrize("words", ["INVALID_MESSAGE", "300"])
def test_the_specification_search_finds_an_error_code(tab: Tab, words: str) -> None:
    page = tab.open("")
    page.locator("search input").fill(words)
    page.locator(".found a").first.click()
    chosen = page.locator("tr[aria-current]")
    expect(chosen).to_contain_text("INVALID_MESSAGE")
    expect(chosen).to_be_in_viewport()


def test_a_model_shows_the_fields_that_were_removed_since_an_earlier_pack(tab: Tab) -> None:
    page = tab.open("#/RS-RI")
    removed = page.locator(".removed", has_text="mobilizedResource")
    page.get_by_label("différences avec").select_option("v1")
    expect(removed).to_contain_text("n'existe plus")
    page.get_by_label("différences avec").select_option("aucune")
    expect(removed).to_have_count(0)
    page.get_by_label("différences avec").select_option("v1")
    removed.get_by_role("link").click()
    expect(page.locator("article")).to_contain_text("mobilizedResource")
    assert page.url.endswith("?v1")


@pytest.mark.parametrize(("old", "new"), list(permutations(NAMES, 2)))
def test_every_link_of_a_comparison_leads_to_a_field_of_its_pack(
    tab: Tab, files: Path, old: str, new: str
) -> None:
    places = {
        place_of(pack, model, *filter(None, [field.get("path")]))
        for pack in (old, new)
        for model, fields in json.loads((files / f"data/{pack}/models.json").read_text()).items()
        for field in fields
    }
    links = tab.open(f"#/comparer/{old}/{new}").locator(".changes a")
    expect(links.first).to_be_visible()
    assert set(links.evaluate_all("all => all.map((each) => each.hash)")) - places == set()


def test_a_model_that_was_renamed_stays_shown_when_another_pack_is_chosen(tab: Tab) -> None:
    page = tab.open("#/RS-RPIS")
    page.get_by_label("Version des modèles").select_option("v1")
    expect(page.locator("main h1")).to_have_text(re.compile(r"^RPIS "))


def test_a_model_that_a_version_lacks_leads_to_the_versions_that_have_it(tab: Tab) -> None:
    page = tab.open("")
    page.goto(page.url.partition("#")[0] + "#/RS-SAS-RDV?v1")
    page.locator("main [role=alert]", has_text="n'existe que dans").get_by_text("v3").click()
    expect(page.locator("main h1").first).to_contain_text("RS-SAS-RDV")


@pytest.mark.ci
def test_a_comparison_is_filtered_by_model_and_its_codes_unfold_and_print_whole(tab: Tab) -> None:
    need(PDF_READER)
    page = tab.open("#/comparer/v1/v3")
    page.locator("main").get_by_label("Modèle").select_option("RS-EDA")
    expect(page.locator(".changes b").filter(has_not_text=re.compile("^RS-EDA$"))).to_have_count(0)
    line = page.locator(".changes li", has_text="… (33)")
    codes = line.locator("details code").text_content().split(", ")
    last_field = page.locator(".changes a code").last.inner_text()
    pdf = subprocess.run(["pdftotext", "-", "-"], input=page.pdf(), capture_output=True)
    printed = "".join(pdf.stdout.decode().split())
    assert len(codes) == 33 and ",".join(codes) in printed and last_field in printed
    line.get_by_text("Tous ces codes").click()
    expect(line.locator("details code")).to_be_visible()


def test_an_error_name_stays_on_one_line_on_a_phone(tab: Tab) -> None:
    tab.page.set_viewport_size({"width": 390, "height": 800})
    name = tab.open("#/protocole").locator("td code", has_text="INVALID_MESSAGE").first
    lines = "(code) => new Set([...code.getClientRects()].map((each) => each.top)).size"
    assert name.evaluate(lines) == 1
