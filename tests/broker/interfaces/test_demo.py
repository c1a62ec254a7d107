"""`hubex demo`: ten lines on evidence, nothing left of it, and it rises from any death."""

import asyncio
import json
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from clientlib.compose import sample_case
from demo import play as playing
from demo.files import CAST, EDITOR
from demo.log_tail import LogTail
from demo.play import SAMU, SDIS, StepMissing, play
from deploy.local import LocalCluster, processes
from deploy.local.broker_command import find_broker
from router.core.directory.clients import Client, Format
from router.settings.config import load_config
from tests.support.hub import CHECKOUT, FENCE, HUBEX, Hub, removed_afterwards, started
from tests.support.needs import RABBITMQ
from tests.support.pages import Guest, page
from tests.support.waiting import PATIENCE_SECONDS

pytestmark = pytest.mark.needs(RABBITMQ)

SECONDS = 280
STEP = re.compile(r"^(?P<number>\d+)\s+\S.*?\s{2,}(?P<queue>\S+)\s+(≤ )?\d+\.\d ms$", re.MULTILINE)
QUEUES = {
    1: rf"{SDIS}\.out\.message",
    2: rf"dispatch\.{SDIS}",
    3: rf"dispatch\.{SDIS}",
    4: rf"{SAMU}\.in\.message",
    5: rf"{SAMU}\.in\.message",
    6: rf"{SAMU}\.out\.ack",
    7: rf"dispatch\.{SAMU}",
    8: rf"dispatch\.{SAMU}",
    9: rf"{SDIS}\.in\.ack",
    10: rf"{SDIS}\.in\.ack",
}


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    root = tmp_path_factory.mktemp("démo, deux")
    yield root
    for found in left_of(root):
        processes.send(found, str(root / "demo" / "hub"), signal.SIGKILL)
    LocalCluster.open(root, "demo").destroy()


def left_of(root: Path, name: str = "demo") -> list[processes.Process]:
    """Processes of the demo's hub and of its broker."""
    folder = root.resolve() / name
    return [*processes.find(f"{folder}/hub"), *processes.find(str(folder))]


def demo(root: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*HUBEX, "demo", "--root", str(root), *arguments],
        cwd=CHECKOUT,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=SECONDS,
    )


def ten_steps(text: str) -> None:
    steps = list(STEP.finditer(text))
    assert [int(step["number"]) for step in steps] == list(range(1, 11)), text
    for step in steps:
        assert re.fullmatch(QUEUES[int(step["number"])], step["queue"]), step[0]
    assert re.search(rf"^RC-EDA {SDIS}_\S+$", text, re.MULTILINE), text
    assert re.search(rf"^RC-REF {SAMU}_\S+$", text, re.MULTILINE), text


def test_a_single_demo_run_works_beside_another_hub_and_leaves_no_process_behind(
    cluster: LocalCluster, root: Path
) -> None:
    before = cluster.status()
    assert before.serving
    # It finds data of another RabbitMQ, on which this one would crash.
    data = LocalCluster.open(root, "demo").nodes[0].folder / "data"
    data.mkdir(parents=True, exist_ok=True)
    (data / "whole").write_text("3.8.0")
    (data / "feature_flags").write_text("[of_another_version].")
    done = demo(root, "--once")
    assert done.returncode == 0, done
    assert "Deleting the data of another RabbitMQ" in done.stdout
    assert f"RabbitMQ {find_broker().version()}" in done.stdout
    assert done.stderr == ""
    ten_steps(done.stdout)
    scenes = re.findall(r"^S\w+ \d+ → .* (\S+) → .* ms$", done.stdout, re.MULTILINE)
    assert scenes == ["RC-EDA", "RS-DR", "RS-RR", "RC-RI", "RS-RI", "RC-RI", "RS-SR", "RS-EDA"]
    assert max(map(len, done.stdout.splitlines())) <= 80 and " / " not in done.stdout
    assert left_of(root) == []
    assert cluster.status() == before


def test_the_two_hub_demo_exchanges_messages_between_the_hubs_and_leaves_no_process_behind(
    tmp_path: Path,
) -> None:
    done = demo(tmp_path, "--mesh", "--once")
    assert (done.returncode, done.stderr) == (0, ""), done
    ways = re.findall(r"^(\S+) → (\S+): (\S+), \d+ ms$", done.stdout, re.MULTILINE)
    assert ways == [
        (SDIS, SAMU, "RC-EDA"),
        (SAMU, SDIS, "RC-REF"),
        (SAMU, SDIS, "RC-EDA"),
        ("fr.health.hub", SDIS, "RS-ERROR"),
    ]
    assert "501 UNROUTABLE_MESSAGE" in done.stdout
    assert not [found for name in ("demo-fire", "demo-health") for found in left_of(tmp_path, name)]


