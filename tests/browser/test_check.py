"""The page "Vérifier" judges a file's bytes, and keeps its text. No broker is needed."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.support.browser import ROOT, look, window
from tests.support.recette import story_content
from tests.support.web_server import config_without_hub, pages_served

JSON: Final = (ROOT / "examples/messages/case.json").read_text()
DROP: Final = """(editor, written) => {
  const dataTransfer = new DataTransfer();
  dataTransfer.items.add(new File([written], "case.json"));
  const options = { dataTransfer, bubbles: true, cancelable: true, composed: true };
  editor.view.contentDOM.dispatchEvent(new DragEvent("drop", options));
}"""


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with pages_served(config_without_hub(tmp_path_factory.mktemp("check"))) as address:
        yield address


@pytest.fixture
def page(browser: Browser, url: str) -> Iterator[Page]:
    with window(browser, "ERR_FAILED", bypass_csp=True) as context:
        opened = context.new_page()
        opened.goto(f"{url}/verifier")
        yield opened


@pytest.fixture
def xml(page: Page, url: str) -> str:
    return page.request.post(f"{url}/api/convert", data=JSON.encode()).text().replace("><", ">\n<")


def open_file(page: Page, body: bytes) -> None:
    with page.expect_response("**/api/check?*"):
        page.locator("input[type=file]").set_input_files(
            {"name": "case", "mimeType": "text/plain", "buffer": body}
        )


def shown(page: Page) -> str:
    return str(page.locator("hub-editor").evaluate("(editor) => editor.value"))


def expect_verdict(page: Page, words: str) -> None:
    expect(page.locator(".form")).to_contain_text(words)


@pytest.mark.ci
def test_a_file_is_judged_by_its_bytes(page: Page, xml: str) -> None:
    for body, words in (
        (JSON.encode("cp1252"), "n'est pas en UTF-8"),
        (JSON.encode(), "Valide"),
        (JSON.encode("utf-8-sig"), "BOM"),
        (xml.encode("utf-8-sig"), "Valide"),
        (xml.encode("latin-1", "replace"), "n'est pas en UTF-8"),
        (JSON.replace("\n", "\r\n").encode(), "Valide"),
        (JSON.encode("utf-16"), "UTF-16"),
        (JSON.replace("é", "\ufffd").encode(), "Valide"),
    ):
        open_file(page, body)
        expect_verdict(page, words)


def test_lost_accents_stay_an_error_until_they_are_typed_again(page: Page) -> None:
    open_file(page, JSON.encode("cp1252"))
    page.locator(".cm-content").focus()
    with page.expect_response("**/api/check?*"):
        page.keyboard.type(" ")
    expect_verdict(page, "n'est pas en UTF-8")
    page.reload()
    expect_verdict(page, "n'est pas en UTF-8")
    look(page, "check-not-utf8", "light")
    page.locator(".cm-content").press("Control+a")
    page.keyboard.insert_text(JSON)
    expect_verdict(page, "Valide")


def test_the_bom_of_a_file_stays_until_its_whole_text_is_replaced(page: Page) -> None:
    for keys in (["Control+a", "Delete"], ["Space", "Control+a"]):
        open_file(page, JSON.encode("utf-8-sig"))
        expect_verdict(page, "BOM")
        for key in keys:
            page.locator(".cm-content").press(key)
        expect_verdict(page, "BOM" if "Space" in keys else "Rien à vérifier")
        page.keyboard.insert_text(JSON)
        expect_verdict(page, "Valide")
    page.reload()
    expect_verdict(page, "Valide")


def test_a_visitor_gets_a_missing_root_key_added_and_the_other_format_to_copy(page: Page) -> None:
    open_file(page, b"")
    expect_verdict(page, "1 erreur")
    open_file(page, json.dumps(story_content("chest-case")["createCaseHealth"], indent=2).encode())
    expect_verdict(page, "sans sa clé racine : createCaseHealth")
    look(page, "check-no-root", "light")
    page.get_by_role("button", name="Ajouter la clé").click()
    page.get_by_role("button", name="Dans l'autre format").click()
    expect(page.get_by_role("button", name="Copier")).to_be_visible()
    assert "\n  <caseId>" in page.locator(".form pre").inner_text()
    expect(page.locator(".form")).not_to_contain_text("Écrire")
    look(page, "check-converted", "light")


def test_the_pack_is_that_of_the_reference_from_which_one_comes(page: Page, url: str) -> None:
    page.goto(f"{url}/specs/#/RS-EDA?v2")
    page.get_by_role("link", name="Vérifier").first.click()
    expect(page.locator(".tools select")).to_have_value("v2")


def test_a_file_that_is_opened_again_is_read_again(page: Page, tmp_path: Path) -> None:
    file = tmp_path / "case.json"
    for written, words in ((JSON, "Valide"), (JSON[:-9], "1 erreur")):
        file.write_text(written)
        page.locator("input[type=file]").set_input_files(file)
        expect_verdict(page, words)
        expect(page.locator("input[type=file]")).to_have_value("")


def test_a_dropped_file_replaces_the_text_and_is_read_once(page: Page) -> None:
    open_file(page, b"{}")
    page.evaluate("() => { window.FileReader = null; }")  # CodeMirror's own reading would throw
    page.locator("hub-editor").evaluate(DROP, JSON)
    expect_verdict(page, "Valide")
    assert shown(page) == JSON


def test_a_fault_of_syntax_is_shown_on_its_line(page: Page, xml: str) -> None:
    for written in (JSON, xml):
        lines = written.splitlines()
        lines[19] = "<<" + lines[19]
        open_file(page, "\r\n".join(lines).encode())
        page.get_by_role("button", name="ligne 20").click()
        expect(page.locator(".cm-activeLine .cm-lintRange-error").first).to_contain_text("<")
        expect(page.locator(".cm-activeLine")).to_have_text(lines[19])


def test_the_text_and_the_pack_are_kept_during_a_visit_to_another_page(page: Page) -> None:
    open_file(page, JSON.encode("utf-8-sig"))
    page.get_by_role("combobox").select_option("v2")
    page.get_by_role("link", name="Protocole").click()
    page.get_by_role("link", name="Vérifier").first.click()
    expect_verdict(page, "BOM")
    expect(page.get_by_role("combobox")).to_have_value("v2")
    assert shown(page) == JSON


def test_no_verdict_is_shown_for_a_text_that_the_server_has_not_seen(page: Page) -> None:
    open_file(page, JSON.encode())
    expect_verdict(page, "Valide")
    page.route("**/api/check?*", lambda route: route.abort())
    page.locator(".cm-content").press("x")
    again = page.get_by_role("button", name="Vérifier à nouveau")
    expect(again).to_be_visible()
    expect(page.locator(".form")).not_to_contain_text("Valide")
    page.unroute("**/api/check?*")
    again.click()
    expect_verdict(page, "1 erreur")
