"""The test interface as people use it: two people, by keyboard, in a browser."""

import contextlib
import re

import pytest
from playwright.sync_api import Browser, Error, Locator, Page, Route, expect

from router.settings.config import load_config
from tests.support.browser import window
from tests.support.hub import A, B, S
from tests.support.ihm import (
    NEW,
    REAL,
    Site,
    accept,
    enter,
    follow,
    go_to,
    play_by,
    say,
    send_story,
)
from tests.support.shell import in_process


def row(page: Page, identifier: str) -> Locator:
    return page.locator(f'.rows a[title="{identifier}"]')


def test_reply_and_resend_prefill_the_editor_from_the_original_message(
    site: Site, browser: Browser
) -> None:
    """Neither action defaults to the first client of the list or restores an old draft."""
    with window(browser) as context:
        page = enter(context, site.invite(A, B))
        identifier = say(page, A, B)
        page.goto(f"{site.url}/c/{B}/ecrire")
        page.locator(".cm-content").fill("an old draft")
        expect(page.locator(".verdict")).to_contain_text("ligne 1")
        page.goto(f"{site.url}/c/{B}/m/{identifier}")
        case = page.locator(".detail button.code").inner_text()
        page.get_by_role("link", name="Répondre").click()
        expect(page.get_by_label("À qui")).to_have_value(A)
        page.get_by_role("button", name="Trois engins partent").click()
        expect(page.get_by_label("Identifiant partagé du dossier").first).to_have_value(case)
        expect(page.locator(".verdict")).to_contain_text("Valide")
        page.goto(f"{site.url}/c/{A}/m/{identifier}")
        page.get_by_role("link", name="Renvoyer").click()
        expect(page.get_by_label("À qui")).to_have_value(B)
        page.get_by_label("Identifiant local du dossier").first.fill("typed since")
        page.keyboard.press("Tab")
        page.reload()
        expect(page.get_by_label("Identifiant local du dossier").first).to_have_value("typed since")
        page.keyboard.press("Control+Enter")
        page.wait_for_url(re.compile(r"/m/"))
        expect(page.locator(".way")).to_contain_text("SAMU 33")
        assert identifier not in page.url


@pytest.mark.ci
def test_a_message_can_be_sent_and_acknowledged_in_the_web_ui_by_keyboard_alone(
    site: Site, browser: Browser
) -> None:
    with window(browser) as context:
        sdis = enter(context, site.invite(S, A))
        samu = context.new_page()
        samu.goto(f"{site.url}/c/{A}/")
        sdis.bring_to_front()
        identifier = send_story(sdis)
        expect(row(sdis, identifier).locator(".delivered").first).to_be_visible()
        samu.bring_to_front()
        expect(row(samu, identifier)).to_contain_text("RC-EDA")
        expect(samu.locator(".detail p.code")).to_have_text(identifier)
        samu.keyboard.press("ArrowUp")
        expect(samu).to_have_url(re.compile(re.escape(identifier)))
        follow(samu, "Acquitter")
        expect(samu.locator(".rows li .acknowledged").first).to_be_visible()
        sdis.bring_to_front()
        expect(sdis.locator(".rows li .acknowledged").first).to_be_visible()


def test_the_web_ui_sends_an_invalid_message_as_it_is_and_the_refusal_names_the_field(
    site: Site, browser: Browser
) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(S))
        follow(page, "Écrire")
        follow(page, "L'alerte")
        creation = page.get_by_label("Date et heure de création").first
        creation.fill("hier")
        creation.press("Tab")
        page.get_by_role("button", name="Retirer Version des nomenclatures").click()
        expect(page.locator(".verdict")).to_contain_text("2 erreurs")
        page.keyboard.press("Control+Enter")
        page.wait_for_url(re.compile(r"/m/"))
        expect(page.locator(".detail .refused").first).to_contain_text("refusé 300")
        at_field = page.locator(".reading dd", has=page.locator(".fault"))
        expect(at_field).to_have_text([re.compile("^hier"), re.compile("champ obligatoire absent")])
        page.get_by_role("button", name="En erreur").click()
        expect(page.locator(".rows li")).to_have_count(1)


