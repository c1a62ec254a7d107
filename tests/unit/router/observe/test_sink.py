import os
import subprocess
import sys
from pathlib import Path

import pytest

from router.observe.sink import Sink, check_target


def test_the_log_sink_appends_lines_and_creates_files_that_are_not_world_readable(
    tmp_path: Path,
) -> None:
    target = tmp_path / "log"
    target.write_bytes(b"old\n")
    target.chmod(0o644)
    sink = Sink(str(target))
    assert sink.write(b"a\nb\n") == (0, None)
    sink.close()
    assert sink.write(b"c\n") == (0, None)
    sink.close()
    assert target.read_bytes() == b"old\na\nb\nc\n"
    assert target.stat().st_mode & 0o007 == 0o004  # it was there; a new one is not for everybody:
    target.unlink()
    sink.write(b"d\n")
    sink.close()
    assert target.stat().st_mode & 0o007 == 0


def test_the_log_sink_returns_a_disk_full_error_instead_of_raising_it() -> None:
    sink = Sink("/dev/full")
    lost, failure = sink.write(b"a\nb\n")
    sink.close()
    assert lost == 2 and failure is not None and failure.strerror == "No space left on device"


def test_the_log_sink_counts_lines_as_lost_until_its_folder_exists(tmp_path: Path) -> None:
    sink = Sink(str(tmp_path / "later" / "log"))
    assert sink.write(b"a\n")[0] == 1
    (tmp_path / "later").mkdir()
    assert sink.write(b"b\n") == (0, None)
    sink.close()


def test_the_startup_check_rejects_a_log_path_that_is_a_folder_or_has_no_parent(
    tmp_path: Path,
) -> None:
    check_target("-")
    check_target(str(tmp_path / "log"))
    with pytest.raises(OSError, match="No such file"):
        check_target(str(tmp_path / "none" / "log"))
    with pytest.raises(OSError, match="Is a directory"):
        check_target(str(tmp_path))


def test_the_startup_check_accepts_a_log_pipe_without_a_reader(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    # That nobody reads: an open that waits would wait for ever.
    check_target(str(tmp_path / "pipe"))


def test_the_log_sink_writes_to_a_new_file_after_rotation(tmp_path: Path) -> None:
    target = tmp_path / "log"
    sink = Sink(str(target))
    sink.write(b"a\n")
    target.rename(tmp_path / "log.1")
    sink.follow()
    sink.write(b"b\n")
    sink.follow()
    sink.write(b"c\n")
    sink.close()
    assert (tmp_path / "log.1").read_bytes() == b"a\n"
    assert target.read_bytes() == b"b\nc\n"


FILLING_DISK = """
import resource, sys
from router.observe.sink import Sink
resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))  # as a disk that is full after 1000 bytes
sink = Sink(sys.argv[1])
lost, failure = sink.write(b"".join(b"%098d\\n" % n for n in range(15)))
print(lost, type(failure).__name__)
print(*sink.write(b"x" * 98 + b"\\n"))
"""


def test_a_disk_that_fills_during_a_log_write_leaves_no_partial_line(tmp_path: Path) -> None:
    target = tmp_path / "log"
    told = subprocess.run(
        [sys.executable, "-c", FILLING_DISK, str(target)],
        capture_output=True,
        text=True,
        check=True,
        cwd=Path.cwd(),
    ).stdout.splitlines()
    assert told[0] == "5 OSError"
    assert told[1].startswith("1 ")
    assert target.read_bytes() == b"".join(b"%098d\n" % n for n in range(10))


def test_the_log_sink_writes_all_lines_to_a_non_blocking_pipe() -> None:
    reading, writing = os.pipe()
    os.set_blocking(writing, False)
    script = """
import sys
from router.observe.sink import Sink
print(Sink("-").write(b"".join(b"%0999d\\n" % n for n in range(500))), file=sys.stderr)
"""
    writer = subprocess.Popen(
        [sys.executable, "-c", script], stdout=writing, stderr=subprocess.PIPE
    )
    os.close(writing)
    with os.fdopen(reading, "rb") as pipe:
        data = pipe.read()
    assert writer.communicate()[1] == b"(0, None)\n"
    assert data == b"".join(b"%0999d\n" % n for n in range(500))


def test_a_full_disk_leaves_no_null_bytes_in_a_log_redirected_without_append_mode(
    tmp_path: Path,
) -> None:
    """Without O_APPEND the descriptor keeps its offset, so truncating would leave a hole."""
    with (tmp_path / "out").open("wb") as out:
        subprocess.run(
            [sys.executable, "-c", FILLING_DISK, "-"],
            stdout=out,
            stderr=subprocess.DEVNULL,
            cwd=Path.cwd(),
            check=False,
        )
    data = (tmp_path / "out").read_bytes()
    assert data.startswith(b"%098d\n" % 0) and b"\0" not in data
