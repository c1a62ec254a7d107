"""`hubex bench` refuses what it cannot do, in one line."""

import json
import subprocess
import sys
from dataclasses import asdict
from pathlib import Path

import pytest
import typer

from cli.bench import _broker
from deploy.local.layout import Layout

pytestmark = pytest.mark.slow

HUBEX = (sys.executable, "-c", "from cli.app import main; main()", "bench")


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (["run", "--prefill", "--rate", "100"], "hubex: bench run: a drain has no --rate and no --seconds"),
        (["run", "--seconds", "5", "--messages", "1000"], "hubex: bench run: give --seconds or a number of messages"),
        (
            ["run", "--xml-share", "0.5", "--against", "shovel"],
            "hubex: bench run: only the router refuses and converts",
        ),
        (
            ["run", "--prefill", "--against", "me"],
            "hubex: bench run: --against is one of shovel, shovel-tcp, both, unconverted, none",
        ),
        (
            ["run", "--prefill", "--mix", "nothing=x"],
            "hubex: bench run: a mix is one of rc-eda, first, all or sample=weight",
        ),
        (["compare", "--forwarders", "null,me"], "hubex: bench compare: there is no me; there are router, shovel"),
        (["sweep", "--prefetch", "64,x"], "hubex: bench sweep: --prefetch is a list of numbers from 1 to 2000"),
        (["sweep", "--workers", "0"], "hubex: bench sweep: --workers is a list of numbers from 1 to 64"),
        (["compare", "--nodes", "2"], "hubex: bench compare: --nodes is 1 or 3"),
        (["run", "--nodes", "3", "--cluster", "mine"], "hubex: bench run: --nodes applies to a new cluster only"),
    ],
)
def test_hubex_bench_reports_invalid_arguments_in_one_line_and_exits_with_2(
    arguments: list[str], expected: str
) -> None:
    done = subprocess.run([*HUBEX, *arguments], capture_output=True, text=True, timeout=60)
    assert done.returncode == 2 and done.stdout == ""
    assert done.stderr.startswith(expected) and done.stderr.count("\n") == 1


def test_hubex_bench_refuses_a_local_cluster_with_tls_before_starting_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """What `hubex local up` makes by default."""
    monkeypatch.setattr("bench.hub.state_root", lambda: tmp_path)
    monkeypatch.setattr("signal.signal", lambda *_: None)  # the suite's own stays
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "ports.json").write_text(json.dumps({"base": 31000, **asdict(Layout(tls=True))}))
    with pytest.raises(typer.Exit), _broker("run", "mine"):
        pytest.fail("it was started")
    said = capsys.readouterr().err
    assert said.startswith("hubex: bench run: mine has certificates") and said.count("\n") == 1
    assert "hubex local up --no-tls" in said