def test_invalid_json_in_the_editor_keeps_the_last_valid_form(site: Site, browser: Browser) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(S))
        follow(page, "Écrire")
        follow(page, "L'alerte")
        expect(page.locator(".verdict")).to_contain_text("Valide")
        expect(page.locator(".form .field").first).to_be_visible()
        fields = page.locator(".form .field").count()
        page.locator(".cm-content").click()
        page.keyboard.press("Control+Home")
        page.keyboard.type('"')
        expect(page.locator(".verdict")).to_contain_text("Le texte n'est pas du JSON : ligne 1")
        assert page.locator(".form .field").count() == fields
        page.reload()  # a login that ended, a server that came back: what was typed is still there
        expect(page.locator(".cm-content")).to_contain_text('"{')


def test_the_web_ui_sends_and_shows_xml_for_an_xml_client(site: Site, browser: Browser) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(B, A))
        written = send_story(page)
        expect(row(page, written).locator(".delivered").first).to_be_visible()
        page.get_by_role("tab", name="XML").click()
        expect(page.locator(".reading pre")).to_contain_text("edxlDistribution")
        read = say(page, A, B)
        row(page, read).click()
        expect(page.locator(".reading pre")).to_contain_text(read)
        assert f"\n  <distributionID>{read}<" in page.locator(".reading pre").inner_text()
        for identifier in (written, read):
            kept = page.request.get(f"{site.url}/api/c/{B}/messages/{identifier}").json()
            assert kept["content"]["format"] == "xml"
        # Once more: in JSON, which the page has a form for.
        page.goto(f"{site.url}/c/{B}/ecrire?again={written}")
        expect(page.get_by_label("Identifiant partagé du dossier").first).to_be_visible()
        expect(page.locator(".verdict")).to_contain_text("Valide")


def test_the_message_form_opens_for_a_blank_message_of_a_chosen_type_and_for_pasted_xml(
    site: Site, browser: Browser
) -> None:
    """The form opens both for an empty use case and for pasted XML."""
    with window(browser) as context:
        page = enter(context, site.invite(S, B))
        sent = say(page, B, S)
        written = page.request.get(f"{site.url}/api/c/{B}/messages/{sent}").json()["content"][
            "texts"
        ]["xml"]
        page.goto(f"{site.url}/c/{S}/ecrire")
        page.get_by_role("button", name="RC-EDA", exact=True).click()
        expect(page.get_by_role("combobox", name="Motif de recours")).to_be_focused()
        expect(page.locator(".verdict")).to_contain_text("À remplir encore")
        page.get_by_role("button", name="Envoyer").click()
        expect(page.locator(".faults button")).to_have_count(2)
        page.get_by_role("button", name="Nature de fait › Libellé :").click()
        expect(page.get_by_label("Libellé", exact=True)).to_be_focused()
        page.locator(".cm-content").fill(written)
        page.get_by_role("button", name="Dans l'autre format").click()
        expect(page.get_by_label("Identifiant partagé du dossier").first).to_have_value(
            re.compile(re.escape(B))
        )


def test_the_web_ui_refuses_to_send_a_body_over_the_size_limit(
    site: Site, browser: Browser
) -> None:
    with window(browser, "413") as context:
        page = enter(context, site.invite(S))
        limit = load_config(site.hub.config, {}).delivery.max_message_bytes
        follow(page, "Écrire")
        page.locator("input[type=file]").set_input_files(
            {"name": "large.json", "mimeType": "", "buffer": b" " * limit + b"{}"}
        )
        expect(page.get_by_role("alert")).to_have_text(f"Le message dépasse {limit} octets.")


def test_the_web_ui_shows_message_states_as_unknown_while_the_delivery_watch_is_down(
    site: Site, browser: Browser
) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(S))
        site.stop("watch")
        try:
            expect(page.locator(".list > .tools")).to_contain_text(
                "La page ne reçoit plus les événements du hub"
            )
            send_story(page)
            expect(page.locator(".rows li a[aria-current]")).to_contain_text("inconnu")
        finally:
            site.start("watch")
        expect(page.locator(".list > .tools")).not_to_contain_text(
            "La page ne reçoit plus les événements du hub"
        )


