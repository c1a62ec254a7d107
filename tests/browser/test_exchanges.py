"""The pages of exchanges and of the robot, on a history that the test fills, without a broker."""

import re
import time
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from typing import Any, Final

import pytest
from msgspec.structs import replace
from playwright.sync_api import Browser, Page, Route, expect

from deploy.local.access import settings_toml
from router.core.directory.clients import Client
from router.core.directory.version import Content, Version, completed
from router.core.directory.vhosts import HEALTH, Vhost
from router.observe.events import MessageEvent
from router.settings.config import load_config
from tests.support.browser import look, window
from tests.support.ihm import enter
from tests.support.listening import closed_port, free_port
from tests.support.lone_site import Site, served
from tests.support.waiting import wait_until
from tests.unit.validators.support import pack
from watch.state import State
from web.sandbox import stories
from web.sandbox.messages.contents import message_of
from web.sandbox.messages.rows import new_message
from web.sandbox.messages.store import MessageStore
from web.shared import parties
from web.shared.access import Access

GUEST: Final = "fr.health.samu940"
ROBOT: Final = "fr.health.robot"
SANDBOX: Final = ("here", "there")
VHOSTS: Final = (*SANDBOX, "real")


@pytest.fixture
def pages(
    tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Site]:
    """Serve the pages with a directory that was read before the broker went away."""
    content = Content(
        tuple(Client(each, test=True, vhosts=VHOSTS) for each in (GUEST, ROBOT)),
        vhosts=tuple(Vhost(name, "v3", HEALTH) for name in VHOSTS),
    )
    version = Version(number=1, by="", at=datetime.now(UTC), content=completed(content, None))

    async def directory_in_force(_: object) -> Version:
        return version

    monkeypatch.setattr(parties, "directory_in_force", directory_in_force)
    away = {"port": closed_port()}
    table: dict[str, Any] = dict.fromkeys(("broker", "http", "watch"), away)
    table["ihm"] = {"port": free_port(), "vhosts": list(SANDBOX), "robots": [ROBOT]}
    file = tmp_path_factory.mktemp("exchanges") / "hubex.toml"
    file.write_text(settings_toml(table))
    with served(load_config(file, {})) as site:
        yield site


@pytest.fixture
def message_store(pages: Site) -> Iterator[MessageStore]:
    with closing(MessageStore(pages.config.ihm.file)) as opened:
        yield opened


@pytest.fixture
def page(browser: Browser, pages: Site) -> Iterator[Page]:
    with closing(Access(pages.config.ihm.file)) as access:
        token = access.invite("essai", (GUEST,), is_operator=False)
    with window(browser, "ERR_FAILED", "status of 50", "status of 422", bypass_csp=True) as context:
        yield enter(context, f"{pages.url}/#{token}")


def deliver(
    message_store: MessageStore, story: str, sender: str = GUEST, vhost: str = "here", **more: Any
) -> MessageEvent:
    """Store a message of the one case as delivered, with the guest's copy of its body."""
    recipient = ROBOT if sender == GUEST else GUEST
    body = stories.message(story, pack(), sender, recipient, f"{GUEST}.EX1") or b""
    row = message_of(body, pack(), vhost, sender)
    event = MessageEvent(
        at=datetime.fromtimestamp(time.time(), UTC),
        action="forwarded",
        client=sender,
        vhost=vhost,
        distribution_id=row.id,
        sender=sender,
        recipient=recipient,
        kind=row.kind,
        use_case=row.use_case,
        case_id=row.case_id,
        exercise=True,
        **more,
    )
    message_store.keep_body(row, GUEST, body)
    message_store.take([event])
    return event


def visit(page: Page, site: Site, path: str = "", vhost: str = "here") -> None:
    page.goto(f"{site.url}/c/{GUEST}@{vhost}/{path}")


@pytest.mark.parametrize("vhost", SANDBOX)
def test_a_case_on_two_vhosts_is_one_entry_with_its_vehicles(
    pages: Site, message_store: MessageStore, page: Page, vhost: str
) -> None:
    deliver(message_store, "fall", inbox_vhost="there")
    deliver(message_store, "fire-engaged", ROBOT, "there")
    visit(page, pages, vhost=vhost)
    expect(page.locator(".timeline li")).to_have_count(2)
    expect(page.locator(".rows li")).to_have_count(1)
    expect(page.locator(".detail")).to_contain_text("VSAV 1")
    look(page, "two-vhosts", "light")


