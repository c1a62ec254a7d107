"""Choose the tests of a run, and start the brokers that they share.

docs/how-to/contributors/run-the-tests.md describes the suite.
"""

import gc
import os
import signal
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest
from xdist.remote import Producer

from admin.topology import running as running_operations
from bench.private_hub.hub import make_clients
from deploy.local import LocalCluster, Shape, state_root, temporary_cluster
from deploy.local.broker_command import find_broker
from router.core.directory.clients import Client
from tests.support import needs, seeds, selection
from tests.support.hub import Hub
from tests.support.needs import RABBITMQ, RABBITMQ_4_2, need
from tests.support.scale import Scale
from tests.support.selection import Tier


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=list(Tier), help="run only the tests of this tier")
    parser.addoption("--nightly", action="store_true", help="new random seeds and larger numbers")
    parser.addoption(
        "--deployed",
        action="store_true",
        help="deploy/ on real Kubernetes, Docker and Elasticsearch",
    )
    parser.addoption(
        "--install", action="store_true", help="install what a test needs and the machine lacks"
    )


def pytest_configure(config: pytest.Config) -> None:
    needs.configure(config)
    # Commands speak the language of the locale, and the tests expect English.
    os.environ["LC_ALL"] = "C.UTF-8"
    # pytest names its temporary folder after the login, which in a Windows domain has a backslash.
    os.environ["LOGNAME"] = str(os.getuid())
    # A shell makes a background job ignore Ctrl-C, and every program that a test starts would
    # inherit that.
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, lambda *_: None)
    # A terminated run still ends its broker.
    signal.signal(signal.SIGTERM, lambda *_: pytest.exit("terminated", 143))
    seeds.configure(config)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Keep the tests of tests/deployed and all others apart. A path on the command line is taken
    all the same."""
    if collection_path.parent == selection.DEPLOYED.parent and collection_path.is_dir():
        return (collection_path == selection.DEPLOYED) != config.option.deployed or None
    return None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    for item in items:
        if selection.UNIT in item.path.parents and {"cluster", "tls_cluster", "make_hub"} & set(
            getattr(item, "fixturenames", ())
        ):
            raise pytest.UsageError(f"{item.nodeid} starts a broker: move it to tests/broker")
    tier = selection.chosen_tier(config)
    if tier is not None:
        items[:] = [item for item in items if selection.tier_of(item) is tier]
        items.sort(key=selection.starting_order)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(
    config: pytest.Config, log: Producer
) -> selection.OneClusterAtATime | None:
    is_long = selection.chosen_tier(config) is Tier.LONG
    return selection.OneClusterAtATime(config, log) if is_long else None


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    if "skipped" in terminalreporter.stats and not terminalreporter.hasopt("s"):
        terminalreporter.write_line("Some tests were skipped: -rs says what they lack.")
    tier = selection.chosen_tier(config)
    if tier is not None and RABBITMQ.is_there():
        version = find_broker().version()
        terminalreporter.write_line(f"These were the {tier} tests, on RabbitMQ {version}.")
    if tier is Tier.QUICK:
        terminalreporter.write_line("`bash .ci/run` also tests loss and the pages.")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Fail a test of a tier that would be skipped, so that a green run has really run it."""
    report = yield
    if report.skipped and selection.chosen_tier(item.config) is not None:
        reason = report.longrepr[2].removeprefix("Skipped: ")
        if not reason.startswith(needs.OPTIONAL):
            report.outcome = "failed"
            report.longrepr = f"This test must not be skipped, but {reason}"
    return report


def pytest_runtest_setup(item: pytest.Item) -> None:
    for mark in item.iter_markers("needs"):
        need(*mark.args)


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    # A run that is cut off never prints its summary, so name each failure at once.
    if report.failed and "PYTEST_XDIST_WORKER" not in os.environ:
        crash = getattr(report.longrepr, "reprcrash", None)
        reason = str(crash.message if crash else report.longrepr).partition("\n")[0][:300]
        print(f"\n{report.nodeid} ({report.when}): {reason}", flush=True)


@pytest.fixture(scope="session")
def cluster() -> Iterator[LocalCluster]:
    """The one broker of the session, started for the first test that asks. Leave it up, and clean
    up what you make in it; a test that kills it calls `up` afterwards.
    """
    need(RABBITMQ)
    with temporary_cluster(state_root(), "test") as running:
        yield running


@pytest.fixture(scope="session")
def tls_cluster() -> Iterator[LocalCluster]:
    """As `cluster`, with certificates on both sides, for the tests that are about them."""
    need(RABBITMQ)
    with temporary_cluster(state_root(), "test-tls", Shape(tls=True)) as running:
        yield running


@pytest.fixture
def demo_cluster(monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalCluster]:
    """A broker of the test's own with the demo's RabbitMQ 4.2, whichever version the run has.

    Ask for it before `make_hub`, so that it outlives the hub.
    """
    monkeypatch.delenv("HUBEX_RABBITMQ", raising=False)
    need(RABBITMQ_4_2)
    with temporary_cluster(state_root(), "test-demo") as running:
        yield running


@pytest.fixture
def make_hub(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Callable[..., Hub]]:
    """Return `make_hub(clients, on=cluster, **options)`: a hub with its topology applied and no
    router started.

    `clients` is a list, or the number of plain clients for a load. `on` defaults to the shared
    broker; `options` are those of `Hub`. After the test the broker is brought up again and the hub
    is removed from it.
    """
    made: list[Hub] = []

    def make(
        clients: int | Sequence[Client], on: LocalCluster | None = None, **options: Any
    ) -> Hub:
        chosen = make_clients(clients) if isinstance(clients, int) else clients
        options.setdefault("vhost", f"test-{time.monotonic_ns()}")
        options["workers"] = {"drain_seconds": 20} | options.get("workers", {})
        made.append(
            Hub(
                on or request.getfixturevalue("cluster"),
                tmp_path / f"hub{len(made)}",
                chosen,
                **options,
            )
        )
        made[-1].bench.apply()
        return made[-1]

    yield make
    for hub in made:
        hub.kill()
        hub.cluster.up()
        hub.remove()


@pytest.fixture(scope="session")
def nightly(pytestconfig: pytest.Config) -> bool:
    """Whether the numbers are the big ones."""
    return bool(pytestconfig.getoption("--nightly"))


@pytest.fixture(scope="session")
def scale(nightly: bool) -> Scale:
    """Return `scale(short, long)`, which picks `long` in a nightly run."""
    return lambda short, long: long if nightly else short


@pytest.fixture(autouse=True)
def _plain_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    """No setting of the hub leaks in from the shell of whoever runs the suite."""
    for name in [
        name for name in os.environ if name.startswith("HUBEX_") and name != "HUBEX_RABBITMQ"
    ]:
        monkeypatch.delenv(name)


@pytest.fixture(autouse=True)
def _short_wait_for_nacks(monkeypatch: pytest.MonkeyPatch) -> None:
    """A command in the test's own process does not wait out the delay of nacked messages.

    A test whose reader nacks runs its commands by `Hub.hubex`, which keeps the real wait.
    """
    monkeypatch.setattr(running_operations, "DELAYED_SECONDS", running_operations.SETTLE_SECONDS)


def pytest_runtest_teardown() -> None:
    """Undo the freeze of a command that ran in this process.

    Hypothesis finds no frozen object's references, and then warns at its first test.
    """
    gc.unfreeze()