def test_the_message_form_finds_codes_and_fields_by_their_label(
    site: Site, browser: Browser
) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(S))
        follow(page, "Écrire")
        follow(page, "L'alerte")
        kind = page.get_by_role("group", name="Nature de fait")
        page.get_by_role("combobox", name="Nature de fait").fill("Accident domestique")
        page.keyboard.press("Tab")
        expect(page.get_by_role("combobox", name="Nature de fait")).to_have_value("C02.08.02")
        expect(kind.get_by_role("textbox", name="Libellé")).to_have_value("Accident domestique")
        page.get_by_label("+ Ajouter").last.select_option(label="Compléments")
        expect(page.locator("legend", has_text="Compléments")).to_be_visible()


def test_a_new_row_in_the_message_list_does_not_move_the_keyboard_focus(
    site: Site, browser: Browser
) -> None:
    """If the focus moved, Enter or a click in progress would open the wrong message."""
    with window(browser) as context:
        page = enter(context, site.invite(S, A))
        chosen = say(page, S, A)
        row(page, chosen).focus()
        expect(row(page, say(page, S, A))).to_be_visible()
        page.keyboard.press("Enter")
        expect(page.locator(".detail p.code")).to_have_text(chosen)


COMPLAIN_OF_A_REFUSAL = """(detail) => new MutationObserver(
  () => detail.querySelector(":scope > .empty") && console.error("a refusal replaced the message")
).observe(detail, {childList: true})"""
"""Logs a console error, which fails the test, even if the page shows the refusal only for a
moment."""


def test_a_late_error_for_an_earlier_request_does_not_replace_the_open_message(
    site: Site, browser: Browser
) -> None:
    with window(browser, "404") as context:
        page = enter(context, site.invite(S, A))
        chosen = say(page, S, A)
        held: list[Route] = []
        page.route("**/messages/gone", lambda route: held.append(route))
        page.goto(f"{site.url}/c/{S}/m/gone")
        row(page, chosen).click()
        expect(page.locator(".detail p.code")).to_have_text(chosen)
        page.locator(".detail").evaluate(COMPLAIN_OF_A_REFUSAL)
        with page.expect_request_finished(lambda request: request.url.endswith("/gone")):
            held[0].continue_()
        expect(row(page, say(page, S, A))).to_be_visible()  # by now the page has read the refusal


def test_the_message_list_can_be_filtered_by_case_searched_and_switched_to_another_language(
    site: Site, browser: Browser
) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(S, A))
        of_case = say(page, S, A)
        expect(row(page, say(page, S, A))).to_be_visible()  # from here on no row moves
        rows, search = page.locator(".rows li a"), page.get_by_role("searchbox")
        row(page, of_case).click()
        for width in (1280, 390):
            page.set_viewport_size({"width": width, "height": 780})
            page.locator(".detail button.code").click()
            expect(rows).to_have_count(1)
            expect(rows).to_be_visible()
            expect(rows).to_have_attribute("title", of_case)
            rows.click()
        page.set_viewport_size({"width": 1280, "height": 780})
        page.keyboard.press("/")
        expect(search).to_be_focused()
        search.fill("")
        expect(rows.nth(1)).to_be_visible()
        page.get_by_role("button", name="English").click()
        expect(page.get_by_role("link", name="Exchanges")).to_be_visible()


def test_downloading_the_kit_stops_the_web_ui_from_reading_the_inbox_until_the_user_switches_back(
    site: Site, browser: Browser
) -> None:
    software = site.hub.party(A)
    with window(browser) as context:
        page = enter(context, site.invite(A, S))
        expect(page.locator("header summary")).to_contain_text("la page")
        row(page, say(page, S, A)).click()
        expect(page.get_by_role("button", name="Acquitter")).to_be_visible()  # the page has read it
        try:
            assert context.request.get(f"{site.url}/api/c/{A}/kit").ok
            expect(page.locator("header summary")).to_contain_text("un logiciel")
            page.reload()
            expect(page.locator("header summary")).to_contain_text("un logiciel")
            taken = say(page, S, A)
            expect(row(page, taken).locator(".delivered").first).to_be_visible()
            reader = software.another_connection()
            try:
                reader.consume(software.inbox("message"))
                arrived = reader.next()
                assert arrived is not None and taken.encode() in arrived.body
                play_by(page, "la page")
                expect(page.locator(".list > .tools")).to_contain_text(
                    "Un logiciel lit déjà les files"
                )
            finally:
                reader.close()
            row(page, say(page, S, A)).click()
            expect(page.get_by_role("button", name="Acquitter")).to_be_visible()
        finally:
            context.request.post(f"{site.url}/api/c/{A}/player", data="page")


