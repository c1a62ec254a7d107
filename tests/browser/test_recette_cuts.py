"""The test cases in which a demo's hub cuts connections, against the kit's clients."""

import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from junitparser import JUnitXml
from playwright.sync_api import Browser, expect

from router.broker.management import management_of
from router.settings.config import load_config
from tests.support.amqp import Amqp
from tests.support.browser import look, window
from tests.support.hub import started
from tests.support.ihm import accept
from tests.support.kit import java, node, python, replace_once, running
from tests.support.needs import JQ, RABBITMQ
from tests.support.throwaway import SECONDS, description, serving
from tests.support.waiting import wait_until
from web.sandbox.connection.software import PAGE_CONNECTION_NAME
from web.sandbox.recette.remote import Remote

pytestmark = pytest.mark.needs(RABBITMQ)

GUIDE = Path(__file__).parents[2] / "docs/how-to/editors/test-in-ci.md"
TWENTY_CASES, SEND_AFTERWARDS = "Coupure au milieu de 20 dossiers", "Envoi après une coupure"
CLIENT = sys.executable, "client.py"


@pytest.fixture(scope="module")
def hub(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict]:
    root = tmp_path_factory.mktemp("hub")
    with serving(root) as demo:
        yield description(root, demo)


def copy_of_kit(client: dict, folder: Path) -> Path:
    return shutil.copytree(client["kit"], folder / client["id"])


def remote(hub: dict, client: dict) -> Remote:
    return Remote(hub["invitation"], client["id"], print)


@contextmanager
def feeding(hub: dict, kit: Path) -> Iterator[None]:
    """Run the guide's script, which hands each awaited message to the first client's kit."""
    (script,) = re.findall(r"(?s)```sh\n(kit=.*?done) &", GUIDE.read_text())
    file = kit / "hub.json"
    file.write_text(json.dumps(hub | {"clients": [hub["clients"][0] | {"kit": str(kit)}]}))
    environment = os.environ | {"HUB_FILE": str(file), "no_proxy": "*"}
    with subprocess.Popen(["bash", "-c", script], env=environment, process_group=0) as feeder:
        try:
            yield
        finally:
            os.killpg(feeder.pid, signal.SIGKILL)


def play(hub: dict, client: dict, folder: Path, *options: str) -> tuple[int, list]:
    """Run `hubex recette run`, and return its exit code and its JUnit tests."""
    for vhost in client["vhosts"]:
        assert remote(hub, client).wait_for_software(vhost, SECONDS)
    who = "--client", client["id"], "--invitation", hub["invitation"]
    with started("recette", "run", *who, "--report", str(folder), *options) as command:
        print(*command.communicate(timeout=SECONDS))
    tests = [test for suite in JUnitXml.fromfile(str(folder / "report.xml")) for test in suite]
    return command.returncode, tests


def start_twenty_cases(api: Remote, **options: object) -> dict:
    book = api.ask("")["books"][0]
    (number,) = (each["number"] for each in book["cases"] if each["label"] == TWENTY_CASES)
    return api.ask("/runs", {"book": book["key"], "number": number, **options})


def connect_as_the_page(hub: dict, client: dict) -> Amqp:
    tls = ssl.create_default_context(cafile=hub["amqp"]["ca_file"])
    tls.load_cert_chain(f"{client['kit']}/certificat.pem", f"{client['kit']}/cle.pem")
    where = hub["amqp"]["host"], hub["amqp"]["port"], client["vhosts"][-1]
    name = {"connection_name": PAGE_CONNECTION_NAME}
    return Amqp(*where, client["id"], tls, client_properties=name)


def robots_connections(hub: dict) -> set[str]:
    """Wait until each robot is on each of its vhosts, and return their connections' names."""
    api = management_of(load_config(Path(hub["config"]), {}))

    def names() -> set[str] | None:
        robots = hub["robots"]
        found = {c["name"] for r in robots for c in api.get("connections", "username", r["id"])}
        return found if len(found) == sum(len(each["vhosts"]) for each in robots) else None

    return wait_until("the robots are connected", names)


@pytest.mark.needs(JQ)
def test_the_kit_passes_both_cases_in_a_browser_and_no_other_connection_is_cut(
    hub: dict, browser: Browser, tmp_path: Path
) -> None:
    own, other, _ = hub["clients"]
    kit = copy_of_kit(own, tmp_path)
    with ExitStack() as stack:
        software = stack.enter_context(running(kit, *CLIENT))
        bystander = stack.enter_context(running(copy_of_kit(other, tmp_path), *CLIENT))
        pages_connection = stack.enter_context(connect_as_the_page(hub, own))
        bystander.wait("acquitté")
        software.wait("à l'écoute", len(own["vhosts"]))
        robots = robots_connections(hub)
        page = accept(stack.enter_context(window(browser, bypass_csp=True)), hub["invitation"])
        events = page.locator(".events")

        page.goto(f"{hub['pages']}/recette/{own['id']}/")
        page.get_by_role("button", name=f"Jouer {TWENTY_CASES}", exact=True).click()
        expect(events).to_contain_text("20 / 20 dossiers acquittés par le logiciel")
        expect(events).to_contain_text("le hub a coupé")
        assert software.said("envoi suspendu")
        expect(page.get_by_role("button", name="Renvoyer")).to_have_count(0)
        look(page, "recette-twenty-cases", "light")
        page.get_by_role("button", name="Tout le reste est juste").click()
        expect(page.locator(".verdict-now")).to_have_text("✓ conforme")

        page.get_by_role("link", name="← Cas").click()
        page.get_by_role("button", name=f"Jouer {SEND_AFTERWARDS}", exact=True).click()
        expect(events).to_contain_text(re.compile("le hub a coupé.*nous attendons votre", re.S))
        look(page, "recette-send-after-a-cut", "light")
        with feeding(hub, kit):
            expect(page.locator(".verdict-now")).to_have_text("✓ conforme")

        assert not [line for line in bystander.said("reconnexion") if "(320)" in line]
        assert bystander.said("envoi suspendu") == []
        pages_connection.depth(f"{own['id']}.in.info")  # raises if it was cut
        assert robots_connections(hub) == robots