def test_a_message_of_a_vhost_outside_the_sandbox_shows_no_content(
    pages: Site, message_store: MessageStore, page: Page
) -> None:
    deliver(message_store, "fall")
    hidden = deliver(message_store, "fire-engaged", ROBOT, "real")
    api = f"{pages.url}/api/c/{GUEST}@here"
    assert page.request.get(f"{api}/messages/{hidden.distribution_id}").json()["content"] is None
    case = page.request.get(f"{api}/cases/{hidden.case_id}")
    assert len(case.json()["messages"]) == 2 and "VSAV 1" not in case.text()
    assert page.request.get(f"{api}/draft?again={hidden.distribution_id}").status == 403


@pytest.mark.parametrize(("sender", "link"), [(GUEST, "Renvoyer"), (ROBOT, "Répondre")])
def test_a_message_of_another_vhost_is_sent_again_or_answered_there(
    pages: Site, message_store: MessageStore, page: Page, sender: str, link: str
) -> None:
    first = deliver(message_store, "chest-case", sender, "there")
    visit(page, pages)
    page.get_by_role("link", name=link).click()
    page.wait_for_url(re.compile("(@|%40)there/ecrire"))
    if sender == ROBOT:
        page.get_by_role("button", name="Demande d'un SMUR").click()
    expect(page.locator(".form .usual").first).to_be_visible()
    expect(page.get_by_label("À qui")).to_have_value(ROBOT)
    written = page.locator("hub-editor").evaluate("editor => editor.value")
    assert first.case_id in written and first.distribution_id not in written


@pytest.mark.parametrize(("reason", "shown"), [("expired", "expiré"), ("rejected", "refusé")])
def test_a_message_that_expired_in_its_inbox_is_not_called_refused(
    pages: Site, message_store: MessageStore, page: Page, reason: str, shown: str
) -> None:
    first = deliver(message_store, "chest-case")
    dead = replace(first, at=datetime.now(UTC), action="refused", status_code=500, dead_in="q")
    message_store.take([replace(dead, reason=reason)])
    visit(page, pages)
    expect(page.locator(".timeline .badge")).to_contain_text(f"{shown} 500")


def test_the_french_pages_say_in_french_why_they_are_not_connected(pages: Site, page: Page) -> None:
    visit(page, pages, "robot")
    # The robot has no login here, and the page has no translation of that cause.
    expect(page.locator("main")).to_contain_text("la connexion au broker échoue")
    translate = "async (s) => (await import('/pages/connection_trouble.js')).connectionTrouble(s)"
    known = page.evaluate(translate, "the broker at localhost:1 does not answer")
    assert known == "le broker ne répond pas à localhost:1"


def test_the_refusal_of_a_reused_id_is_shown_above_the_first_message(
    pages: Site, message_store: MessageStore, page: Page
) -> None:
    first = deliver(message_store, "chest-case")
    again = replace(first, at=datetime.now(UTC), recipient="fr.health.nobody", status_code=501)
    message_store.take([replace(again, action="refused", reason="UNROUTABLE_MESSAGE")])
    visit(page, pages, f"m/{first.distribution_id}")
    expect(page.locator(".why")).to_contain_text("nobody", ignore_case=True)
    expect(page.locator(".why .badge")).to_contain_text("refusé 501")
    expect(page.locator(".rows .badge")).to_contain_text("refusé")
    look(page, "reused-id", "light")


def test_the_list_and_the_open_case_agree_on_an_overdue_message_with_a_reused_id(
    pages: Site, message_store: MessageStore, page: Page
) -> None:
    first = deliver(message_store, "chest-case")
    again = replace(first, at=datetime.now(UTC), recipient="fr.health.nobody")
    message_store.take([again, replace(again, at=datetime.now(UTC), action="noticed")])
    visit(page, pages, f"m/{first.distribution_id}")
    for place in (".rows", ".why"):
        expect(page.locator(f"{place} .badge")).to_contain_text("en retard")
    expect(page.locator(".rows li")).to_contain_text(re.compile("nobody.*2.messages", re.I))
    expect(page.get_by_role("button", name="En erreur 1")).to_be_visible()
    look(page, "overdue-namesake", "light")


