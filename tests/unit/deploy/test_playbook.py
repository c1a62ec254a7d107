"""What can be said of deploy/ansible without running it. tests/deployed runs it."""

import ast
import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest
import yaml

from deploy.ansible.filter_plugins import monitoring
from deploy.ansible.hubex.files import check_network
from router.settings.config import Config
from router.status.health import Health, Part, PartKind, report
from tests.support.needs import optional
from tests.support.waiting import PATIENCE_SECONDS

DEPLOY = Path(__file__).parents[3] / "deploy"
ROLE = DEPLOY / "ansible" / "hubex"
LAYOUT = yaml.safe_load((ROLE / "vars" / "main.yml").read_text())


def tasks() -> Iterator[dict[str, Any]]:
    to_visit = [
        task for file in (ROLE / "tasks").iterdir() for task in yaml.safe_load(file.read_text())
    ]
    for task in to_visit:
        if "block" in task:
            to_visit += task["block"]
        else:
            yield task


def test_every_playbook_task_uses_a_builtin_ansible_module() -> None:
    assert [
        task for task in tasks() if not any(key.startswith("ansible.builtin.") for key in task)
    ] == []


def test_each_shipped_file_that_the_playbook_names_exists() -> None:
    """Ansible passes over a pattern that finds nothing."""
    assert [
        pattern for pattern in LAYOUT["shipped_folders"] if not list(DEPLOY.glob(pattern))
    ] == []


def test_the_playbook_writes_only_configuration_keys_that_the_hub_knows() -> None:
    for section, keys in LAYOUT["usual_settings"].items():
        assert set(keys) <= set(getattr(Config(), section).__struct_fields__)


def test_the_playbook_sets_each_variable_that_the_balancer_reads() -> None:
    read = set(
        re.findall(r"\$\{(HUBEX_[A-Z_]+)\}", (DEPLOY / "haproxy" / "haproxy.cfg").read_text())
    )
    assert read == set(re.findall(r"(?m)^(\w+)=", (ROLE / "templates" / "haproxy.j2").read_text()))


# ---- the checks before any change ----------------------------------------------------------------


def listening(*ranges: str) -> dict[str, list[int]]:
    """Run the listener for one peer and the even ports, and return what it prints."""
    command = [
        sys.executable,
        ROLE / "files" / "check_network.py",
        "listen",
        "127.0.0.1",
        "1",
        "0",
        *ranges,
    ]
    ports: dict[str, list[int]] = json.loads(
        subprocess.check_output(command, timeout=PATIENCE_SECONDS)
    )
    return ports


def test_the_network_check_passes_open_ports_and_names_closed_ones() -> None:
    ports = listening("16000-16010")
    assert check_network.probe("mq2", "127.0.0.1", ports) == []
    # The listener has closed each port after its visit.
    (fault,) = check_network.probe("mq2", "127.0.0.1", ports)
    assert "mq2 (127.0.0.1) cannot be reached on TCP 16000 to 16010" in fault


def test_the_network_check_names_a_clock_that_differs(monkeypatch: pytest.MonkeyPatch) -> None:
    ports = listening("16020")
    monkeypatch.setattr(check_network, "time", SimpleNamespace(time=lambda: time.time() + 30))
    (fault,) = check_network.probe("mq2", "127.0.0.1", ports)
    assert fault.startswith("The clock of mq2 differs by 30 s")


def test_the_playbook_checks_each_port_that_the_guide_opens_between_the_machines() -> None:
    guide = (DEPLOY.parent / "docs" / "how-to" / "install-on-machines.md").read_text()
    opened = set(
        re.findall(
            r"\d{4,5}(?:-\d+)?", guide.partition("to clients.")[2].partition("The playbook")[0]
        )
    )
    assert opened == {
        *re.findall(r"\d{4,5}(?:-\d+)?", LAYOUT["ports_between_machines"]),
        str(LAYOUT["node_port"]),
    }


def test_the_playbook_adds_the_machine_names_to_the_cloud_init_templates_too() -> None:
    (naming,) = (task for task in tasks() if "ansible.builtin.blockinfile" in task)
    (finding,) = (task for task in tasks() if task.get("register") == "host_templates")
    assert (
        "host_templates" in naming["loop"]
        and "/etc/cloud/templates/hosts." in finding["ansible.builtin.shell"]
    )


# ---- monitoring ----------------------------------------------------------------------------------

ADDRESSES = {"mq1": "10.0.0.11", "mq2": "10.0.0.12", "mq3": "fd00::13"}


def test_each_prometheus_scrapes_every_machine_and_alerts_every_alertmanager() -> None:
    shipped = (DEPLOY / "prometheus" / "prometheus.yml").read_text()
    config = monitoring.prometheus_config(shipped, ADDRESSES, "https://runbooks.example.org")
    jobs = {job["job_name"]: job for job in config["scrape_configs"]}
    assert jobs.keys() == {job["job_name"] for job in yaml.safe_load(shipped)["scrape_configs"]}
    assert [each["targets"] for each in jobs["hubex"]["static_configs"]] == [
        ["10.0.0.11:9419"],
        ["10.0.0.12:9419"],
        ["[fd00::13]:9419"],
    ]
    assert len(config["alerting"]["alertmanagers"][0]["static_configs"]) == 3