def test_a_client_that_never_reconnects_fails_and_then_has_no_connection_to_cut(
    hub: dict, tmp_path: Path
) -> None:
    client = hub["clients"][2]
    kit = copy_of_kit(client, tmp_path)
    replace_once(kit / "client.py", r"time\.sleep\(pause \* .*", 'return say("abandon")')
    with running(kit, *CLIENT) as software:
        software.wait("acquitté")
        code, tests = play(hub, client, tmp_path, "--case", "coupure", "--timeout", "3")
    twenty_cases, send_afterwards = (test.result[0].message for test in tests)
    assert code == 1
    assert "for 20 of the 20 cases. Your software must connect again" in twenty_cases
    assert "found no connection" in send_afterwards


def test_a_client_that_drops_its_unsent_answers_at_the_cut_fails(hub: dict, tmp_path: Path) -> None:
    client = hub["clients"][1]
    kit = copy_of_kit(client, tmp_path)
    replace_once(
        kit / "client.py",
        r'(?m)^( +)say\(f"reconnexion .*',
        r"\g<0>\n\1for name in files(outbox(vhost)) if work is publish_outbox else ():"
        r"\n\1    (outbox(vhost) / name).unlink()"
        r"\n\1    say('perdu')",
    )
    with running(kit, *CLIENT) as software:
        software.wait("acquitté")
        api = remote(hub, client)
        run = start_twenty_cases(api, is_attended=False, timeout_seconds=3)
        run = api.follow(run, lambda _: None)
        assert run["verdict"] == "non conforme"

        # More time would not have helped: the client sends in order, and has sent all that it kept.
        last_id = run["steps"][0]["message_ids"][-1]
        wait_until("it has the last case", lambda: last_id in software.said("reçu message"))
        wait_until("it has sent all", lambda: not any((kit / "boite/a-envoyer").iterdir()))
        assert software.said("perdu")
        assert api.ask(f"/runs/{run['id']}")["steps"][0]["cut"]["answered"] < 20


@pytest.mark.needs(JQ)
@pytest.mark.parametrize("install", [python, node, java])
def test_each_client_of_the_kit_passes_all_cases_with_a_cut_unattended(
    hub: dict, tmp_path: Path, install
) -> None:
    client = hub["clients"][0]
    kit = copy_of_kit(client, tmp_path)
    with running(kit, *install(kit, False)) as software, feeding(hub, kit):
        software.wait("acquitté")
        code, tests = play(hub, client, tmp_path, "--case", "coupure")
    assert code == 0 and len(tests) == 4
    assert all("the hub has cut" in test.system_out for test in tests)


def test_the_simulated_vendor_passes_all_cases_with_a_cut(hub: dict, tmp_path: Path) -> None:
    client = hub["clients"][0]
    with started("recette", "play", "--client", client["id"], "--config", hub["config"]):
        code, tests = play(hub, client, tmp_path, "--case", "coupure")
    assert code == 0 and len(tests) == 4


def test_a_step_that_is_started_over_during_its_cut_passes(hub: dict, tmp_path: Path) -> None:
    client = hub["clients"][0]
    api = remote(hub, client)
    with running(copy_of_kit(client, tmp_path), *CLIENT) as software:
        software.wait("acquitté")
        path = f"/runs/{start_twenty_cases(api)['id']}"
        software.wait("envoi suspendu")
        api.ask(path, {"action": "redo"})
        wait_until("the step ends", lambda: api.ask(path)["steps"][0]["ended_at"], SECONDS)
    (step,) = api.ask(path)["steps"]
    assert (step["number"], len(step["message_ids"]), step["cut"]["answered"]) == (2, 20, 20)


def test_no_case_with_a_cut_is_offered_once_another_client_shares_the_login(hub: dict) -> None:
    client = hub["clients"][2]
    sharing = "fr.fire.sdis-01", "--vhost", client["vhosts"][0], "--test", "--login", client["id"]
    with started("clients", "add", *sharing, "--config", hub["config"]) as command:
        _, errors = command.communicate(timeout=SECONDS)
    assert command.returncode == 0, errors

    def is_refused() -> bool:
        cases = remote(hub, client).ask("")["books"][0]["cases"]
        with_cut = [each for each in cases if "coupure" in each["label"].lower()]
        return [(each["partner"], "login" in each["why"]) for each in with_cut] == [("", True)] * 4

    wait_until("the pages know the new client", is_refused)
