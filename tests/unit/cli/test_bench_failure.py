"""Tests what `hubex bench` prints when a run ends early, and its exit code."""

from contextlib import nullcontext
from pathlib import Path
from unittest.mock import Mock

import pytest

from bench.accounting.journal import JournalWriter, RecordKind
from bench.failure import LoadError
from bench.generator import amqp
from bench.generator.jobs import Target, ring
from bench.generator.load_run import LoadRun
from bench.private_hub.hub import make_clients
from cli.bench import private_hub
from tests.support.bench_results import a_result, a_round
from tests.support.shell import Shell

TARGET = Target(amqp.Address("127.0.0.1", 1, "v"), "", "", "")


@pytest.mark.parametrize(
    ("error", "expected_code", "text"),
    [
        (None, 4, "the bench itself failed: 3 of 6 inboxes"),
        (KeyError(), 4, "the bench itself failed: KeyError (at bench/generator/load_run.py:"),
        (LoadError("hubex run ended"), 2, "bench run: hubex run ended"),
    ],
)
def test_a_run_that_ends_early_says_why_and_prints_a_ledger_without_losses(
    shell: Shell,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    error: Exception | None,
    expected_code: int,
    text: str,
) -> None:
    def run(_: object) -> None:
        with load:
            load.read_to_the_end()

    load = LoadRun(TARGET, ring(make_clients(2)), tmp_path)
    journal = JournalWriter(load.journals[0])
    journal.add(RecordKind.PUBLISHED, 0, 1)
    journal.add(RecordKind.CONFIRMED, 0, 1)
    journal.close()
    load._sending = Mock()
    load._reading = Mock(
        counts={"fenced": 3}, why="", wait_done=Mock(return_value=False, side_effect=error)
    )
    monkeypatch.setattr(private_hub, "when_terminated", Mock())
    monkeypatch.setattr(
        private_hub, "temporary_cluster", lambda *_: nullcontext(Mock(folder=tmp_path))
    )
    monkeypatch.setattr("cli.bench.run.Bench", lambda *_: Mock(run=run))
    code, (ledger,), err = shell("bench", "run")
    assert code == expected_code and text in err
    assert "1 confirmed" in ledger and "not observed 1" in ledger and "lost" not in ledger


@pytest.mark.parametrize(
    ("end", "expected_code"), [(KeyboardInterrupt(), 130), (SystemExit(143), 143)]
)
def test_an_interrupted_comparison_prints_and_writes_its_finished_rounds(
    shell: Shell,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    end: BaseException,
    expected_code: int,
) -> None:
    bench = Mock(so_far=[a_result(a_round(1, "router", 2.0))], run_each=Mock(side_effect=end))
    monkeypatch.setattr(private_hub, "when_terminated", Mock())
    monkeypatch.setattr(
        private_hub, "temporary_cluster", lambda *_: nullcontext(Mock(folder=tmp_path))
    )
    monkeypatch.setattr("cli.bench.compare.Bench", lambda *_: bench)
    code, lines, _ = shell("bench", "compare", "--results", str(tmp_path))
    assert code == expected_code and "router: median 500 msg/s (500–500)" in lines
    assert list(tmp_path.glob("*-compare-interrupted.json"))


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ("--hub h --rate 1", "needs --rate and --seconds"),
        ("--hub h --seconds 1", "needs --rate and --seconds"),
        ("--hub h --seconds 1 --rate 2,1", "rising"),
        ("--hub h --seconds 1 --rate 1", "needs --ca"),
        ("--hub h --prefill", "is for a private broker"),
        ("--vhost v", "--vhost needs --hub"),
    ],
)
def test_a_load_test_with_unfit_options_does_not_start(
    shell: Shell, options: str, text: str
) -> None:
    code, _, err = shell("bench", "run", *options.split())
    assert code == 2 and text in err
