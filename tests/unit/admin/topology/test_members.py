"""Tests that `topology apply` asks the nodes to create missing queue replicas, and waits."""

import json
from pathlib import Path
from typing import Any

import pytest

from admin.topology import members
from admin.topology.members import REQUEST, repair_members
from router.broker.management import Management, ManagementError
from router.broker.node_report import GUARD
from router.settings.config import Config, load_config


class Api(Management):
    """A fake cluster in which one node lacks replicas, and another node is in maintenance.

    The first node creates its replicas on request if `is_able` is set.
    """

    def __init__(self, *, is_able: bool) -> None:
        self.is_able, self.asked = is_able, list[tuple[str, ...]]()

    def get(self, *path: str, **query: str) -> Any:
        def node(name: str, count: int, **more: bool) -> dict[str, Any]:
            lacks = {"v": {"count": count, "first": "hub.cases"}} if count else {}
            facts = json.dumps(
                {
                    "accepts_amqp10": False,
                    "peers": [],
                    "has_cluster_tls": True,
                    "broken": {},
                    "lacks": lacks,
                }
            )
            return {
                "name": name,
                "running": True,
                "applications": [{"name": GUARD, "description": facts}],
                **more,
            }

        return [
            node("a", 0 if self.asked and self.is_able else 2),
            node("b", 9, being_drained=True),
        ]

    def put(self, *path: str, body: object) -> None:
        self.asked.append(path)


@pytest.fixture
def config(tmp_path: Path) -> Config:
    return load_config(None, {"HUBEX_DIRECTORY__FILE": str(tmp_path / "clients.toml")})


def test_repairing_missing_queue_replicas_is_requested_once_and_audited(
    config: Config, tmp_path: Path
) -> None:
    api, said = Api(is_able=True), list[str]()
    assert repair_members(config, api, said.append) and not repair_members(config, api, said.append)
    assert said == ["+ [v] members on a: 2, such as that of hub.cases"]
    assert api.asked == [("global-parameters", REQUEST)]
    assert said[0] in (tmp_path / "audit.log").read_text()


def test_repairing_queue_replicas_fails_when_a_node_makes_no_progress(
    config: Config, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(members, "STALL_SECONDS", -1.0)
    with pytest.raises(ManagementError, match=r"not made yet: .*members on a: 2"):
        repair_members(config, Api(is_able=False), lambda _: None)
