"""Every task has an owner that sees it end (docs/architecture.md#tasks)."""

import ast
import asyncio
import tomllib
from contextlib import suppress
from pathlib import Path

import pytest

from router.tasks import RECENT_SECONDS, RestartedParts, TaskEnded, TaskScope, until_one_ends
from tests.support.virtual_time import run_in_virtual_time

ROOT = Path(__file__).parents[3]
STARTERS = {"create_task", "ensure_future"}


def lines_with_unowned_tasks(source: str) -> list[int]:
    """Return the lines that start a task in another way than through an enclosing TaskGroup."""
    nodes = list(ast.walk(ast.parse(source)))
    starts = set()
    for node in nodes:
        match node:
            case ast.Attribute(attr=name) | ast.alias(name=name) if name in STARTERS:
                starts.add(node)
            case ast.Call() if ast.unparse(node.func) in ("asyncio.Task", "Task"):
                starts.add(node)
    for block in (node for node in nodes if isinstance(node, ast.AsyncWith)):
        for item in block.items:
            if ast.unparse(item.context_expr) == "asyncio.TaskGroup()" and item.optional_vars:
                owned = f"{ast.unparse(item.optional_vars)}.create_task"
                starts -= {node for node in ast.walk(block) if ast.unparse(node) == owned}
    return sorted(node.lineno for node in starts)


def test_the_product_starts_no_task_without_an_owner() -> None:
    packages = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["mypy"]["packages"]
    files = [file for package in packages for file in (ROOT / package).rglob("*.py")]
    starting = [file for file in files if lines_with_unowned_tasks(file.read_text())]
    assert starting == [ROOT / "router/tasks.py"]


@pytest.mark.parametrize(
    "source",
    [
        "asyncio.get_running_loop().create_task(work)",
        "asyncio.ensure_future(work)",
        "asyncio.Task(work)",
        "from asyncio import create_task as start",
        "async with asyncio.TaskGroup() as group: loop.create_task(work)",
    ],
)
def test_the_static_check_finds_each_way_to_start_a_task(source: str) -> None:
    assert lines_with_unowned_tasks(source) == [1]


async def end_with(error: type[BaseException]) -> None:
    if error is not TaskEnded:
        raise error


async def swallow_one_cancel() -> None:
    with suppress(asyncio.CancelledError):
        await asyncio.sleep(1000)
    await asyncio.sleep(1000)


each_end = pytest.mark.parametrize("error", [KeyError, asyncio.CancelledError, TaskEnded])


@each_end
def test_a_scope_reports_only_the_ends_that_it_did_not_ask_for(error: type[BaseException]) -> None:
    failures: list[BaseException] = []

    async def play() -> None:
        scope = TaskScope(failures.append)
        scope.spawn_forever(end_with(error))
        scope.spawn_forever(swallow_one_cancel())
        scope.spawn(asyncio.sleep(0))
        await asyncio.sleep(1)
        await scope.cancel_tasks()

    run_in_virtual_time(play())
    assert [type(each) for each in failures] == [error]


@each_end
def test_a_failing_part_is_restarted_each_second_logged_once_and_named_until_it_works(
    error: type[BaseException],
) -> None:
    logged = []
    starts = []
    parts = RestartedParts(lambda part, found: logged.append((part, type(found))))

    async def work() -> None:
        starts.append(True)
        await (end_with(error) if len(starts) <= 30 else asyncio.sleep(1000))

    async def observe() -> None:
        await asyncio.sleep(29.5)
        assert len(starts) == 30 and error.__name__ in parts.faults()["events"]
        await asyncio.sleep(RECENT_SECONDS)
        assert len(starts) == 31 and parts.faults() == {}

    run_in_virtual_time(until_one_ends(observe(), parts.run("events", work)))
    assert logged == [("events", error)]


def test_no_task_outlives_an_owner_that_is_cancelled_repeatedly() -> None:
    async def swallow_cancels() -> None:
        for _ in range(5):
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(1000)

    async def play() -> None:
        await until_one_ends(asyncio.sleep(1), until_one_ends(swallow_cancels()))
        assert asyncio.all_tasks() == {asyncio.current_task()}

    run_in_virtual_time(play())
