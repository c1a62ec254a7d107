"""The operators' overview, on a hub without any test client."""

import json
import urllib.error
from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, expect

from deploy.local import LocalCluster
from tests.support.browser import ARTEFACTS, window
from tests.support.hub import A, Hub, S, removed_afterwards, wait_until
from tests.support.ihm import Site
from tests.support.pages import Guest, page

MESSAGES = 40
REASONS = {
    "not known: monitor.password is not set": "inconnu : monitor.password n'est pas renseigné",
    "memory alarm: publishers are blocked; apart from rabbit@b": (
        "alarme de mémoire : plus rien ne peut être publié ; séparé de rabbit@b"
    ),
    "dispatch.00 stands still: 1 waiting, none settled for 31 s, held by a foreign consumer (user u, connection c, "
    "node n)": (
        "dispatch.00 n'avance plus : 1 en attente, aucun traité depuis 31 s, tenue par un consommateur étranger "
        "(utilisateur u, connexion c, nœud n)"
    ),
    "no connection (no answer in time)": "pas de connexion (pas de réponse à temps)",
    "a sentence that is not known": "a sentence that is not known",
}
"""What /health says, and the page in French."""


@pytest.fixture(scope="module")
def production(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with Hub(cluster, tmp_path_factory.mktemp("hub"), vhost="overview") as hub, removed_afterwards(hub):
        hub.apply()
        hub.start()
        site = Site(hub)
        try:
            with pytest.MonkeyPatch.context() as environment:
                environment.setenv("HUBEX_IHM__VHOSTS", "[]")
                site.start("watch")
                site.start("ihm")
            yield site
        finally:
            site.end()


def test_only_an_operator_gets_the_figures(production: Site) -> None:
    assert page(int(production.url.rpartition(":")[2]), "/api/overview")[0] == 401
    with pytest.raises(urllib.error.HTTPError) as refused:
        Guest(production.invite(A)).ask("/api/overview")
    with refused.value:
        assert refused.value.code == 404
    assert json.loads(Guest(production.invite(operator=True)).ask("/api/overview"))["totals"]
    assert [production.hub.get(path)[0] for path in ("/", "/overview.json")] == [404, 404]


def test_the_overview_follows_the_hub_without_a_reload(production: Site, browser: Browser) -> None:
    hub = production.hub
    a, s = hub.party(A), hub.party(S)
    ARTEFACTS.mkdir(parents=True, exist_ok=True)
    with window(browser) as context:
        tab = context.new_page()
        tab.goto(production.invite(operator=True))
        tab.get_by_role("button", name="Entrer").click()

        def shows(selector: str, text: str) -> None:
            expect(tab.locator(selector)).to_contain_text(text)

        shows("#health", "EN SERVICE")
        shows("#rate-forwarded", "0 au total")
        expect(tab.locator("header")).not_to_contain_text("données fictives")
        for _ in range(MESSAGES):
            s.send(s.message(a))
        s.send(s.message("fr.health.nobody"))
        shows("#rate-forwarded", f"{MESSAGES} au total")
        shows("#failures", "refusé 501")
        shows("#queues", a.inbox("message"))
        shows("#queues", "aucun lecteur")
        shows("#clients", S)
        shows("#states", "2 workers sur 2 en service")
        points = "document.querySelector('polyline.forwarded').getAttribute('points').split(' ')"
        wait_until("a line with a peak", lambda: len({each.partition(",")[2] for each in tab.evaluate(points)}) > 1)
        reasons = tab.evaluate("async (all) => all.map((await import('/pages/health.js')).reason)", list(REASONS))
        assert reasons == list(REASONS.values())
        tab.screenshot(path=ARTEFACTS / "overview-fr.png")
        tab.get_by_role("button", name="English").click()
        shows("#queues", "no reader")
        hub.stop()
        production.stop("watch")
        shows("#health", "DOWN")
        shows("#flows", "Messages are not counted: `hubex watch` does not answer")