def test_an_acknowledgement_that_was_refused_is_shown_so_and_an_invalid_one_is_not_sent(
    pages: Site, message_store: MessageStore, page: Page
) -> None:
    first = deliver(message_store, "chest-case", ROBOT)
    back = {"client": GUEST, "sender": GUEST, "recipient": ROBOT, "kind": "Ack", "case_id": ""}
    answer = replace(first, distribution_id="ack", references=first.distribution_id, **back)
    message_store.take([replace(answer, action="refused", use_case="RC-REF", status_code=300)])
    visit(page, pages, f"m/{first.distribution_id}")
    expect(page.locator(".detail p", has_text="↳")).to_contain_text("refusé 300")
    expect(page.get_by_label("Étape").locator("option")).to_have_count(4)
    look(page, "refused-answer", "light")
    address = f"/api/c/{GUEST}@here/messages/{first.distribution_id}/ack?step=NONE"
    post = "async (address) => (await fetch(address, {method: 'POST'})).status"
    assert page.evaluate(post, address) == 422


def test_the_list_says_that_the_hub_is_down_while_a_message_stays_on_its_way(
    pages: Site, message_store: MessageStore, page: Page
) -> None:
    message_store.keep_body(
        new_message("here", "a", GUEST, ROBOT, GUEST, state=State.SENT), GUEST, b"{}"
    )
    visit(page, pages)
    note = page.locator(".tools .note")
    expect(note).to_contain_text("Le hub ne passe aucun message", timeout=30_000)
    look(page, "hub-stopped", "light")


def test_a_cause_is_divided_at_its_middle_slash(pages: Site, page: Page) -> None:
    visit(page, pages)
    halves = "async (causes) => causes.map((await import('/pages/cause.js')).halfOf)"
    causes = ["un / one", "un a / b / one a / b", "a / b / c", "a"]
    assert page.evaluate(halves, causes) == ["un", "un a / b", "a / b / c", "a"]


def test_write_offers_no_story_while_a_draft_comes_and_says_that_a_file_is_empty(
    pages: Site, message_store: MessageStore, page: Page
) -> None:
    first = deliver(message_store, "chest-case")
    held: list[Route] = []
    page.route("**/draft?*", lambda route: held.append(route))
    visit(page, pages, f"m/{first.distribution_id}")
    page.get_by_role("link", name="Demander des moyens").click()
    expect(page.locator(".form")).to_have_text("Un instant…")
    # Playwright calls a route's handler only during a call of its own.
    wait_until("the draft is asked for", lambda: page.evaluate("true") and held)
    held[0].continue_()
    expect(page.locator(".verdict [role=status]")).to_be_visible()
    page.set_input_files("input[type=file]", {"name": "a", "mimeType": "", "buffer": b""})
    expect(page.get_by_role("alert")).to_have_text("Ce fichier est vide.")
    expect(page.locator(".form h1")).to_contain_text("RS-DR")


def test_a_long_timeline_shows_its_newest_line_or_the_chosen_one(
    pages: Site, message_store: MessageStore, page: Page
) -> None:
    events = [deliver(message_store, story) for story in ("chest-case", *["chest-update"] * 29)]
    lines = page.locator(".timeline li")
    visit(page, pages)
    expect(lines.nth(29)).to_be_in_viewport(ratio=0.9)
    look(page, "long-timeline", "light")
    page.set_viewport_size({"width": 1280, "height": 800})
    visit(page, pages, f"m/{events[14].distribution_id}")
    expect(lines.nth(14)).to_be_in_viewport(ratio=0.9)
    lines.first.get_by_role("link").click()
    expect(lines.first).to_have_attribute("aria-current", "true")
    expect(lines.first).to_be_in_viewport(ratio=0.9)


def test_the_search_keeps_the_spaces_that_are_typed(
    pages: Site, message_store: MessageStore, page: Page
) -> None:
    deliver(message_store, "chest-case")
    visit(page, pages)
    search = page.get_by_role("searchbox")
    search.fill("Douleur x")
    expect(page.locator(".rows li")).to_have_count(0)
    search.press("Backspace")
    expect(page.locator(".rows li")).to_have_count(1)
    search.press_sequentially("th")
    expect(search).to_have_value("Douleur th")


@pytest.mark.parametrize("hangs", (False, True))
def test_a_behaviour_that_the_server_has_not_taken_does_not_stay_chosen(
    pages: Site, page: Page, hangs: bool
) -> None:
    visit(page, pages, "robot")
    with page.expect_response(
        lambda answer: answer.request.method == "POST" and answer.url.endswith("/robot")
    ):
        page.get_by_role("radio", name="Il refuse").click()
    page.reload()
    saved = page.get_by_role("radio", name="Il refuse")
    expect(saved).to_be_checked()
    page.route("**/api/c/*/robot", lambda route: None if hangs else route.abort())
    page.get_by_role("radio", name="Il se tait").click()
    expect(page.locator(".outcome .bad")).to_be_visible()
    expect(saved).to_be_checked()
    look(page, "robot-unsaved", "light")
