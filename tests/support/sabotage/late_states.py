"""`hubex` with a bench that reads its children's states long after it has read their journals."""

from collections import deque
from collections.abc import Iterable, Iterator

from bench.generator.processes import STATUS_SECONDS, ChildProcess
from cli.app import main

DELAY_SECONDS = 3

_read_states = ChildProcess._read_states


def _delayed(lines: Iterable[bytes]) -> Iterator[bytes]:
    held: deque[bytes] = deque()
    for line in lines:
        held.append(line)
        if len(held) * STATUS_SECONDS > DELAY_SECONDS:
            yield held.popleft()
    yield from held


def _read_states_late(child: ChildProcess) -> None:
    child._process.stdout = _delayed(child._process.stdout)
    _read_states(child)


if __name__ == "__main__":
    ChildProcess._read_states = _read_states_late
    main()
