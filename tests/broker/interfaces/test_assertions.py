"""What a vendor's tests assert with: `hubex send --wait`, and the test API."""

import asyncio
import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any
from urllib.error import HTTPError

import jsonschema
import pytest

from admin.trace import awaiting
from clientlib.connect import directory_in_force
from clientlib.messages import use_case_of
from deploy.local import LocalCluster
from examples import MESSAGES
from router.core.directory.clients import Client, Format
from router.core.protocol.overdue import Deadline
from router.settings.config import load_config
from tests.support.hub import CHECKOUT, FENCE, A, B
from tests.support.ihm import HEALTH_ROBOT, NEW, Site, running_site
from tests.support.messages import Body, encoded, message
from tests.support.pages import Guest
from tests.support.shell import in_process
from tests.support.waiting import wait_until
from watch.api import EventsError
from web.sandbox import stories

HERE, THERE = "assertions", "assertions-15-18"
MUTE, ABSENT, FIRE = "fr.health.mute", "fr.health.absent", "fr.fire.sdis"
CLIENTS = (
    *(Client(each, test=True, vhosts=(HERE,)) for each in (B, NEW, ABSENT, HEALTH_ROBOT, FENCE)),
    Client(A, format=Format.JSON, test=True, vhosts=(HERE,), notices=False),
    Client(MUTE, test=True, vhosts=(HERE,), acknowledges=False),
    Client(FIRE, format=Format.JSON, test=True, vhosts=(THERE,)),
)


