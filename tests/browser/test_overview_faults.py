"""The operators' pages beside a stopped router, a partner that is down, and parked messages."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from playwright.sync_api import Browser, Page, expect

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from router.core.protocol.overdue import Deadline
from tests.support import partner
from tests.support.browser import look, window
from tests.support.conversions import SAMPLES, holding
from tests.support.hub import A, B, Hub, wait_until
from tests.support.ihm import Site
from tests.support.pages import Guest


@contextmanager
def pages_of(hub: Hub, browser: Browser) -> Iterator[tuple[Site, Page]]:
    """Start a hub's watch and pages, and open the overview."""
    site = Site(hub)
    try:
        site.start("watch")
        site.start("ihm")
        with window(browser, bypass_csp=True) as context:
            tab = context.new_page()
            tab.goto(site.invite(operator=True))
            tab.get_by_role("button", name="Entrer").click()
            expect(tab.locator("#calls")).to_be_visible()
            yield site, tab
    finally:
        site.end()


def test_with_the_router_stopped_the_pages_blame_the_router_and_no_room(
    make_hub: Callable[..., Hub], browser: Browser
) -> None:
    hub = make_hub([Client(A), Client(B)])
    hub.start()
    for party in map(hub.party, (A, B)):
        party.amqp.consume(party.inbox("message"), 1)
    with pages_of(hub, browser) as (site, tab):
        expect(tab.locator("#calls .good")).to_have_text("Aucun centre n'est coupé.")
        hub.stop()
        expect(tab.locator("#health")).to_have_text("Aucun message ne passe")
        assert "Tous les centres sont coupés : aucun routeur" in tab.inner_text("#calls")
        assert tab.locator("#calls .good, #calls li, #clients .good").count() == 0
        look(tab, "overview-router-stopped", "light")

        case = hub.party(A).message(B)
        hub.party(A).send(case)
        tab.goto(f"{site.url}/exploitation/messages?id={case['distributionID']}")
        expect(tab.locator("#search")).to_contain_text("aucun routeur ne tourne")
        look(tab, "search-router-stopped", "light")


def test_rejected_cases_are_no_refusals_and_the_headline_doubts_without_a_watch(
    make_hub: Callable[..., Hub], browser: Browser
) -> None:
    hub = make_hub([Client(A), Client(B)], deadlines=[Deadline("*", 600)])
    hub.start()
    sender, reader = hub.party(A), hub.party(B)
    reader.amqp.consume(reader.inbox("message"), 1)
    with pages_of(hub, browser) as (site, tab):
        sender.send(sender.message("fr.health.nobody"))
        for _ in range(3):
            sender.send(holding(sender, reader, SAMPLES["RC-EDA"]))
            reader.amqp.reject(reader.amqp.next(), requeue=False)
        expect(tab.locator("#calls")).to_contain_text("3 dossiers rejetés")
        expect(tab.locator("#count-refused b")).to_have_text("1")
        expect(tab.locator("#chart-hour")).to_contain_text("refusés 1")
        tab.get_by_role("link", name="Voir les dossiers rejetés").click()
        expect(tab.locator("#search .badge")).to_have_text(["✕ rejeté de sa file"] * 3)
        look(tab, "search-rejected", "light")
        tab.go_back()
        site.stop("watch")
        expect(tab.locator("#health")).to_contain_text("on ne sait pas si chaque centre les reçoit")
        expect(tab.locator("#causes")).to_contain_text("hubex watch ne répond pas à ")
        look(tab, "overview-watch-stopped", "light")


def test_a_dropped_or_replayed_message_is_no_longer_parked(
    make_hub: Callable[..., Hub], browser: Browser
) -> None:
    hub = make_hub([Client(A), Client(B)])
    hub.start()

    def hubex(*arguments: str) -> str:
        done = hub.hubex(*arguments, "--config", str(hub.config))
        assert done.returncode == 0, done.stderr
        return done.stdout

    with pages_of(hub, browser) as (site, tab):
        operator = Guest(site.invite(operator=True))

        def listed(state: str) -> list[Any]:
            return list(json.loads(operator.ask(f"/api/operations?state={state}"))["messages"])

        for name in ("dropped", "replayed"):
            report = hub.party(A).message(B, "Error", identifier=f"{A}_{name}", about="x")
            hub.party(A).send(report | {"dateTimeSent": "never"})
        del report["distributionID"]
        hub.party(A).send(
            json.dumps(report).replace("distributionID", "id").encode(), key=f"{A}.out.info"
        )
        expect(tab.locator("#count-parked b")).to_have_text("3")
        hub.stop()
        first, second, nameless = (
            row.split()[0] for row in hubex("parked", "list").splitlines()[1:4]
        )
        hubex("parked", "drop", first, nameless)
        expect(tab.locator("#count-parked b")).to_have_text("1")
        hubex("parked", "replay", second)
        expect(tab.locator("#count-parked b")).to_have_text("0")
        assert [each["state"]["en"] for each in listed("discarded")] == [
            "dropped by an operator"
        ] * 2
        assert not any("command" in each for each in listed(""))
        assert "dropped by an operator" in hubex("trace", f"{A}_dropped")
        assert "dropped by an operator" in hubex("trace", f"{A}_dropped", "--log", str(hub.log))
        assert "replayed by an operator" in hubex("trace", f"{A}_replayed")
        hub.start()
        wait_until("the replayed report is parked again", lambda: len(listed("parked")) == 1)


def test_the_row_of_a_partner_that_is_down_leads_to_the_case_that_waits_for_it(
    tls_cluster: LocalCluster, make_hub: Callable[..., Hub], browser: Browser
) -> None:
    with partner.linked_hub(tls_cluster, make_hub) as hub, pages_of(hub, browser) as (site, tab):
        samu = hub.party(partner.SAMU.id)
        samu.amqp.consume(samu.inbox("message"), 1)
        expect(tab.locator("#calls .good")).to_be_visible()
        hub.management.delete("permissions", partner.FAR_VHOST, partner.FAR_USER)
        for connection in hub.management.get("vhosts", partner.FAR_VHOST, "connections"):
            hub.management.delete_if_there("connections", connection["name"])
        partner.wait_for_link(hub, "DEGRADED")
        case = partner.send_case(hub)

        row = tab.locator("#calls li", has_text="a sa liaison coupée")
        expect(row).to_contain_text("1 message dans sa file")
        expect(tab.locator("#health")).to_contain_text("sauf vers")
        look(tab, "overview-link-down", "light")
        row.get_by_role("link", name="Voir les messages en attente").click()
        expect(tab.locator("#search h2")).to_have_text("1 message")
        expect(tab.locator("#search table")).to_contain_text(case)
        look(tab, "search-link-down", "light")
        for words in ("fr.fire.sdis50", partner.FIRE.id):
            tab.goto(f"{site.url}/exploitation/messages?id={words}")
            expect(tab.locator("#search h2")).to_have_text("1 message")
