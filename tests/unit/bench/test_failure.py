"""Tests that the bench notices its own failures, and does not blame the hub for them."""

import asyncio
from contextlib import nullcontext, suppress
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from bench.chaos import run as chaos
from bench.chaos.faults import KINDS, ScheduledFault
from bench.failure import BenchFailure
from bench.generator import amqp
from bench.generator.jobs import Target, ring
from bench.generator.load_run import LoadRun
from bench.generator.processes import BURST, FENCE, ChildProcess, Commands
from bench.generator.recipients import Recipients
from bench.generator.senders import Load, Sender
from bench.interference import InterferenceMeter
from bench.private_hub import soak
from bench.private_hub.hub import make_clients
from router.broker.connection import Link
from router.errors import BrokerError
from tests.support.virtual_time import run_in_virtual_time
from tests.support.waiting import PATIENCE_SECONDS

TARGET = Target(amqp.Address("127.0.0.1", 1, "v"), "", "", "")


@pytest.fixture
def load(tmp_path: Path) -> LoadRun:
    return LoadRun(TARGET, ring(make_clients(2)), tmp_path, rate=10, bodies=20)


async def hang(*_: object) -> None:
    """Wait for ever, and swallow the first cancel as aiormq may."""
    with suppress(asyncio.CancelledError):
        await asyncio.Event().wait()
    await asyncio.Event().wait()


@pytest.mark.parametrize("error", [KeyError, asyncio.CancelledError])
@pytest.mark.parametrize(
    ("owner", "task"),
    [
        (Sender, "live"),
        (Load, "_pace"),
        (Load, "_burst"),
        (Recipients, "_live"),
        (Recipients, "_put_fences"),
    ],
)
def test_an_error_in_any_task_of_the_load_ends_its_process(
    load: LoadRun,
    monkeypatch: pytest.MonkeyPatch,
    owner: type,
    task: str,
    error: type[BaseException],
) -> None:
    async def crash(*_: object) -> None:
        raise error

    async def run() -> None:
        commands = Commands()
        commands.add(BURST)
        commands.add(FENCE)
        process = Recipients(load._read) if owner is Recipients else Load(load._send)
        if isinstance(process, Load):
            process.all_connected.set()
        with pytest.raises(error):
            async with asyncio.timeout(5):
                await process.run(commands)

    monkeypatch.setattr(Link, "open", hang)
    monkeypatch.setattr(owner, task, crash)
    run_in_virtual_time(run())


@pytest.mark.parametrize("is_cut", [True, False])
@pytest.mark.parametrize(("kind", "arguments"), [(amqp.Reader, (["q"], 1)), (amqp.Publisher, ())])
def test_an_opening_that_hangs_ends_with_a_broker_error(
    monkeypatch: pytest.MonkeyPatch, kind: Any, arguments: tuple[Any, ...], is_cut: bool
) -> None:
    async def run() -> None:
        connection = kind(TARGET.address.url("a", ""), Mock(), Mock())
        if is_cut:
            asyncio.get_running_loop().call_later(1, connection.cut, "reset")
        with pytest.raises(BrokerError, match="was lost" if is_cut else "did not open"):
            await connection.open(*arguments)

    monkeypatch.setattr(Link, "open", hang)
    run_in_virtual_time(run())


def test_a_crashed_callback_ends_the_child_and_is_reported_with_its_class_and_place(
    load: LoadRun, tmp_path: Path
) -> None:
    child = ChildProcess("tests.unit.bench.crashing", load._send, tmp_path / "stderr")
    try:
        with pytest.raises(
            BenchFailure, match=r"AttributeError.*bench/generator/senders.py:\d+ in pump"
        ):
            child.wait_done(PATIENCE_SECONDS)
    finally:
        child.end()


def test_a_crashed_sampler_is_a_failure_of_the_bench(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(soak, "tree", Mock(side_effect=KeyError))
    with soak.Sampler(1, 0.001, []) as sampler:
        sampler._thread.join(PATIENCE_SECONDS)
        with pytest.raises(BenchFailure, match="KeyError"):
            sampler.check()


@pytest.mark.parametrize(
    ("is_ready", "is_connected", "blames_hub"),
    [(True, False, False), (False, False, True), (True, True, True)],
)
def test_chaos_says_never_only_if_it_could_observe_that_the_hub_did_not_recover(
    monkeypatch: pytest.MonkeyPatch, is_ready: bool, is_connected: bool, blames_hub: bool
) -> None:
    for pause in ("CALM", "BURST", "FLUSH", "RECOVERY", "RECONNECT"):
        monkeypatch.setattr(chaos, f"{pause}_SECONDS", 0)
    load = Mock(journals=(), connected=is_connected, progress=lambda: Mock(waiting=1000))
    router = Mock(in_hand=lambda: (100, 100), running=Mock(ready=lambda: is_ready))
    injector = chaos.FaultInjector(load, router, Mock(), 10, InterferenceMeter())
    with nullcontext() if blames_hub else pytest.raises(BenchFailure):
        assert injector.strike(ScheduledFault(KINDS[0], 0)).recovery_seconds is None
