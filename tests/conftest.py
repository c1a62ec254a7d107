"""The suite: groups by folder, three sizes, one local broker a lane.

The law: a test's group is its folder's (`tests/e2e` -> e2e; what no group is named after is unit), and a unit
test never starts a broker. `hubex test` runs two lanes, a core each, and shares out the files between them: first those
with a test that judges a time, then the kills, one after the other in one lane because they must not meet each
other, then all others.

Three sizes. Without a path only what a developer waits for between two edits is run: all but `LEFT_TO_FULL`. `--full`
runs everything but `LEFT_TO_NIGHTLY`, `--nightly` everything with bigger numbers. With `--group` or paths nothing is
left out.
"""

import argparse
import os
import signal
from collections.abc import Callable, Generator, Iterator
from pathlib import Path

import hypothesis
import pytest
from xdist.remote import Producer
from xdist.scheduler import LoadScopeScheduling

from deploy.local import LocalCluster, Shape, state_root, temporary_cluster
from tests.support import alone, needs
from tests.support.needs import HAPROXY, RABBITMQ, need

TESTS = Path(__file__).parent
UNIT = "unit"
KILLS = "kills"
GROUPS = {
    UNIT: "no broker",
    "validators": "packs, schemas, faults",
    "deploy": "the local broker itself",
    "packaging": "the wheel, the scripts, the lock files",
    "interfaces": "command line, configuration, HTTP",
    "image": "the image, built and run",
    "e2e": "messages through a real broker",
    "security": "rights, forged headers, listeners",
    "observability": "logs, metrics, health",
    "ihm": "the test interface, in a browser",
    KILLS: "processes and nodes that die",
}
LEFT_TO_FULL = {
    "kills": "kills",
    "deploy": "clusters of three nodes",
    "security": "attacks and TLS",
    "observability": "alerts, logs and pages of a running hub",
    "ihm/specs/test_pages.py": "web pages in a browser",
    "ihm/specs/test_parser.py": "AsyncAPI's own parser",
    "ihm/test_access.py": "web pages in a browser",
    "ihm/test_forms.py": "web pages in a browser",
    "ihm/test_looks.py": "web pages in a browser",
    "ihm/test_operations.py": "web pages in a browser",
    "ihm/test_pages.py": "web pages in a browser",
    "interfaces/test_demo.py": "the demo and the quickstart",
    "interfaces/test_quickstart.py": "the demo and the quickstart",
    "interfaces/test_editors.py": "other AMQP libraries",
    "interfaces/test_kit.py": "other AMQP libraries",
    "packaging/test_deployment.py": "Compose and Kubernetes",
    "bench": "benches",
    "e2e/test_mesh.py": "two linked hubs",
    "e2e/test_bench.py": "benches",
    "e2e/test_clients_commands.py": "commands for clients",
    "e2e/test_topology.py": "commands for clients",
    "e2e/test_cut_commands.py": "commands cut short",
    "e2e/test_directory_changes.py": "commands cut short",
    "e2e/test_failures.py": "full disks and inboxes",
    "e2e/test_full_folders.py": "full disks and inboxes",
}
"""Folders and files in tests/, and what they show in words. Each takes long, and seldom fails alone."""
LEFT_TO_NIGHTLY = {
    "image": "the image, built and run",
    "kills/test_kubernetes.py": "a deployment's year",
    "kills/test_mesh.py": "linked hubs that fail",
    "kills/test_vehicles.py": "conversions while workers and nodes die",
}
"""The same; each takes minutes. Before a change of what they are about lands, run them by their path."""

Scale = Callable[[int, int], int]

REDUCED = "reduced"
FIGURE = "figure"

