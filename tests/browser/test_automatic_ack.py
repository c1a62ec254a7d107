"""The sandbox tells a vendor of automatic acknowledgement: on the start page, and in a run."""

import json

import pytest
from pika.spec import Basic
from playwright.sync_api import expect

from router.core.directory.clients import Client
from tests.support.browser import look, window
from tests.support.hub import FENCE, started
from tests.support.ihm import HEALTH_ROBOT, accept, running_site
from tests.support.pages import Guest
from tests.support.recette import story_content, upload_book
from tests.support.waiting import PATIENCE_SECONDS, wait_until

SUBSCRIBES, POLLS, LEAVES, MENDS, NEIGHBOUR, IN_CI = (f"fr.health.samu9{n}0" for n in range(1, 7))


@pytest.fixture(scope="module")
def site(cluster, tmp_path_factory):
    ids = SUBSCRIBES, POLLS, LEAVES, MENDS, NEIGHBOUR, IN_CI, HEALTH_ROBOT, FENCE
    clients = [Client(each, test=True) for each in ids]
    with running_site(cluster, tmp_path_factory.mktemp("hub"), "automatic-ack", clients) as made:
        yield made


class Vendor:
    """A tester and the tested software, with a book whose one step is to receive a case."""

    def __init__(self, site, client):
        self.link = site.invite(client, name=client)
        self.software = site.hub.party(client)
        self.inbox = self.software.inbox("message")
        self._guest = Guest(site.invite(client, name=f"script of {client}"))
        self._guest.ask(f"/api/c/{client}/player", b"software")
        upload_book(self._guest, client, {"Reçu": [("receive", "chest-case")]})

    def ask(self, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        return json.loads(self._guest.ask(f"/api/c/{self.software.id}{path}", data))

    def start(self):
        book = self.ask("/recette")["books"][-1]["key"]
        return self.ask("/recette/runs", {"book": book, "number": 0})["id"]

    def step(self, run):
        return self.ask(f"/recette/runs/{run}")["steps"][0]

    def subscribe_automatically(self):
        self.software.amqp.consume(self.inbox, auto_ack=True)
        return self.software.amqp.next()

    def poll_automatically(self):
        amqp = self.software.amqp
        wait_until("a message waits", lambda: amqp.depth(self.inbox))
        amqp.send_methods(Basic.Get(queue=self.inbox, no_ack=True))
        wait_until("the message is taken", lambda: not amqp.depth(self.inbox))

    def answer(self, run):
        about = self.step(run)["message_ids"][-1]
        self.software.send(self.software.message(HEALTH_ROBOT, "Ack", about=about))
        wait_until("the step ends", lambda: self.step(run)["ended_at"])

    def report(self, run):
        """Rate all values as right, and return the run's report at once."""
        self.ask(f"/recette/runs/{run}", {"action": "rest", "attempt": self.step(run)["number"]})
        return self.ask(f"/recette/report.json?run={run}&lang=en")

    def fault_on_sheet(self):
        return self.ask("/facts").get("automatic_ack")


def assert_failed(report, inbox):
    assert report["verdict"] == "non conforme"
    fault = report["runs"][0]["steps"][0]["values"][0]["label"]
    assert f"{inbox} with automatic acknowledgement" in fault and "basic.ack" in fault


@pytest.mark.ci
def test_a_subscription_with_automatic_acknowledgement_is_a_fault_on_both_pages(site, browser):
    vendor = Vendor(site, SUBSCRIBES)
    for kind in ("message", "ack", "info"):
        vendor.software.amqp.consume(vendor.software.inbox(kind), auto_ack=True)
    wait_until("the sheet has the fault, before any message", vendor.fault_on_sheet)
    run = vendor.start()
    assert vendor.software.amqp.next()
    vendor.answer(run)
    assert_failed(vendor.report(run), vendor.inbox)
    with window(browser, bypass_csp=True) as context:
        page = accept(context, vendor.link)
        for name, path, place in (
            ("start", f"c/{SUBSCRIBES}/demarrer", ".note.fault"),
            ("run", f"recette/{SUBSCRIBES}/{run}", ".events .bad"),
        ):
            page.goto(f"{site.url}/{path}")
            expect(page.locator(place)).to_contain_text("envoyez basic.ack après avoir enregistré")
            look(page, f"automatic-ack-{name}", "light")


@pytest.mark.parametrize(
    ("client", "read"),
    [(POLLS, Vendor.poll_automatically), (LEAVES, Vendor.subscribe_automatically)],
)
def test_automatic_acknowledgement_is_found_after_the_software_has_disconnected(site, client, read):
    vendor = Vendor(site, client)
    run = vendor.start()
    read(vendor)
    vendor.software.close()
    vendor.answer(run)
    vendor.software.close()
    assert_failed(vendor.report(run), vendor.inbox)
    french, english = vendor.fault_on_sheet()
    assert vendor.inbox in french and vendor.inbox in english

    vendor.ask(f"/recette/runs/{run}", {"action": "redo"})
    vendor.software.take("message")
    vendor.answer(run)
    assert vendor.report(run)["verdict"] == "conforme"
    assert vendor.fault_on_sheet() is None


def test_software_mended_just_before_a_run_passes_beside_a_neighbour_with_the_fault(site):
    vendor, neighbour = Vendor(site, MENDS), Vendor(site, NEIGHBOUR)
    neighbour.start()
    neighbour.subscribe_automatically()
    neighbour.software.send(neighbour.software.message(MENDS))
    vendor.subscribe_automatically()
    vendor.software.close()

    run = vendor.start()  # the broker has not counted the automatic read yet
    vendor.software.take("message")
    vendor.answer(run)
    assert vendor.report(run)["verdict"] == "conforme"
    assert vendor.fault_on_sheet() is None


def test_a_run_without_a_browser_fails_and_says_why(site, tmp_path):
    vendor = Vendor(site, IN_CI)
    assert vendor.software.amqp.depth(vendor.inbox) == 0  # the command waits for a connection
    book = tmp_path / "book.json"
    step = {"id": "1", "type": "receive", "file": "case.json"}
    cases = [{"label": "Reçu", "steps": [step]}]
    book.write_text(json.dumps([{"categoryLabel": "15-15", "testCases": cases}]))
    (tmp_path / "case.json").write_text(json.dumps(story_content("chest-case")))
    options = "--client", IN_CI, "--config", str(site.hub.config)
    with started("recette", "run", *options, "--book", str(book)) as running:
        wait_until("the run starts", lambda: vendor.ask("/recette/runs/current"))
        run = vendor.ask("/recette/runs/current")["id"]
        vendor.poll_automatically()
        vendor.answer(run)
        said = "".join(running.communicate(timeout=PATIENCE_SECONDS))
    assert running.returncode == 1 and "send basic.ack after storing" in said, said
