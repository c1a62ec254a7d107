"""The operators' pages of three machines agree when one machine has lost its router."""

import json
import time
import tomllib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import NamedTuple

from playwright.sync_api import expect

from deploy.local import LocalCluster
from deploy.local.access import settings_toml
from deploy.local.hubex_process import HUBEX, HubexProcess
from router.core.directory.clients import Client
from router.status.replicas import OVERLAP_SECONDS
from tests.support.browser import chromium, look, window
from tests.support.hub import A, B, Hub
from tests.support.listening import free_port
from tests.support.needs import BROWSER, need
from tests.support.pages import Guest
from tests.support.shell import in_process
from tests.support.waiting import wait_until

NAMES = ("mq1", "mq2", "mq3")


class Machine(NamedTuple):
    router: HubexProcess
    invitation: str

    def ask(self, address: str) -> dict:
        return json.loads(Guest(self.invitation).ask(address))


@contextmanager
def machine(hub: Hub, name: str) -> Iterator[Machine]:
    """Run a router, a watch and the pages under a host name, with files and ports of their own."""
    folder = hub.folder / name
    folder.mkdir()
    table = tomllib.loads(hub.config.read_text())
    table["log"]["target"] = str(folder / "hub.log")
    for section in ("http", "watch", "ihm"):
        table[section]["port"] = free_port()
    for section in ("watch", "ihm"):
        table[section]["file"] = str(folder / f"{section}.sqlite")
    config = hub.folder / f"{name}.toml"
    config.write_text(settings_toml(table))
    within = "unshare", "--map-root-user", "--uts", "sh", "-c", f'hostname {name}; exec "$@"', "-"
    with ExitStack() as stack:
        running = []
        for command, section in (("run", "http"), ("watch", "watch"), ("ihm", "ihm")):
            process = HubexProcess(
                config,
                folder,
                table[section]["port"],
                (*within, *HUBEX, command, "--config"),
                name=command,
                ready_page="/livez" if command == "ihm" else "/readyz",
            )
            running.append(stack.enter_context(process))
            process.wait_ready(90)
        done = in_process("ihm", "invite", "--operator", "--for", "marie", "--config", str(config))
        yield Machine(running[0], done.stdout.strip())


def test_each_machine_names_the_lost_router_and_blames_no_room(
    three: LocalCluster, make_hub: Callable[..., Hub]
) -> None:
    need(BROWSER)
    three.up()
    hub = make_hub([Client(A), Client(B)], on=three, workers={"count": 1})
    for party in map(hub.party, (A, B)):
        party.amqp.consume(party.inbox("message"), 0)
    with ExitStack() as stack:
        lost, *others = machines = [stack.enter_context(machine(hub, name)) for name in NAMES]
        started_at = time.monotonic()

        def exchange() -> str:
            hub.party(A).send(case := hub.party(A).message(B))
            reader = hub.party(B).amqp
            reader.ack(reader.next())
            return case["distributionID"]

        def causes(each: Machine) -> list[tuple[str, list[str]]] | None:
            """Send a case, as proof of a router. Return the causes, if all is said to pass."""
            exchange()
            figures = each.ask("/api/overview")
            print(figures["passing"], figures["cut_off"], figures["causes"])
            is_well = figures["passing"] == "all" and not figures["cut_off"]
            return [(one["kind"], one["names"]) for one in figures["causes"]] if is_well else None

        for each in machines:
            wait_until("all is well", lambda each=each: causes(each) == [], 90)
        # Sooner, a machine that has just started would pass for the lost one's replacement.
        time.sleep(max(0.0, started_at + OVERLAP_SECONDS + 20 - time.monotonic()))
        lost.router.__exit__()
        identifier = exchange()
        wait_until("its own pages say so", lambda: causes(lost) == [("hub", [])], 90)
        for each in others:
            wait_until("it is named", lambda each=each: causes(each) == [("replica", ["mq1"])], 90)
        for each in machines:
            (found,) = each.ask(f"/api/operations?id={identifier}")["messages"]
            assert found["outcome"] == "delivered"
            assert found["stages"][-1]["replica"].partition("/")[0] in NAMES[1:]

        browser = stack.enter_context(chromium())
        said = "Le routeur de cette machine ne fonctionne pas", "mq1 — aucun de ses workers n'a"
        for number, (each, words) in enumerate(zip(machines, said, strict=False)):
            with window(browser, bypass_csp=True) as context:
                tab = context.new_page()
                tab.goto(each.invitation)
                tab.get_by_role("button", name="Entrer").click()
                expect(tab.locator("#causes")).to_contain_text(words)
                wait_until("it passes", lambda each=each: causes(each))
                expect(tab.locator("#health")).to_have_text("Les messages passent")
                look(tab, f"overview-three-machines-{number}", "light")
