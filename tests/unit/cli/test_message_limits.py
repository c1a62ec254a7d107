"""The commands that read message files name the hub's limits on size and nesting."""

import io
import sys

import pytest

from clientlib.compose import sample_case
from router.core.message.envelope import Unread, read_json, read_xml
from tests.support.shell import Shell
from tests.unit.validators.support import pack

LIMIT = 1024 * 1024
COMMANDS = [
    (("validate",), 1),
    (("convert", "--to", "xml"), 1),
    (("route", "--from", "fr.health.a", "--to", "fr.fire.b"), 1),
    (("send", "--as", "fr.health.a"), 2),
]


class Pipe(io.RawIOBase):
    """Has 64 MiB of blanks, and counts those that were read."""

    read_bytes = 0

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int:  # type: ignore[override]
        count = min(len(buffer), 64 * LIMIT - self.read_bytes)
        buffer[:count] = b" " * count
        self.read_bytes += count
        return count


def run(shell: Shell, *arguments: str) -> tuple[int, str]:
    code, lines, err = shell(*arguments)
    return code, " ".join(" ".join([*lines, err]).split())


@pytest.mark.parametrize(("command", "expected"), COMMANDS)
def test_a_file_above_the_limit_is_refused_with_its_size_and_the_limit(
    shell: Shell, command: tuple[str, ...], expected: int
) -> None:
    (shell.folder / "big.json").write_bytes(sample_case().ljust(2_000_000))
    code, said = run(shell, *command, "big.json")
    assert code == expected and "2000000 bytes" in said and f"limit is {LIMIT}" in said


@pytest.mark.parametrize(("command", "expected"), COMMANDS)
def test_a_pipe_is_read_no_further_than_the_limit(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, command: tuple[str, ...], expected: int
) -> None:
    pipe = Pipe()
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BufferedReader(pipe)))
    code, said = run(shell, *command, "-")
    assert code == expected and f"more than {LIMIT} bytes" in said
    assert pipe.read_bytes < 2 * LIMIT


def test_a_file_at_the_limit_is_valid_and_the_limit_is_the_configured_one(
    shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    (shell.folder / "at.json").write_bytes(sample_case().ljust(LIMIT))
    (shell.folder / "over.json").write_bytes(sample_case().ljust(LIMIT + 1))
    assert [shell("validate", name)[0] for name in ("at.json", "over.json")] == [0, 1]
    assert "message trop grand" in run(shell, "validate", "--lang", "fr", "over.json")[1]
    monkeypatch.setenv("HUBEX_DELIVERY__MAX_MESSAGE_BYTES", str(2 * LIMIT))
    assert shell("validate", "over.json")[0] == 0


def test_validate_works_beside_a_faulty_configuration_unless_it_is_named(shell: Shell) -> None:
    (shell.folder / "hubex.toml").write_text("[")
    (shell.folder / "a.json").write_bytes(sample_case())
    code, said = run(shell, "validate", "a.json")
    assert code == 0 and "default limit" in said
    assert shell("validate", "a.json", "--config", "hubex.toml")[0] == 2


def test_convert_refuses_a_result_that_the_hub_would_not_deliver(shell: Shell) -> None:
    (shell.folder / "a.json").write_text('{"customContent":{"a":"%s"}}' % ("<" * (LIMIT // 2)))
    code, said = run(shell, "convert", "--to", "xml", "a.json")
    assert code == 1 and said.startswith("a.json (xml)") and f"limit is {LIMIT}" in said


@pytest.mark.parametrize(
    ("body", "limit", "error_code"),
    [
        (b"[" * 1025 + b"]" * 1025, 1024, 102),
        (b'{"a":' * 5000 + b"1" + b"}" * 5000, 1024, 102),
        (b"<a>" * 257 + b"</a>" * 257, 256, 300),
    ],
    ids=["lists", "objects", "XML"],
)
def test_nesting_past_the_limit_names_the_limit_in_commands_and_reports(
    shell: Shell, body: bytes, limit: int, error_code: int
) -> None:
    french, english = f"niveaux imbriqués (maximum : {limit}", f"at most {limit} levels"
    (shell.folder / "deep").write_bytes(body)
    assert french in run(shell, "validate", "--lang", "fr", "deep")[1]
    assert english in run(shell, "convert", "--to", "xml", "deep")[1]
    report = (read_xml if body.startswith(b"<") else read_json)(body, pack())
    assert isinstance(report, Unread) and report.code == error_code
    assert french in report.cause and english in report.cause


def test_nesting_within_the_limit_is_valid_and_xml_names_its_own_limit(shell: Shell) -> None:
    (shell.folder / "deep").write_bytes(b'{"a":' * 300 + b"1" + b"}" * 300)
    options = ("--model", "customContent", "deep")
    assert shell("validate", *options)[0] == 0
    assert "deeper than 200 levels" in run(shell, "convert", "--to", "xml", *options)[1]


def test_convert_names_the_limit_if_only_the_envelope_takes_a_use_case_past_it(
    shell: Shell,
) -> None:
    (shell.folder / "deep").write_bytes(b'{"customContent":{"a":%b}}' % (b"[" * 1020 + b"]" * 1020))
    code, said = run(shell, "convert", "--to", "v1", "deep")
    assert code == 1 and "at most 1024 levels" in said