_seconds: dict[str, float] = {}
_reduced: dict[str, str] = {}
"""Test -> what it leaves to the nightly run."""
_figures: dict[str, list[str]] = {}
"""Test -> what it measured, for people."""
_lane_of: dict[str, str] = {}
_parted: set[str] = set()
"""What was to stay together and ran in two lanes."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--full", action="store_true", help="all tests")
    parser.addoption("--group", choices=GROUPS, help="all tests of one group")
    parser.addoption("--nightly", action="store_true", help="all tests with bigger numbers")
    parser.addoption("--install", action="store_true", help="install what a test needs and the machine lacks")
    parser.addoption("--quick", action="store_true", help=argparse.SUPPRESS)
    parser.addoption("--daily", action="store_true", help=argparse.SUPPRESS)


def pytest_configure(config: pytest.Config) -> None:
    for group, text in GROUPS.items():
        config.addinivalue_line("markers", f"{group}: {text}")
    config.addinivalue_line("markers", "alone: judges a time, with nothing beside it; tests/support/alone.py")
    config.addinivalue_line("markers", "needs(what): something of tests/support/needs.py")
    needs.configure(config)
    option = config.option
    # In a lane it comes from the process that started it, as all options do: there the paths are always given.
    everywhere = config.args_source is not pytest.Config.ArgsSource.ARGS
    option.daily |= everywhere and not (option.nightly or option.group)
    option.quick |= option.daily and not option.full
    option.markexpr = option.group or option.markexpr
    # A shell that starts the suite in the background has it ignore Ctrl-C, and every program would inherit that. What
    # has a handler here is at its default in them.
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, lambda *_: None)
    # A shared machine is slow at times: a deadline per example would only measure the neighbours.
    examples = 2000 if config.getoption("--nightly") else 100
    hypothesis.settings.register_profile("hubex", deadline=None, max_examples=examples, print_blob=True)
    hypothesis.settings.load_profile("hubex")
    # A terminated run still ends its broker.
    signal.signal(signal.SIGTERM, lambda *_: pytest.exit("terminated", 143))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    path, option = str(collection_path.relative_to(TESTS)), config.option
    return (option.quick and path in LEFT_TO_FULL) or (option.daily and path in LEFT_TO_NIGHTLY) or None


# As early as that, so that `-m` sees the groups.
def pytest_itemcollected(item: pytest.Item) -> None:
    group = _group(item.path)
    item.add_marker(group)
    if group == UNIT and {"cluster", "three", "tls_cluster"} & set(getattr(item, "fixturenames", ())):
        raise pytest.UsageError(f"{item.nodeid}: a unit test must not start the broker")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    with alone.turn(item):
        return (yield)


def pytest_runtest_setup(item: pytest.Item) -> None:
    for mark in item.iter_markers("needs"):
        need(*mark.args)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    timed = {item.path for item in items if item.get_closest_marker("alone")}
    items.sort(key=lambda item: (item.path not in timed, _group(item.path) != KILLS))


def _group(path: Path) -> str:
    folder = path.relative_to(TESTS).parts[0]
    return folder if folder in GROUPS else UNIT


def _together(nodeid: str) -> str:
    file = nodeid.partition("::")[0]
    group = _group(TESTS.parent / file)
    return group if group == KILLS else file


class Lanes(LoadScopeScheduling):
    """What stays together in one lane: the kills, and the tests of a file, which share its fixtures.

    By the paths alone: the groups that pytest-xdist 3.8 makes of a marker are none with pytest 9.2, silently.
    """

    def _split_scope(self, nodeid: str) -> str:
        return _together(nodeid)


def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> Lanes:
    return Lanes(config, log)


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if report.failed and "PYTEST_XDIST_WORKER" not in os.environ:
        # At once: a run that is cut off later never comes to its summary.
        print(f"\n{report.nodeid} ({report.when}): {_reason(report)}", flush=True)
    group = _group(TESTS.parent / report.nodeid.partition("::")[0])
    _seconds[group] = _seconds.get(group, 0.0) + report.duration
    lane, together = getattr(report, "worker_id", ""), _together(report.nodeid)
    if _lane_of.setdefault(together, lane) != lane:
        _parted.add(together)
    # Each report of a test has all that the test has said so far.
    if figures := [str(what) for name, what in report.user_properties if name == FIGURE]:
        _figures[report.nodeid] = figures
    for name, what in report.user_properties:
        if name == REDUCED:
            _reduced[report.nodeid] = str(what)


def pytest_sessionfinish(session: pytest.Session) -> None:
    if _parted:
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def _reason(report: pytest.TestReport) -> str:
    crash = getattr(report.longrepr, "reprcrash", None)
    return str(crash.message if crash else report.longrepr).partition("\n")[0][:300]


# Last, below the failures and the slowest tests.
@pytest.hookimpl(trylast=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    minutes = ", ".join(f"{group} {_seconds[group] / 60:.1f}" for group in GROUPS if group in _seconds)
    terminalreporter.write_line(f"minutes by group: {minutes or 'none ran'}")
    for together in sorted(_parted):
        terminalreporter.write_line(f"not in one lane: {together}", red=True)
    if _figures:
        terminalreporter.write_line("measured:")
        for test, figures in _figures.items():
            terminalreporter.write_line(f"  {test}: {'; '.join(figures)}")
    if _reduced and config.getoption("--full"):
        terminalreporter.write_line("with smaller numbers than by `./hubex test --nightly`:")
        for test, what in _reduced.items():
            terminalreporter.write_line(f"  {test}: {what}")


def pytest_unconfigure(config: pytest.Config) -> None:
    reporter = config.pluginmanager.getplugin("terminalreporter")
    if config.option.quick and reporter and not hasattr(config, "workerinput"):
        reporter.write_line(f"left to `./hubex test --full`: {', '.join(dict.fromkeys(LEFT_TO_FULL.values()))}")
    elif config.option.daily and reporter and not hasattr(config, "workerinput"):
        reporter.write_line(f"left to `./hubex test --nightly`: {', '.join(LEFT_TO_NIGHTLY.values())}")


@pytest.fixture(scope="session")
def cluster() -> Iterator[LocalCluster]:
    """The one broker of the session, started for the first test that asks. Leave it up, and clean up what you
    make in it; a test that kills it calls `up` afterwards."""
    need(RABBITMQ)
    with temporary_cluster(state_root(), "test") as running:
        yield running


@pytest.fixture(scope="session")
def three() -> Iterator[LocalCluster]:
    """The one cluster of three nodes behind a balancer, as `cluster` otherwise, and as `hubex local up --nodes 3 --lb`
    makes it, with TLS: for tests that break a part of it. Each begins with `up`."""
    need(RABBITMQ)
    need(HAPROXY)
    with temporary_cluster(state_root(), "test3", Shape(3, lb=True, tls=True)) as running:
        yield running


@pytest.fixture(scope="session")
def tls_cluster() -> Iterator[LocalCluster]:
    """As `cluster`, with certificates on both sides, for the tests that are about them."""
    need(RABBITMQ)
    with temporary_cluster(state_root(), "test-tls", Shape(tls=True)) as running:
        yield running


@pytest.fixture(scope="session")
def nightly(pytestconfig: pytest.Config) -> bool:
    """Whether the numbers are the big ones."""
    return bool(pytestconfig.getoption("--nightly"))


@pytest.fixture
def figure(request: pytest.FixtureRequest) -> Callable[[str], None]:
    """`figure(text)`: the run's summary tells what this test measured, also when it passes: what it prints is seen by
    nobody then."""

    def tell(text: str) -> None:
        request.node.user_properties.append((FIGURE, text))

    return tell


@pytest.fixture
def reduced(request: pytest.FixtureRequest) -> Callable[[str], None]:
    """`reduced(what)`: the summary tells what this test leaves to the nightly run."""

    def tell(what: str) -> None:
        said: list[tuple[str, object]] = request.node.user_properties
        before = [str(what) for name, what in said if name == REDUCED]
        said.append((REDUCED, ", ".join([*before[-1:], what])))

    return tell


@pytest.fixture
def scale(reduced: Callable[[str], None], nightly: bool) -> Scale:
    """`scale(short, long)`: the number to run with."""

    def choose(short: int, long: int) -> int:
        if not nightly and short != long:
            reduced(f"{short} of {long}")
        return long if nightly else short

    return choose


@pytest.fixture(autouse=True)
def _plain_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    """No setting of the hub leaks in from the shell of whoever runs the suite."""
    for name in [name for name in os.environ if name.startswith("HUBEX_") and name != "HUBEX_RABBITMQ"]:
        monkeypatch.delenv(name)
