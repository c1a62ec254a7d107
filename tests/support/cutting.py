"""Commands of hubex that end after so many of their requests to the broker, as `kill -9` would end
them.

A process that has loaded all that commands need forks for each one. What counts as a request
changes something: one to the management API, or a publish, a declaration or a rejection over AMQP.
"""

import json
import os
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Awaitable, Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import IO, Any, Final

import msgspec
from msgspec import Struct

CHECKOUT: Final = Path(__file__).parents[2]
CUT: Final = 137
"""The exit code of a command that was ended."""
VERSION_WRITTEN: Final = "basic_publish"
"""What a command publishes is a version of the directory."""


class Ended(Struct, frozen=True):
    """How a command ended, which requests it had made (none are told of one that was cut), and all
    that it said."""

    code: int
    requests: list[str]
    text: str


class Cutter:
    """Leave it by `with`."""

    def __init__(self) -> None:
        command = [sys.executable, "-m", "tests.support.cutting"]
        self._process = subprocess.Popen(
            command,
            cwd=CHECKOUT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def __enter__(self) -> Cutter:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.communicate()

    def run(self, *arguments: str, after: int = 0) -> Ended:
        """`hubex ...` to its end, or to that after so many requests."""
        return self._run([(arguments, after)])[0]

    def run_at_once(self, *commands: Sequence[str]) -> list[Ended]:
        """All of these to their ends."""
        return self._run([(command, 0) for command in commands])

    def _run(self, commands: Sequence[tuple[Sequence[str], int]]) -> list[Ended]:
        assert self._process.stdin is not None and self._process.stdout is not None
        self._process.stdin.write(json.dumps(commands) + "\n")
        self._process.stdin.flush()
        return msgspec.json.decode(self._process.stdout.readline(), type=list[Ended])


class _Requests:
    def __init__(self, most: int) -> None:
        self.done: list[str] = []
        self._most = most

    def add(self, what: str) -> None:
        self.done.append(what)
        if len(self.done) == self._most:
            os._exit(CUT)  # no `finally` runs, and nothing is closed in order


def _count(requests: _Requests) -> None:
    from aiormq.channel import Channel

    from router.broker.management import Management

    request = Management._request

    def requested(self: Management, method: str, path: tuple[str, ...], *rest: Any) -> Any:
        answer = request(self, method, path, *rest)
        if method != "GET":
            requests.add(f"{method} {path[0]}")
        return answer

    def counted(name: str) -> Callable[..., Awaitable[Any]]:
        call: Callable[..., Awaitable[Any]] = getattr(Channel, name)

        async def called(*arguments: Any, **more: Any) -> Any:
            answer = await call(*arguments, **more)
            if not more.get("passive"):
                requests.add(name)
            return answer

        return called

    Management._request = requested  # type: ignore[method-assign]
    for name in (VERSION_WRITTEN, "basic_reject", "queue_declare"):
        setattr(Channel, name, counted(name))


def _run(arguments: list[str], most: int, output: IO[bytes], report: IO[bytes]) -> None:
    """The child's whole life."""
    from cli.app import assemble

    os.dup2(output.fileno(), 1)
    os.dup2(output.fileno(), 2)
    requests, code = _Requests(most), 1
    try:
        _count(requests)
        assemble(arguments)(arguments)
    except SystemExit as ended:
        code = ended.code if isinstance(ended.code, int) else 0
    except BaseException:
        traceback.print_exc()
    sys.stdout.flush()
    sys.stderr.flush()
    report.write(msgspec.json.encode(requests.done))
    report.flush()
    os._exit(code)


class _Child:
    """A command on its way."""

    def __init__(self, arguments: list[str], most: int, files: ExitStack) -> None:
        self._output = files.enter_context(tempfile.TemporaryFile())
        self._report = files.enter_context(tempfile.TemporaryFile())
        self._pid = os.fork()
        if self._pid == 0:
            _run(arguments, most, self._output, self._report)

    def ended(self) -> Ended:
        _, status = os.waitpid(self._pid, 0)
        self._output.seek(0)
        self._report.seek(0)
        requests = json.loads(self._report.read() or b"[]")
        return Ended(os.waitstatus_to_exitcode(status), requests, self._output.read().decode())


def main() -> None:
    """A line of JSON in, one out, until there are no more."""
    import cli.clients
    import cli.topology  # noqa: F401
    from admin.topology import running

    running.DELAYED_SECONDS = running.SETTLE_SECONDS  # no reader nacks in the tests that use this

    for line in sys.stdin:
        with ExitStack() as files:
            children = [_Child(arguments, most, files) for arguments, most in json.loads(line)]
            print(msgspec.json.encode([child.ended() for child in children]).decode(), flush=True)


if __name__ == "__main__":
    main()
