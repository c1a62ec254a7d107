"""A worker or a watch in which a test can make any task fail, through files in a folder.

The process writes the names of its tasks to `ROLE.tasks`. If the test writes "ERROR TASK" to
`ROLE.strike`, that task gets an error with that class name at the place where it waits. While
the file `ROLE.recurs` names classes of links, these fail each time that they open.
"""

import asyncio
import json
import os
import sys
from collections.abc import Coroutine
from pathlib import Path
from typing import Any

from router.amqp import writer
from router.broker.connection import PersistentLink
from router.errors import BrokerError
from router.process import worker
from router.tasks import RestartedParts

FOLDER_VARIABLE = "FAILING_TASKS_FOLDER"
SECRET = "Mme Durand"
_BRIEF = {"_count", "store_probe", "time_out", "publish_in", "ask", "taken", "acknowledge_entry"}
"""Short tasks that start so often that the test could take them for lasting ones."""


class _Observed(Coroutine[Any, Any, Any]):
    """A task's coroutine, which notes the future that it waits for."""

    def __init__(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        self.coroutine = coroutine
        self.awaited: Any = None

    def send(self, value: Any) -> Any:
        self.awaited = self.coroutine.send(value)
        return self.awaited

    def throw(self, *error: Any) -> Any:
        self.awaited = self.coroutine.throw(*error)
        return self.awaited

    def __await__(self) -> Any:
        return self.coroutine.__await__()


def _observed_task(
    loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, Any], **options: Any
) -> asyncio.Task[Any]:
    return asyncio.Task(_Observed(coroutine), loop=loop, **options)


def _name_of(task: asyncio.Task[Any]) -> str | None:
    """Name a task by its object and method, or return None if it is brief or a library's."""
    frame = task.get_coro().coroutine.cr_frame
    if not frame.f_globals["__name__"].startswith(("router.", "watch.")):
        return None
    if frame.f_code.co_name in _BRIEF:
        return None
    if "part" in frame.f_locals:
        return frame.f_locals["part"]
    return f"{type(frame.f_locals.get('self')).__name__}.{frame.f_code.co_name}"


def _waits_to_restart(task: asyncio.Task[Any]) -> bool:
    """Return whether the task is a failed part in its pause, in which no real error can occur."""
    coroutine = task.get_coro().coroutine
    is_part = coroutine.cr_code is RestartedParts.run.__code__
    return is_part and getattr(coroutine.cr_await, "cr_code", None) is asyncio.sleep.__code__


def _waits_in_aiormq(task: asyncio.Task[Any]) -> bool:
    coroutine = task.get_coro().coroutine
    while frame := getattr(coroutine, "cr_frame", None):
        if frame.f_globals["__name__"].startswith("aiormq"):
            return True
        coroutine = coroutine.cr_await
    return False


def _obey(files: Path) -> None:
    asyncio.get_running_loop().call_later(0.1, _obey, files)
    observed = (task for task in asyncio.all_tasks() if isinstance(task.get_coro(), _Observed))
    tasks = {_name_of(task): task for task in observed if not _waits_to_restart(task)}
    tasks.pop(None, None)

    strike = files.with_suffix(".strike")
    order = strike.read_text() if strike.exists() else ""
    error_name, _, task_name = order.partition(" ")
    victim = tasks.get(task_name)
    awaited = victim.get_coro().awaited if victim else None
    if type(awaited) is asyncio.Future and not awaited.done():
        strike.unlink()
        # A RuntimeError out of aiormq means a closed socket, and is rightly not logged as a bug.
        base = LookupError if _waits_in_aiormq(victim) else RuntimeError
        awaited.set_exception(type(error_name, (base,), {})(SECRET))
        # If the task stayed in the list, the test would conclude that it has restarted.
        del tasks[task_name]

    files.with_suffix(".new").write_text(json.dumps(list(tasks)))
    files.with_suffix(".new").replace(files.with_suffix(".tasks"))


def install(process: type, role: str) -> None:
    """Make the method `run` of a worker or a watch obey the test."""
    files = Path(os.environ[FOLDER_VARIABLE], role)
    run = process.run
    use = PersistentLink._use

    async def obeying(*arguments: Any) -> Any:
        asyncio.get_running_loop().set_task_factory(_observed_task)
        _obey(files)
        return await run(*arguments)

    def use_or_fail(link: PersistentLink, *arguments: Any) -> Any:
        recurs = files.with_suffix(".recurs")
        blame = json.loads(recurs.read_text()).get(type(link).__name__) if recurs.exists() else None
        if blame:
            raise RuntimeError(SECRET) if blame == "hub" else BrokerError("refused")
        return use(link, *arguments)

    process.run = obeying
    PersistentLink._use = use_or_fail


def _fail_first_batch_of_events() -> None:
    """Fail once in the publish that the log's flush makes, outside the task of the events."""
    content = writer.content

    def content_or_fail(channel: int, properties: bytes, body: bytes, *rest: Any) -> None:
        if b'"event.action"' in body:
            writer.content = content
            raise LookupError(SECRET)
        content(channel, properties, body, *rest)

    writer.content = content_or_fail


if __name__ == "__main__":
    _fail_first_batch_of_events()
    install(worker.Worker, "worker")
    sys.exit(worker.main())
