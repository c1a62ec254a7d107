"""A process that crashes prints where the error happened, but no value from a message."""

import subprocess
import sys

import pytest

from router.observe.crash_output import MOST_FRAMES, traceback_of

SECRET = "Saint-Lô"
START = "from router.observe.crash_output import hide_values, report_unawaited\nhide_values()\n"


def words(program: str) -> str:
    """Run a program that first calls `hide_values`, and return its standard error."""
    done = subprocess.run(
        [sys.executable, "-c", START + program], capture_output=True, text=True, timeout=60
    )
    assert SECRET not in done.stderr + done.stdout
    return done.stderr


def test_an_uncaught_exception_prints_its_class_and_traceback_but_not_its_text() -> None:
    program = f"def outer():\n    inner({SECRET!r})\ndef inner(text):\n    {{}}[text]\nouter()"
    assert words(program) == "hubex: internal error: KeyError at inner:6 < outer:4 < <module>:7\n"


def test_exceptions_in_threads_and_destructors_are_printed_without_their_text() -> None:
    thread = (
        "import threading\ndef work(): "
        f"raise ValueError({SECRET!r})\nt = threading.Thread(target=work)\n"
    )
    assert "ValueError at work:4" in words(thread + "t.start(); t.join()")
    assert "ValueError at __del__:4" in words(
        f"class A:\n    def __del__(self): raise ValueError({SECRET!r})\nA()"
    )


def test_a_normal_exit_prints_no_crash_output() -> None:
    assert words("raise SystemExit(0)") == ""


@pytest.mark.parametrize(
    "loop", ["asyncio.new_event_loop()", "__import__('uvloop').new_event_loop()"]
)
def test_an_unhandled_asyncio_exception_is_reported_without_its_text(loop: str) -> None:
    program = f"""
import asyncio
def fails(text): raise ValueError(text)
async def unheard(): raise KeyError({SECRET!r})
async def main():
    loop = asyncio.get_running_loop()
    report_unawaited(loop, lambda error, where: print(error, where))
    loop.call_soon(fails, {SECRET!r})
    task = loop.create_task(unheard())
    await asyncio.sleep(0.01)
    del task
loop = {loop}
loop.run_until_complete(main())
"""
    done = subprocess.run(
        [sys.executable, "-c", START + program], capture_output=True, text=True, timeout=60
    )
    assert done.stderr == "" and SECRET not in done.stdout
    lines = done.stdout.splitlines()
    assert lines[0].startswith("ValueError fails:") and lines[1].startswith("KeyError unheard:")


def test_hub_processes_disable_core_dumps() -> None:
    program = (
        "import resource, sys; print(resource.getrlimit(resource.RLIMIT_CORE), file=sys.stderr)"
    )
    assert words(program) in ("(1, 1)\n", "(0, 0)\n")


def test_a_deep_traceback_is_cut_to_its_innermost_frames() -> None:
    def deeper(left: int) -> None:
        if not left:
            raise ValueError
        deeper(left - 1)

    with pytest.raises(ValueError) as caught:
        deeper(100)
    found = traceback_of(caught.value).split(" < ")
    assert len(found) == MOST_FRAMES and all(place.startswith("deeper:") for place in found)
    assert traceback_of(ValueError()) == ""
