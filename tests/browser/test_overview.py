"""Tests the operators' overview page, on a hub without any test client."""

import json
import re
import time
import urllib.error
from collections.abc import Iterator
from urllib.parse import urlencode

import msgspec
import pytest
from playwright.sync_api import Browser, Page, expect

from deploy.local import LocalCluster
from router import names
from router.core.directory.clients import Client, Format
from router.core.protocol.overdue import Deadline, Overdue, Reason
from tests.support.amqp import Properties
from tests.support.browser import SIZES, look, window
from tests.support.hub import A, B, Hub, S, removed_afterwards, wait_until
from tests.support.ihm import Site, go_to
from tests.support.pages import Guest, page
from tests.support.policies import Policies

PHONE = "02 33 00 00 15"
HERE, THERE = "overview", "overview-15-18"
CLIENTS = (
    Client(A, phone=PHONE, vhosts=(HERE,)),
    Client(B, vhosts=(HERE,)),
    Client(S, format=Format.JSON, notices=False, vhosts=(HERE,)),
)
LOOPING = Client("fr.health.samu610", phone="02 33 00 00 61", notices=False, vhosts=(HERE,))
NOT_READING = Client("fr.health.samu720", phone="02 43 00 00 72", vhosts=(HERE,))
INBOX_MAX_BYTES = 4 * 1024 * 1024
"""A small inbox limit, so that about 150 unread messages fill a quota."""
ON_BOTH = Client("fr.health.samu140", phone="02 31 00 00 15", vhosts=(HERE, THERE))