def test_the_demo_starts_again_after_being_killed_and_stops_cleanly_on_sigterm(root: Path) -> None:
    config = root.resolve() / "demo" / "hubex.toml"
    with started("demo", "--root", str(root)) as running:
        said = until(running, "Ctrl-C")
        ten_steps(said)
        assert load_config(config, {}).broker.certificate_file, "TLS is the default"
        invitation, overview = (
            re.search(rf"{name}:\n\s+(http://127\.0\.0\.1:(\d+)/\S*)", said)
            for name in ("Write and read messages", "the overview")
        )
        assert invitation is not None and overview is not None, said
        assert (
            "<html" in page(int(invitation[2]), "/")[1]
            and "<html" in page(int(overview[2]), "/exploitation")[1]
        )
        invited = json.loads(Guest(invitation[1]).ask("/api/me"))
        playable = {client["id"] for client in invited["clients"] if client["playable"]}
        assert playable == {SDIS, SAMU, EDITOR.id, *(client.id for client in CAST.values())}
        assert (invited["names"][SAMU], invited["names"][EDITOR.id]) == ("SAMU 50", "SAMU 94")
        assert invited["is_operator"]
        guest = Guest(invitation[1])
        # The list also has the messages of an earlier test's run in this root, without a body.
        listed = json.loads(guest.ask(f"/api/c/{SAMU}/messages"))["messages"]
        (first,) = (each for each in listed if f"RC-EDA {each['id']}\n" in said)
        assert (
            json.loads(guest.ask(f"/api/c/{SAMU}/messages/{first['id']}"))["content"]
            and first["title"]
        )
        home = f"/api/c/{invited['clients'][0]['name']}"
        rescue = json.loads(guest.ask(f"{home}/messages"))["messages"][0]["case_id"]
        state = json.loads(guest.ask(f"{home}/cases/{rescue}"))["state"]
        assert [vehicle["status"] for vehicle in state["vehicles"]] == ["ARRIVEE", "ARRIVEE"]
        assert (state["reason"]["code"], state["contradictions"]) == ("M01.01", [])
        second = demo(root, "--once")
        assert second.returncode == 2 and "another demo is running" in second.stderr
        cd, export, send, recv, trace = re.findall(
            r"(?m)^ +((?:cd|export|\./hubex) .*)", said.replace("\\\n", "")
        )
        sent_id = typed(cd, export, send).split()[1]
        assert sent_id in typed(cd, export, recv)
        assert sent_id in typed(cd, export, trace)
        typed(cd, export, send)
    # Killed, it could end nothing.
    assert {found.program for found in left_of(root)} >= {"beam.smp", "epmd"}
    # What is left of it is ended first; the message that nobody has read is told.
    said = run_until_signal(root, signal.SIGTERM)
    ten_steps(said)
    assert f"{SAMU}.in.message" in said and "left from before" in said


def run_until_signal(root: Path, number: signal.Signals) -> str:
    """Stop a started demo by a signal, check that nothing is left, and return what it said."""
    with started("demo", "--root", str(root)) as running:
        said = until(running, "Ctrl-C")
        running.send_signal(number)
        _, errors = running.communicate(timeout=SECONDS)
    assert (running.returncode, errors) == (0, "")
    assert left_of(root) == []
    return said


def test_ctrl_c_stops_all_processes_of_the_demo(root: Path) -> None:
    run_until_signal(root, signal.SIGINT)


def test_a_signal_during_demo_startup_stops_all_its_processes(root: Path) -> None:
    with started("demo", "--root", str(root)) as running:
        until(running, "The private broker starts")
        running.send_signal(signal.SIGINT)
        _, said = running.communicate(timeout=SECONDS)
    assert (running.returncode, said) == (130, "")
    assert left_of(root) == []


def test_the_demo_fails_with_the_number_of_the_step_that_did_not_happen(
    cluster: LocalCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clients = [Client(each, format=Format.JSON, test=True) for each in (SDIS, SAMU)]
    shown: list[str] = []
    with (
        Hub(cluster, tmp_path, [*clients, Client(FENCE)], vhost="demo-missing") as hub,
        removed_afterwards(hub),
    ):
        hub.apply()
        config = load_config(hub.config, {})
        with pytest.raises(StepMissing) as missing:  # nobody dispatches
            asyncio.run(play(config, sample_case(), LogTail(hub.log), shown.append))
        assert missing.value.number == 2
        assert [line.split()[0] for line in shown] == ["RC-EDA", "1"]
        # A hub that does not take the message: told at the step that it refuses.
        monkeypatch.setattr(playing, "LATE_SECONDS", PATIENCE_SECONDS)
        hub.start()
        body = sample_case().replace(b'"caseId"', b'"casId"')
        shown.clear()
        with pytest.raises(StepMissing, match="refused it .300 INVALID_MESSAGE") as missing:
            asyncio.run(play(config, body, LogTail(hub.log), shown.append))
        assert missing.value.number == 4


def until(running: subprocess.Popen[str], word: str) -> str:
    """What it says up to a line with this word."""
    assert running.stdout is not None
    said = ""
    for line in running.stdout:
        said += line
        if word in line:
            return said
    raise AssertionError(f"it ended: {said} {running.stderr.read() if running.stderr else ''}")


def typed(*lines: str) -> str:
    """Run lines in a new shell, and return their output."""
    return subprocess.check_output(["sh", "-ec", "\n".join(lines)], text=True, timeout=60)
