"""`hubex clients` where no broker is."""

import pytest

from tests.support.shell import Shell


@pytest.mark.parametrize(
    "arguments",
    [
        ("add", "fr.health.x", "--vhost", "v"),
        ("remove", "x"),
        ("block", "x"),
        ("reject", "x", "y_1"),
        ("list",),
        ("move", "x", "--to", "v"),
    ],
)
def test_client_commands_report_an_unreachable_broker_in_one_line(
    shell: Shell, arguments: tuple[str, ...]
) -> None:
    before = shell.directory.read_bytes()
    code, _, err = shell("clients", *arguments)
    assert code == 2 and err.startswith("hubex: ") and err.count("\n") == 1
    assert shell.directory.read_bytes() == before