@pytest.fixture(scope="module")
def production(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder, deadlines = tmp_path_factory.mktemp("hub"), [Deadline("*", 2)]
    fire = {"name": THERE, "pack": "v3", "perimeter": "15-18"}
    limits = {"inbox_max_bytes": INBOX_MAX_BYTES}
    hub = Hub(
        cluster,
        folder,
        CLIENTS,
        vhost=HERE,
        other_vhosts=[fire],
        deadlines=deadlines,
        topology=limits,
    )
    with hub, removed_afterwards(hub):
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


@pytest.mark.ci
@pytest.mark.parametrize("address", ["/api/overview", "/api/overview/counters", "/api/operations"])
def test_only_an_operator_can_read_the_overview_figures(production: Site, address: str) -> None:
    assert page(int(production.url.rpartition(":")[2]), address)[0] == 401
    with pytest.raises(urllib.error.HTTPError) as refused:
        Guest(production.invite(A)).ask(address)
    with refused.value:
        assert refused.value.code == 404
    assert (
        json.loads(Guest(production.invite(operator=True)).ask("/api/overview"))["minutes"]
        is not None
    )
    assert [production.hub.get(path)[0] for path in ("/", "/overview.json")] == [404, 404]


def first_screen_shows(tab: Page, selector: str, *texts: str) -> None:
    """Wait for the texts, and check that no scrolling is needed for them, wide or narrow."""
    for text in texts:
        expect(tab.locator(selector)).to_contain_text(text)
    for pixels in SIZES.values():
        tab.set_viewport_size(pixels)  # type: ignore[arg-type]
        expect(tab.locator(selector)).to_be_in_viewport(ratio=1)


@pytest.mark.ci
def test_the_overview_page_names_a_client_that_has_stopped_acknowledging(
    production: Site, browser: Browser
) -> None:
    hub, operator = production.hub, Guest(production.invite(operator=True))
    s = hub.party(S)
    hub.party(A).close()
    began = time.time()
    for case in ("one", "two"):
        message = json.dumps(s.message(A))
        s.send(json.loads(re.sub(r'("caseId": "[^"]*)"', rf'\1{case}"', message)))
    s.send(s.message("fr.health.nobody"))

    def search(**asked: object) -> list[str]:
        found = json.loads(operator.ask(f"/api/operations?{urlencode(asked)}"))["messages"]
        return [message["outcome"] for message in found if message["recipient"] != B]

    wait_until(
        "both are overdue", lambda: search(state="overdue", to="SAMU 05") == ["delivered"] * 2
    )
    # Perhaps of one millisecond.
    assert sorted(search(**{"from": "SDIS 50"})) == ["delivered", "delivered", "refused"]
    assert search(id="sdis 50", state="refused") == ["refused"]
    assert search(**{"from": "SDIS 5"}) == search(**{"from": "SDIS 50"}, until=began - 600) == []
    with window(browser, "ERR_FAILED", bypass_csp=True) as context:
        tab = context.new_page()
        tab.goto(production.invite(operator=True))
        tab.get_by_role("button", name="Entrer").click()
        first_screen_shows(tab, "#health", "Les messages passent, sauf vers")
        row = (
            "SAMU 05 n'est pas connecté",
            "au moins depuis",
            f"vhost {HERE}",
            "2 dossiers en attente",
            PHONE,
        )
        first_screen_shows(tab, "#calls li >> nth=0", *row)
        expect(tab.locator("header")).not_to_contain_text("données fictives")
        # From before the page was opened.
        expect(tab.locator("#chart-hour rect.forwarded").first).to_be_visible()
        expect(tab.locator("#clients tr", has_text="SDIS")).to_contain_text("1 × sans route (501)")
        look(tab, "overview-client-stopped", "light")
        tab.locator("#count-refused").click()
        expect(tab.locator("#search .badge.delivered, #search .badge.overdue")).to_have_count(0)
        expect(tab.locator("#search .badge.refused").first).to_be_visible()
        go_to(tab, "État")
        expect(tab.locator("#calls")).to_be_visible()
        script = "async ([name, all]) => all.map((await import('/pages/health.js'))[name])"
        assert tab.evaluate(script, ["sentence", ["new"]]) == [
            "Un composant du hub est en défaut (new)."
        ]
        tab.get_by_text("Menu").click()
        tab.get_by_role("button", name="English").click()
        expect(tab.locator("#calls")).to_contain_text("2 cases wait")


def test_the_overview_page_and_trace_show_the_vhost_and_cause_of_an_overdue_case(
    production: Site, browser: Browser
) -> None:
    """The client has never connected to its other vhost, where nothing waits."""
    hub, operator = production.hub, Guest(production.invite(operator=True))
    hub.write_clients((*CLIENTS, ON_BOTH))
    hub.apply()
    sender, taker = hub.party(S), hub.party(ON_BOTH.id)
    sender.send(sender.message(taker))
    taker.take("message")

    def calls() -> list[tuple[str, list[str], int]]:
        found = json.loads(operator.ask("/api/overview"))["calls"] or ()
        return [
            (each["reason"], each["vhosts"], each["overdue"])
            for each in found
            if each["client"] == taker.id
        ]

    wait_until("it does not acknowledge", lambda: calls() == [("not_acknowledging", [HERE], 1)])
    assert "hubex trace --late" in hub.hubex("health", "--config", str(hub.config)).stdout
    late = hub.hubex("trace", "--late", "--config", str(hub.config)).stdout
    said = (
        rf"{taker.id}: does not acknowledge\n  vhost {HERE}  at least since .*\n  1 "
        r"message overdue.*\n"
    )
    assert re.search(f"{said}  telephone {ON_BOTH.phone}", late), late
    with window(browser, bypass_csp=True) as context:
        tab = context.new_page()
        tab.goto(production.invite(operator=True))
        tab.get_by_role("button", name="Entrer").click()
        row = tab.locator("#calls li", has_text=re.compile("SAMU.14"))
        for words in (
            "SAMU 14 n'acquitte pas",
            f"vhost {HERE}",
            "1 message en retard",
            ON_BOTH.phone,
        ):
            expect(row).to_contain_text(words)
        expect(row).not_to_contain_text(THERE)
        expect(tab.locator("#verdict.DEGRADED")).to_be_visible()
        tab.locator("#clients").scroll_into_view_if_needed()
        look(tab, "overview-two-vhosts", "light")


def test_the_operator_page_shows_a_data_loss_report_that_went_through_a_retry_queue(
    production: Site, browser: Browser
) -> None:
    hub, operator = production.hub, Guest(production.invite(operator=True))
    sender = hub.party(S)
    sender.send(case := sender.message(B))
    hub.party(B).take("message")
    request = msgspec.json.encode(Overdue(case["distributionID"], S, B, Reason.LOST))
    properties = Properties(delivery_mode=2, headers={names.HEADER_CLIENT: S})
    hub.admin.publish(names.RETRY_QUEUES[0].name, names.OVERDUE, request, properties)
    wait_until(
        "the message is lost",
        lambda: json.loads(operator.ask("/api/operations?state=lost"))["messages"],
    )
    with window(browser, bypass_csp=True) as context:
        context.request.post(
            f"{production.url}/api/enter", data=production.invite(operator=True).partition("#")[2]
        )
        tab = context.new_page()
        tab.goto(f"{production.url}/exploitation?state=lost")
        tab.locator("#search tr", has_text="peut-être perdu").get_by_role("button").click()
        expect(tab.locator("#search")).to_contain_text("son émetteur a été prié de le renvoyer")
        tab.locator("#search table").scroll_into_view_if_needed()
        look(tab, "overview-lost", "light")


def test_the_overview_page_names_a_client_that_floods_and_reads_no_reports(
    production: Site, browser: Browser
) -> None:
    hub = production.hub
    hub.write_clients((*hub.clients, LOOPING, NOT_READING))
    hub.apply()
    looping = hub.party(LOOPING.id)
    with Policies(hub) as policies, window(browser, bypass_csp=True) as context:
        policies.change(looping.inbox("info"), "hub-inbox", **{"max-length": 1})
        tab = context.new_page()
        tab.goto(production.invite(operator=True))
        tab.get_by_role("button", name="Entrer").click()

        def is_named_twice() -> bool:
            for _ in range(10):
                looping.send(looping.message(NOT_READING.id))
            return tab.locator("#senders li").count() == 2

        wait_until("the page names it for its quota and for its inbox", is_named_twice)
        over_quota = "SAMU 61 a dépassé son quota vers SAMU 72, qui ne lit pas"
        for words in (
            over_quota,
            "SAMU 61 ne lit plus ses rapports",
            LOOPING.phone,
            NOT_READING.phone,
        ):
            expect(tab.locator("#senders")).to_contain_text(words)
        # The room that does not read is named once, as cut off.
        expect(tab.locator("#health")).to_contain_text("sauf vers")
        expect(tab.locator("#health")).not_to_contain_text("ceux de")
        expect(tab.locator("#clients tr", has_text=re.compile("SAMU.61"))).to_contain_text(
            "× quota, destinataire qui ne lit pas"
        )
        tab.locator("#senders").scroll_into_view_if_needed()
        look(tab, "overview-client-floods", "light")
        tab.locator("#senders button", has_text="non remis").click()
        tab.locator("#search tr", has_text="rapport non remis").first.get_by_role("button").click()
        for words in (
            f"{LOOPING.id} n'a pas été prévenu (501) : sa file info était pleine",
            "atteint votre quota",
        ):
            expect(tab.locator("#search")).to_contain_text(words)
        look(tab, "overview-recorded-report", "light")
        go_to(tab, "État")
        tab.get_by_text("Menu").click()
        tab.get_by_role("button", name="English").click()
        expect(tab.locator("#senders")).to_contain_text(
            "SAMU 61 is over its quota to SAMU 72, which does not read"
        )


def test_the_overview_page_shows_a_broker_outage_as_one_row(
    production: Site, browser: Browser
) -> None:
    hub, invitation = production.hub, production.invite(S, operator=True)
    hub.disconnect()
    with window(browser, "503", bypass_csp=True) as context:
        context.request.post(f"{production.url}/api/enter", data=invitation.partition("#")[2])
        tab = context.new_page()
        hub.cluster.down()
        try:
            for is_restarted in (False, True):
                if is_restarted:
                    tab.goto("about:blank")
                    production.stop("ihm")
                    production.start("ihm")
                tab.goto(f"{production.url}/exploitation")
                first_screen_shows(
                    tab, "#verdict", "Aucun message ne passe", "Le broker (RabbitMQ) est arrêté"
                )
                expect(tab.locator("#causes li")).to_have_count(1)
                expect(tab.locator("#clients")).to_contain_text(PHONE)
                expect(tab.locator("header")).to_contain_text("Pages de l'éditeur")
            look(tab, "overview-broker-down", "light")
            tab.goto(f"{production.url}/c/{S}/")
            expect(tab.locator("main")).to_contain_text("Le broker ne répond pas")
            tab.goto(f"{production.url}/exploitation")
        finally:
            hub.cluster.up()
        expect(tab.locator("#health")).to_contain_text("Les messages passent")
        expect(tab.locator("#causes")).to_have_count(0)