@pytest.fixture(scope="module")
def site(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with running_site(
        cluster,
        tmp_path_factory.mktemp("hub"),
        HERE,
        CLIENTS,
        other_vhosts=[{"name": THERE, "pack": "v3", "perimeter": "15-18"}],
        deadlines=[Deadline("*", 0), Deadline("RS-EDA", 1)],
    ) as made:
        yield made


def send(site: Site, body: Body | bytes, *options: str, sender: str = A) -> CompletedProcess[str]:
    file = site.hub.folder / "sent.json"
    file.write_bytes(body if isinstance(body, bytes) else encoded(body))
    config = str(site.hub.config)
    return in_process("send", str(file), "--as", sender, "--wait", *options, "--config", config)


def ending(done: CompletedProcess[str]) -> tuple[int, str]:
    lines = done.stdout.splitlines()
    assert len(lines) > 1, done.stderr
    return done.returncode, lines[1].split()[0]


def test_send_waits_for_the_acknowledgement_and_takes_no_earlier_one_for_it(site: Site) -> None:
    case = message(A, HEALTH_ROBOT, "Update")
    refused = send(site, case | {"distributionStatus": "Wrong"})
    assert ending(refused) == (1, "refused") and "distributionStatus" in refused.stdout
    assert ending(send(site, case)) == (0, "acknowledged")
    again = send(site, case)
    assert (again.returncode, again.stdout) == (2, "") and "used before" in again.stderr
    site.hub.party(A).take("ack")  # the command has left it in the inbox


def test_send_tells_a_refusal_from_an_end_in_the_inbox_and_from_a_delay(site: Site) -> None:
    Guest(site.invite(B)).ask(f"/api/c/{B}/robot", b'{"behaviour": "refuses"}')
    assert ending(send(site, message(B, HEALTH_ROBOT), sender=B)) == (1, "refused")
    assert ending(send(site, b"{}", "--kind", "message")) == (1, "refused")
    assert ending(send(site, message(A, MUTE))) == (0, "delivered")
    with_deadline = stories.message("chest-case", site.hub.pack, A, ABSENT) or b""
    assert ending(send(site, with_deadline)) == (1, "overdue")


@pytest.mark.parametrize("wanted", [(0, "acknowledged"), (1, "refused")])
def test_send_waits_for_the_answer_to_the_last_part_of_a_converted_message(
    site: Site, wanted: tuple[int, str]
) -> None:
    vehicles = json.loads(stories.message("fire-engaged", site.hub.pack, FIRE, B) or b"")
    parts = 1 + len(use_case_of(vehicles)["resourcesInfoCisu"]["resource"])
    samu = site.hub.party(B)

    def answer_each_part() -> None:
        for number in range(1, parts + 1):
            about = json.loads(samu.take("message").body)["distributionID"]
            answer = samu.message(FIRE, "Ack", about=about)
            use_case_of(answer)["reference"]["refused"] = number == parts and "refused" in wanted
            samu.send(answer)
            site.hub.wait_event("forwarded", distribution_id=answer["distributionID"])

    with ThreadPoolExecutor() as pool:
        answering = pool.submit(answer_each_part)
        assert ending(send(site, vehicles, sender=FIRE)) == wanted
        answering.result()


def test_send_claims_nothing_without_a_watch_or_when_its_time_is_up(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(awaiting, "PATIENCE_SECONDS", 0.5)
    done = send(site, message(A, ABSENT))
    assert done.returncode == 2 and "sent, but its end is not known: after" in done.stderr
    monkeypatch.undo()
    config = load_config(site.hub.config, {})
    version = asyncio.run(directory_in_force(config))
    awaited = awaiting.Awaited(config, version, CLIENTS[0], HERE, encoded(message(B, ABSENT)))
    monkeypatch.setattr(awaiting, "SILENCE_SECONDS", 0.0)
    site.stop("watch")
    try:
        with pytest.raises(EventsError, match="does not answer"):
            awaited.wait()
        done = send(site, message(A, ABSENT))
    finally:
        site.start("watch")
    assert (done.returncode, done.stdout) == (2, "")
    assert "not sent: `hubex watch` does not answer" in done.stderr


def test_the_robot_replays_a_message_only_to_a_client_of_the_invitation(site: Site) -> None:
    guest = Guest(site.invite(B))
    case = message("fr.health.samu990", A, "Update")
    for path in (f"{A}/robot/replay", f"{B}/robot/replay?from={A}"):
        with pytest.raises(HTTPError) as refused:
            guest.ask(f"/api/c/{path}", encoded(case))
        with refused.value as error:
            assert error.code == 404
    told = json.loads(guest.ask(f"/api/c/{B}/robot/replay", encoded(case)))
    arrived = json.loads(site.hub.party(B).take("message").body)
    assert (arrived["distributionID"], arrived["senderID"]) == (told["id"], HEALTH_ROBOT)
    assert use_case_of(arrived) == use_case_of(case)
    assert told["case"] == use_case_of(case)["createCase"]["caseId"]


def has_shown(answer: Any, shown: Any) -> bool:
    """Return whether an answer has what the page shows of it. "…" stands for any end of a text."""
    if isinstance(shown, dict):
        return all(name in answer and has_shown(answer[name], shown[name]) for name in shown)
    if isinstance(shown, list):
        return all(any(has_shown(each, item) for each in answer) for item in shown)
    if isinstance(shown, str) and shown.endswith("…"):
        return bool(answer.startswith(shown[:-1]))
    return bool(answer == shown)


def test_each_example_of_the_test_apis_page_answers_as_shown_and_as_openapi_says(
    site: Site, tmp_path: Path
) -> None:
    page = (CHECKOUT / "docs/reference/test-api.md").read_text("utf-8")
    setup, *commands = re.findall(r"```sh\n(.*?)```", page, re.DOTALL)
    shown = re.findall(r"```(?:json|xml)\n(.*?)\n```", page, re.DOTALL)
    shutil.copy(MESSAGES / "stories/chest-case.json", tmp_path / "case.json")
    link = site.invite(NEW)
    variables = {"HUB": site.url, "TOKEN": link.partition("#")[2], "CLIENT": NEW, "no_proxy": "*"}
    document = json.loads(Guest(link).ask("/api/openapi.json"))
    unseen = {(method, path) for path, methods in document["paths"].items() for method in methods}

    def run(command: str) -> str:
        """Return what a command prints, and check it against its operation's schema."""
        curl = "curl() { command curl -w '%{stderr}%{method} %{url_effective}' \"$@\"; }\n"
        done = subprocess.run(
            ["sh", "-c", curl + setup + command],
            cwd=tmp_path,
            env=os.environ | variables,
            capture_output=True,
            text=True,
        )
        if done.returncode:
            return ""
        method, url = done.stderr.split()
        path = url.removeprefix(site.url).partition("?")[0]
        key = (
            method.lower(),
            path.replace(variables.get("ID", "?"), "{id}").replace(NEW, "{client}"),
        )
        unseen.discard(key)
        content = document["paths"][key[1]][key[0]]["responses"]["200"]["content"]
        if "application/json" in content:
            jsonschema.validate(
                json.loads(done.stdout), document | content["application/json"]["schema"]
            )
        return done.stdout

    for command, wanted in zip(commands, shown, strict=True):

        def answers_as_shown(command: str = command, wanted: str = wanted) -> bool:
            printed = run(command)
            if not printed or wanted.startswith("<"):
                return has_shown(printed, wanted)
            if "replay" in command:
                variables["ID"] = json.loads(printed)["id"]
            return has_shown(json.loads(printed), json.loads(wanted))

        if "/messages" in command:
            wait_until(command, answers_as_shown)
        else:
            assert answers_as_shown(), command
        if "replay" in command:  # as the vendor's software would
            software = site.hub.party(NEW)
            software.send(software.message(HEALTH_ROBOT, "Ack", about=variables["ID"]))
    assert unseen == set()