def test_the_message_history_survives_a_restart_of_the_web_ui(site: Site, browser: Browser) -> None:
    with window(
        browser, "ERR_CONNECTION_REFUSED", "ERR_INCOMPLETE_CHUNKED_ENCODING", "ERR_EMPTY_RESPONSE"
    ) as context:
        page = enter(context, site.invite(S, A))
        identifier = send_story(page)
        expect(row(page, identifier).locator(".delivered").first).to_be_visible()
        site.stop("ihm")
        try:
            expect(page.locator(".list > .tools")).to_contain_text("Le serveur ne répond pas")
        finally:
            site.start("ihm")
        expect(page.locator(".list > .tools")).not_to_contain_text("Le serveur ne répond pas")
        page.goto(f"{site.url}/c/{S}/m/{identifier}")
        expect(page.locator(".detail .opened h2")).to_contain_text("RC-EDA")


def hide(page: Page, hidden: bool) -> None:
    """Simulate that another tab hides the page. A headless browser treats all tabs as visible."""
    page.evaluate(
        "hidden => { Object.defineProperty(document, 'hidden', {value: hidden, configurable: "
        "true});"
        " document.dispatchEvent(new Event('visibilitychange')) }",
        hidden,
    )


def test_the_web_ui_keeps_updating_with_eight_tabs_open(site: Site, browser: Browser) -> None:
    """Browsers allow six connections to a host, so a hidden page must close its event stream."""
    with window(browser) as context:
        first = enter(context, site.invite(S, A))
        pages = [first]
        for _ in range(7):
            hide(pages[-1], True)
            pages.append(context.new_page())
            pages[-1].goto(f"{site.url}/c/{A}/")
        hide(pages[-1], True)
        hide(first, False)
        identifier = send_story(first)
        for page in pages[1:]:
            hide(page, False)
            expect(row(page, identifier)).to_be_visible()
            hide(page, True)


def test_a_malformed_url_shows_that_nothing_is_there(site: Site, browser: Browser) -> None:
    with window(browser, "404") as context:
        page = enter(context, site.invite(B))
        for path in ("c/%ff", "recette/%", f"c/{B}/%e0%a4", f"c/{B}/constructor"):
            page.goto(f"{site.url}/{path}")
            expect(page.locator("main h2")).to_have_text("Cette page n'existe pas.")
        page.goto(f"{site.url}/c/{B}/m/%ff")
        page.locator(".detail .empty button").click()
        page.go_back()
        expect(page.locator(".detail .empty button")).to_be_visible()


def test_the_url_of_a_message_of_another_client_shows_the_not_found_page(
    site: Site, browser: Browser
) -> None:
    with window(browser, "404") as context:
        stranger = enter(context, site.invite(B))
        stranger.goto(f"{site.url}/c/{S}/m/{S}_1")
        expect(stranger.locator("main h2")).to_have_text("Cette page n'existe pas.")


def test_for_a_production_client_the_web_ui_shows_only_message_states_and_no_way_to_write(
    site: Site, browser: Browser
) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(REAL))
        expect(page.locator(".list > .tools")).to_contain_text(
            "vous voyez ses états, pas ses messages"
        )
        page.get_by_role("link", name="Raccorder un logiciel").click()
        expect(page.get_by_text("Jamais pour un centre en service")).to_be_visible()
        assert not page.get_by_text("Écrire").count()


