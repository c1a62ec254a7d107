"""The time of each command that needs no broker, with its start, for a nation and ten times that.

Of the commands that need a broker, this file times the part in which they wait for none.
"""

import shutil
import subprocess
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import pytest
from msgspec.structs import replace
from pytest_benchmark.fixture import BenchmarkFixture

from admin.directory.faults import directory_faults
from admin.topology.broker_state import Actual, ActualVhost
from admin.topology.command import Planned
from admin.topology.diff import Plan, plan
from admin.topology.impact.reading import read_impact
from bench.micro import history, nation, traces
from bench.micro.served import served
from deploy.local.hubex_process import HUBEX
from deploy.pki.authority import Authority
from deploy.pki.books import read_books, write_books
from examples import MESSAGES
from router.core.directory.version import next_version
from router.settings.config import load_config
from watch.history.calendar import day_of

ROUNDS: Final = 2
FIRST: Final = nation.client_ids(1)[0]
OF_CLIENTS: Final = (
    "clients import clients.yaml --config empty/hubex.toml",
    "clients import clients.csv --config empty/hubex.toml",
    "clients import clients.yaml",
    "asyncapi",
    f"ihm invite {nation.GUEST} --for alice",
    "ihm guests",
    "pki list",
    "pki issue fr.health.new",
    f"pki renew {FIRST}",
    "pki renew --lists",
    f"pki check pki/clients/{FIRST}.pem --ca pki/ca.pem",
)
OF_MODELS: Final = (
    "schemas list",
    "schemas check",
    "schemas diff v2 v3",
    "specs build site",
    "recette import book/book.json",
    "pki init --folder new",
)
"""The commands whose work does not grow with the clients."""
OF_WATCH: Final = (
    "report --since 30d",
    "report --since 30d --csv --table clients",
    "report errors --since 30d",
    "report errors --since 30d --trial",
    f"trace --from {traces.CLIENTS[0]} --since 30d",
)
"""`history.py` and `traces.py` time more of these, on larger files."""


def run_hubex(command: str, folder: Path) -> None:
    done = subprocess.run(  # noqa: S603
        [*HUBEX, *command.split()], cwd=folder, capture_output=True, check=False
    )
    expected = 1 if command.startswith("schemas diff") else 0  # v3 breaks senders of v2
    assert done.returncode == expected, done.stderr or done.stdout


def furnish(folder: Path, clients: int, settings: str) -> Path:
    """Write an operator's files into a folder, and return the folder."""
    (folder / "empty").mkdir()
    for config in ("hubex.toml", "empty/hubex.toml"):
        (folder / config).write_text(settings)
    (folder / "clients.yaml").write_text(nation.national_yaml(clients))
    (folder / "clients.csv").write_text(nation.national_csv(clients))
    nation.write_clients(folder / "clients.toml", clients)
    shutil.copytree(MESSAGES / "book", folder / "book")

    authority = Authority(folder / "pki")
    authority.init()
    authority.issue(FIRST)
    file = authority.folder / "books.json"
    books = read_books(file)
    others = (
        replace(books.issued[0], name=name, serial=f"{number:x}")
        for number, name in enumerate(nation.client_ids(clients)[1:], 1)
    )
    write_books(file, replace(books, issued=(*books.issued, *others)))
    return folder


@pytest.fixture(scope="module")
def folders(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[int, Path]]:
    with nation.absent_hub() as settings:
        yield {
            size: furnish(tmp_path_factory.mktemp("operator"), size, settings)
            for size in nation.SIZES
        }


@pytest.mark.parametrize(
    ("command", "clients"),
    [
        *((command, size) for size in nation.SIZES for command in OF_CLIENTS),
        *((command, nation.SIZES[0]) for command in OF_MODELS),
    ],
)
def test_benchmark_times_a_command_in_a_fresh_copy_of_the_files(
    benchmark: BenchmarkFixture,
    folders: dict[int, Path],
    tmp_path: Path,
    command: str,
    clients: int,
) -> None:
    copies = [shutil.copytree(folders[clients], tmp_path / str(each)) for each in range(ROUNDS)]
    benchmark.group = f"commands, {clients} clients"
    benchmark.name = command
    benchmark.pedantic(lambda: run_hubex(command, copies.pop()), rounds=ROUNDS)  # type: ignore[no-untyped-call]


@pytest.mark.parametrize("clients", nation.SIZES)
def test_benchmark_times_the_plan_for_an_empty_broker(
    benchmark: BenchmarkFixture, folders: dict[int, Path], clients: int
) -> None:
    config = load_config(folders[clients] / "hubex.toml", {})
    content = nation.content(clients)
    names = (config.hub.vhost, *(vhost.name for vhost in content.vhosts))
    broker = Actual({name: ActualVhost(name, exists=False) for name in names}, {})

    def run() -> None:
        list(directory_faults(config, content, (), content))
        version = next_version(None, content, by="bench", at=datetime.now(UTC))
        assert plan(config, version, None, broker).make

    benchmark.group = f"commands, {clients} clients"
    benchmark.name = "topology plan, without the broker and the start"
    benchmark.pedantic(run, rounds=ROUNDS)  # type: ignore[no-untyped-call]


@pytest.mark.parametrize("clients", nation.SIZES)
def test_benchmark_times_whom_a_change_of_pack_breaks(
    benchmark: BenchmarkFixture, tmp_path: Path, clients: int
) -> None:
    content = history.directory_of(clients)
    file = tmp_path / "watch.sqlite"
    history.fill(file, day_of(time.time()), 31, content)
    before = next_version(None, content, by="bench", at=datetime.now(UTC))
    wanted = replace(content, vhosts=(replace(content.vhosts[0], pack="v2"),))
    version = next_version(before, wanted, by="bench", at=datetime.now(UTC))
    planned = Planned(before, wanted, version, Plan(), (), (), (), notes=(), can_delay=False)

    def run() -> None:
        impact = read_impact(load_config(tmp_path / "hubex.toml", {}), planned)
        assert len(impact.broken_by_packs()) == len(content.clients)

    benchmark.group = f"commands, {clients} clients"
    benchmark.name = "topology plan, whom a change of pack breaks"
    with served(file, tmp_path, content):
        benchmark.pedantic(run, rounds=ROUNDS)  # type: ignore[no-untyped-call]


@pytest.fixture(scope="module", params=nation.SIZES)
def watched_clients(request: pytest.FixtureRequest) -> int:
    return int(request.param)


@pytest.fixture(scope="module")
def watched(watched_clients: int, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Yield a folder whose configuration names a watch with a month of history and traces."""
    folder = tmp_path_factory.mktemp("watch")
    file = folder / "watch.sqlite"
    content = history.directory_of(watched_clients)
    history.fill(file, day_of(time.time()), 30, content)
    traces.fill(file, 100 * watched_clients)
    with served(file, folder, content), nation.absent_hub() as settings:
        with (folder / "hubex.toml").open("a") as config:
            config.write(settings)
        yield folder


@pytest.mark.parametrize("command", OF_WATCH)
def test_benchmark_times_a_command_that_asks_the_watch(
    benchmark: BenchmarkFixture, watched_clients: int, watched: Path, command: str
) -> None:
    benchmark.group = f"commands, {watched_clients} clients"
    benchmark.name = command
    benchmark.pedantic(run_hubex, (command, watched), rounds=ROUNDS)  # type: ignore[no-untyped-call]
