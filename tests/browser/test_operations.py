"""Tests that the operators' search page shows a message's stages in the page's language."""

from playwright.sync_api import Browser, expect

from admin.trace import story
from router.core.protocol.overdue import Reason
from tests.support.browser import window
from tests.support.hub import A, S
from tests.support.ihm import Site, enter, send_story
from web.operators import search
from web.operators.operations import HUB_NOTES

SAID = {
    "received and checked": "reçu et vérifié",
    "attempt 2, redelivered": "tentative 2, redistribué par le broker",
    "500 expired in q.in.message, marked possible duplicate": (
        "500 expiré dans q.in.message, marqué comme doublon possible"
    ),
    "500 rejected in q.in.message": "500 rejeté dans q.in.message",
    "300 INVALID_MESSAGE": "300 INVALID_MESSAGE",
    "converted to xml, lost: a, b, says RECU": "converti en xml, perdu : a, b, dit RECU",
    "lost: a, filled: b, c": "perdu : a, complété par le hub : b, c",
    "not delivered: expired in q.in.message, its sender was told (500)": (
        "pas remis : expiré dans q.in.message, son émetteur a été prévenu (500)"
    ),
    "no acknowledgement, and the broker has lost data: "
    "its sender was told to send it again (500)": (
        "pas d'acquittement, et le broker a perdu des données : "
        "son émetteur a été prié de le renvoyer (500)"
    ),
    "delivered and acknowledged (x), but another copy was refused": (
        "remis et acquitté (x), mais une autre copie a été refusée"
    ),
    "this machine only: `hubex watch` does not answer at localhost:1 (refused)": (
        "cette machine seulement : `hubex watch` ne répond pas à localhost:1"
    ),
    "searched `hubex watch` from 2026-12-01 10:00:00Z to 2026-12-03 10:00:00Z; "
    "it has nothing older; positions are kept for a day": (
        "recherche dans `hubex watch` du 2026-12-01 10:00:00Z au 2026-12-03 10:00:00Z ; "
        "rien de plus ancien n'y est gardé ; les positions sont gardées un jour"
    ),
    story.IN_INBOX_BY_LOG: (
        "déposé dans sa file ; une réponse peut être dans le journal d'une autre machine"
    ),
}
"""Sentences of `hubex trace`, each with the French text that the pages must show."""
ALL = (
    *(*story._FROM.values(), *story._BECAME.values(), *story._BECAME_WITHOUT_REPORT.values()),
    *(
        f"its recipient {words}"
        for why, words in story.CLIENT_STATUS_TEXTS.items()
        if why not in (Reason.SERVED, Reason.UNKNOWN)
    ),
    *HUB_NOTES.values(),
    *(search.NO_SUCH_ID, search.ONLY_IDS, search.FILTERED_OUT.format(2)),
    "only recorded, put into no inbox",
    *("received and checked", "replayed and checked", "came back for another try"),
    *(story.IN_INBOX, "put into its inbox", "in the router's hands", "expired while it was parked"),
    *("refused 300 INVALID_MESSAGE", "waits for another try (x)", "parked (x)", "discarded (x)"),
    *("delivered and acknowledged (x)", "answered with an error (x)"),
    *("delivered and refused by its recipient (x)", "delivered and failed at its recipient (x)"),
)
"""The sentences of `hubex trace` that the pages must translate."""
SCRIPT = (
    "async (all) => { const { said } = await import('/pages/hub.js'); "
    "return all.map((one) => said(one)); }"
)


def test_message_stages_and_states_are_shown_in_the_language_of_the_page(
    site: Site, browser: Browser
) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(S, A, operator=True))
        identifier = send_story(page)
        page.get_by_role("tab", name="Journal").click()
        expect(page.get_by_role("tabpanel")).to_contain_text("transmis et confirmé")
        page.goto(f"{site.url}/exploitation?id={identifier}")
        page.locator("#search td button").first.click()
        expect(page.locator("#search table")).to_contain_text("transmis et confirmé")
        expect(page.locator(".searched").first).to_contain_text("recherche dans `hubex watch` du ")
        page.goto(f"{site.url}/exploitation?start=2020-01-01T00:00&until=2020-01-02T00:00")
        expect(page.locator(".searched")).to_contain_text("n'a rien de cette période")
        expect(page.locator("#search")).not_to_contain_text("Rien ne correspond")

        assert page.evaluate(SCRIPT, list(SAID)) == list(SAID.values())
        unchanged = [
            one
            for one, french in zip(ALL, page.evaluate(SCRIPT, ALL), strict=True)
            if one == french
        ]
        assert unchanged == []
        page.get_by_role("button", name="English").click()
        expect(page.get_by_role("button", name="Français")).to_be_visible()
        assert page.evaluate(SCRIPT, list(SAID)) == list(SAID)