@pytest.mark.ci
def test_the_onboarding_page_ticks_off_each_step_that_the_client_software_completes(
    site: Site, browser: Browser
) -> None:
    with window(browser) as context:
        link = site.invite(NEW, S)
        sheet, page = accept(context, link), enter(context, link)
        expect(page.locator(".detail")).to_contain_text("Aucun message pour l'instant")
        context.grant_permissions(["clipboard-read", "clipboard-write"])
        sheet.get_by_role("button", name="Node").click()
        sheet.get_by_role("button", name="Copier").click()
        expect(sheet.get_by_role("button", name="Copié")).to_be_visible()
        assert sheet.evaluate("navigator.clipboard.readText()").endswith("node client.js")
        done = sheet.locator(".checks .good")
        expect(sheet.locator(".checks li")).to_have_count(5)
        expect(done).to_have_count(0)
        say(page, NEW, S)
        row(page, say(page, S, NEW)).click()
        page.get_by_role("button", name="Acquitter").click()
        expect(page.locator(".detail .acknowledged").first).to_be_visible()
        steps = context.request.get(f"{site.url}/api/c/{NEW}/facts").json()["steps"]
        assert [step["name"] for step in steps if step["done"]] == []
        play_by(sheet, "un logiciel")
        expect(page.locator("header summary")).to_contain_text("un logiciel")
        software = site.hub.party(NEW)
        software.send(sent := software.message(S))
        expect(done).to_have_text([re.compile("Connexion"), re.compile("message accepté")])
        expect(sheet.locator(".checks [aria-current]")).to_contain_text(
            "Acquittement du destinataire"
        )
        expect(sheet.get_by_text("Votre premier message est acquitté")).to_be_hidden()
        page.goto(f"{site.url}/c/{S}/m/{sent['distributionID']}")
        page.get_by_role("button", name="Acquitter").click()
        expect(sheet.get_by_text("Votre premier message est acquitté")).to_be_visible()
        expect(accept(context, link).locator(".detail p.code")).to_have_text(sent["distributionID"])


def test_the_guest_navigation_has_five_sections_and_old_urls_lead_to_them(
    site: Site, browser: Browser
) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(S, A))
        places = {"demarrer": "Démarrer", "ecrire": "Échanges", "robot": "Échanges"}
        addresses = {f"c/{A}/{old}": place for old, place in places.items()}
        for address, place in (
            addresses | {"verifier": "Référence", "specs/": "Référence"}
        ).items():
            page.goto(f"{site.url}/{address}")
            expect(page.locator("header > nav a")).to_have_text(
                ["Démarrer", "Échanges", "Erreurs", "Recette", "Référence"]
            )
            expect(page.locator("header > nav [aria-current]")).to_have_text(place)
        page.goto(f"{site.url}/exploitation")  # the operators' alone
        page.wait_for_url(re.compile(f"/c/{A}"))


def test_a_web_ui_page_shows_a_loading_state_then_the_error_and_then_recovers(
    site: Site, browser: Browser
) -> None:
    with window(browser, "ERR_FAILED") as context:
        page, held = enter(context, site.invite(S)), list[Route]()
        page.route("**/facts", lambda route: held.append(route))
        with page.expect_request("**/facts"):
            go_to(page, "Démarrer")
        expect(page.get_by_role("status")).to_have_text("Un instant…")
        held[0].abort()
        expect(page.get_by_role("alert")).to_contain_text(
            re.compile("ne répond pas.*prévenez l'équipe du hub")
        )
        page.unroute("**/facts")
        expect(page.locator(".checks")).to_be_visible()


def test_the_web_ui_opens_the_newest_message_until_the_user_interacts_with_one(
    site: Site, browser: Browser
) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(S))
        for _ in range(2):
            expect(page.locator(".detail p.code")).to_have_text(newest := say(page, S, A))
        page.get_by_role("tab", name="JSON").click()
        expect(row(page, say(page, S, A))).to_be_visible()
        expect(row(page, newest)).to_have_attribute("aria-current", "true")


SEARCH = """() => {
  const field = document.querySelector("input[type=search]");
  if (field) { field.value = "x"; field.dispatchEvent(new Event("input")); }
}"""


@pytest.mark.parametrize("is_idle", [True, False], ids=["idle", "searching"])
def test_the_open_page_of_a_revoked_user_asks_for_an_invitation(
    site: Site, browser: Browser, is_idle: bool
) -> None:
    with window(browser, "401") as context:
        page = enter(context, site.invite(S))
        assert (
            in_process("ihm", "revoke", "essai", "--config", str(site.hub.config)).returncode == 0
        )
        if not is_idle:
            # The page may have asked for something by itself, and be leaving.
            with contextlib.suppress(Error):
                page.evaluate(SEARCH)
        expect(page.get_by_text("Ouvrez le lien de votre invitation pour entrer.")).to_be_visible()


@pytest.mark.ci
def test_a_guest_who_entered_by_an_invitation_can_log_out(site: Site, browser: Browser) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(A))
        page.get_by_role("button", name="Se déconnecter").click()
        expect(page.locator("header .menu")).to_have_count(0)
        page.wait_for_url(f"{site.url}/")
        assert context.cookies() == []