def test_the_generated_alertmanager_config_has_each_shipped_receiver_and_no_example_address() -> (
    None
):
    shipped = (DEPLOY / "alertmanager" / "alertmanager.yml").read_text()
    config = monitoring.alertmanager_config(
        shipped, "", "team@example.org", {"smtp_smarthost": "mail:587"}, ""
    )
    names = [
        {each["name"] for each in receivers}
        for receivers in (config["receivers"], yaml.safe_load(shipped)["receivers"])
    ]
    assert names[0] == names[1]
    assert "127.0.0.1" not in str(config) and "hub.example" not in str(config["receivers"])
    assert config["global"]["smtp_require_tls"]


def test_the_last_alertmanager_notifies_within_the_group_interval_of_a_rooms_page() -> None:
    """One that waits longer for its peers pages a room again after the room has recovered."""
    options = (ROLE / "templates" / "prometheus-alertmanager.j2").read_text()
    (peer_timeout_seconds,) = map(int, re.findall(r"--cluster\.peer-timeout=(\d+)s ", options))
    routes = yaml.safe_load((DEPLOY / "alertmanager" / "alertmanager.yml").read_text())["route"]
    (of_rooms,) = (each for each in routes["routes"] if "client" in each.get("group_by", ()))
    longest_wait_seconds = (len(ADDRESSES) - 1) * peer_timeout_seconds
    assert 0 < longest_wait_seconds < int(of_rooms["group_interval"].removesuffix("s"))


# ---- the wait for UP -----------------------------------------------------------------------------

OTHER_POLICY = (
    "policy hub-inbox is not as this hub's configuration wants it: `hubex topology apply`"
)
"""The words of the last release, whose routers answer during an upgrade."""


def policies(why: str) -> Part:
    return Part(PartKind.POLICIES, "15-15", Health.DEGRADED, why)


def passes_the_wait(folder: Path, parts: list[Part], *options: str) -> bool:
    """Run await-up.sh with a `hubex health` that reports these parts."""
    health = report([Part(PartKind.NODE, "rabbit@mq1", Health.UP), *parts])
    (folder / "answer").write_text(f"{health.health}\n")
    (folder / "answer--json").write_bytes(msgspec.json.encode(health))
    (folder / "hubex").write_text('#!/bin/sh\ncat "answer$2"\n')
    (folder / "hubex").chmod(0o755)
    done = subprocess.run(
        ["sh", ROLE / "files" / "await-up.sh", *options, "0", "1"],
        cwd=folder,
        env={"PATH": f"{folder}:{sys.prefix}/bin:{os.defpath}"},
        timeout=PATIENCE_SECONDS,
    )
    return done.returncode == 0


@pytest.mark.parametrize("why", [OTHER_POLICY, f"{OTHER_POLICY}; {OTHER_POLICY}"], ids=["1", "2"])
def test_a_router_that_wants_other_policies_stops_the_playbook_only_at_its_end(
    tmp_path: Path, why: str
) -> None:
    assert passes_the_wait(tmp_path, [policies(why)], "--rolling")
    assert not passes_the_wait(tmp_path, [policies(why)])


@pytest.mark.parametrize(
    "fault",
    [
        policies(f"{OTHER_POLICY}; operator policy short-lived drops messages"),
        policies("not known: the broker has not answered yet"),
        Part(PartKind.NODE, "rabbit@mq3", Health.DOWN),
        Part(PartKind.HUB, "hubex", Health.DOWN, "no worker is ready"),
    ],
    ids=["foreign policy", "unknown policies", "dead node", "dead router"],
)
def test_any_fault_beside_other_policies_stops_the_playbook_between_machines(
    tmp_path: Path, fault: Part
) -> None:
    assert not passes_the_wait(tmp_path, [policies(OTHER_POLICY), fault], "--rolling")


@pytest.mark.parametrize(
    ("installed", "candidate", "passes"),
    [
        ("1:27.3.4.1+dfsg-1+deb13u4", "1:27.3.4.1+dfsg-1+deb13u4", True),
        ("1:27.3.4.1+dfsg-1+deb13u10", "1:27.3.4.1+dfsg-1+deb13u10", True),
        ("1:27.3.4.1+dfsg-1+deb13u3", "1:27.3.4.1+dfsg-1+deb13u4", False),
        ("(none)", "1:27.3.4.1+dfsg-1+deb13u4", True),
        ("(none)", "1:27.3.4.1+dfsg-1", False),
        ("1:27.3.4.17-1", "1:27.3.4.18-1", False),
        ("1:27.3.4.18-1", "1:27.3.4.18-1", True),
        ("(none)", "(none)", False),
    ],
)
@optional(bool(shutil.which("dpkg")), "dpkg")
def test_the_playbook_takes_only_an_erlang_with_its_security_updates(
    tmp_path: Path, installed: str, candidate: str, passes: bool
) -> None:
    answer = f"erlang-ssl:\n  Installed: {installed}\n  Candidate: {candidate}\n  Version table:"
    (tmp_path / "apt-cache").write_text(f"#!/bin/sh\necho '{answer}'\n")
    (tmp_path / "apt-cache").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    done = subprocess.run(["sh", ROLE / "files/erlang-is-mended.sh"], env=environment)
    assert (done.returncode == 0) is passes


def test_debians_own_python_can_read_the_scripts_that_the_playbook_gives_it() -> None:
    scripts = list((ROLE / "files").glob("*.py"))
    assert scripts
    for script in scripts:
        ast.parse(script.read_text(), feature_version=(3, 13))
