"""What can be said of deploy/ansible without running it. tests/deployed/test_playbook.py runs it."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from router.settings.config import Config

DEPLOY = Path(__file__).parents[3] / "deploy"
ROLE = DEPLOY / "ansible" / "hubex"
LAYOUT = yaml.safe_load((ROLE / "vars" / "main.yml").read_text())


def tasks() -> Iterator[dict[str, Any]]:
    for file in (ROLE / "tasks").iterdir():
        for task in yaml.safe_load(file.read_text()):
            yield from task.get("block", [task])


def test_every_playbook_task_uses_a_builtin_ansible_module() -> None:
    assert [task for task in tasks() if not any(key.startswith("ansible.builtin.") for key in task)] == []


def test_each_shipped_file_that_the_playbook_names_exists() -> None:
    """Ansible passes over a pattern that finds nothing."""
    assert [pattern for pattern in LAYOUT["shipped_folders"] if not list(DEPLOY.glob(pattern))] == []


def test_the_playbook_writes_only_keys_that_the_hub_knows() -> None:
    for section, keys in LAYOUT["usual_settings"].items():
        assert set(keys) <= set(getattr(Config(), section).__struct_fields__)


def test_the_playbook_sets_each_variable_that_the_balancer_reads() -> None:
    read = set(re.findall(r"\$\{(HUBEX_[A-Z_]+)\}", (DEPLOY / "haproxy" / "haproxy.cfg").read_text()))
    assert read == set(re.findall(r"(?m)^(\w+)=", (ROLE / "templates" / "haproxy.j2").read_text()))
