"""`hubex local up`: what is asked for, by its options, and what is there already."""

import json
from dataclasses import asdict
from pathlib import Path

import pytest

from cli import local
from deploy.local import LocalCluster, LocalClusterError, Shape
from deploy.local.layout import Layout
from tests.support.shell import Shell


@pytest.mark.parametrize(
    "options, asked, otherwise",
    [
        ((), None, Shape(tls=True)),
        (("--no-tls",), Shape(tls=False), Shape(tls=True)),
        (("--nodes", "3", "--lb"), Shape(3, lb=True, tls=True), Shape(tls=True)),
        (("--nodes", "3", "--lb", "--no-tls"), Shape(3, lb=True), Shape(tls=True)),
        (("--nodes", "3", "--netns"), Shape(3, netns=True, tls=True), Shape(tls=True)),
        (("--address", "127.0.0.7"), Shape(tls=True, addresses=("127.0.0.7",)), Shape(tls=True)),
    ],
)
def test_local_up_turns_its_options_into_a_cluster_shape_with_tls_unless_no_tls_is_given(
    shell: Shell,
    monkeypatch: pytest.MonkeyPatch,
    options: tuple[str, ...],
    asked: Shape | None,
    otherwise: Shape,
) -> None:
    def opened(_root: Path, _name: str, shape: Shape | None, *, otherwise: Shape) -> LocalCluster:
        seen.append((shape, otherwise))
        raise LocalClusterError("seen")

    seen: list[tuple[Shape | None, Shape]] = []
    monkeypatch.setattr(LocalCluster, "open", opened)
    assert shell("local", "up", *options)[0] == 2
    assert seen == [(asked, otherwise)]


def test_local_up_with_another_node_count_fails_and_names_a_working_wipe_command(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """A lone node first, then three."""
    monkeypatch.setattr(local, "state_root", lambda: tmp_path)
    made = tmp_path / "default" / "ports.json"
    made.parent.mkdir()
    made.write_text(json.dumps({"base": 20_000, **asdict(Layout(tls=True))}))
    code, _, err = shell("local", "up", "--nodes", "3", "--lb")
    command = "local down --wipe --name default"
    assert code == 2 and made.exists() and f"hubex {command} " in err
    assert shell(*command.split())[0] == 0
    assert not made.parent.exists()
