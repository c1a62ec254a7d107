"""What each command does when nothing says which hub is meant."""

import shlex

import pytest

from cli.parts.examples import EXAMPLES
from router.status.health import Health, Part, PartKind, report
from tests.support.shell import Shell

NEED_NO_HUB = tuple(
    f"hubex {name}"
    for name in (
        "asyncapi",
        "bench",
        "clients import",
        "convert",
        "demo",
        "local",
        "pki check",
        "pki fetch",
        "pki init",
        "pki list --folder",
        "recette import",
        "schemas",
        "specs",
        "test",
        "validate",
    )
)
NEED_A_HUB = {
    example.removesuffix(" --config hubex.toml")
    for example in EXAMPLES.values()
    if not example.startswith(NEED_NO_HUB)
} | {"hubex asyncapi --client a", "hubex pki check a.pem", "hubex pki fetch", "hubex trace a_1"}


@pytest.fixture(autouse=True)
def _empty_folder(shell: Shell) -> None:
    for file in shell.folder.iterdir():
        file.unlink()


@pytest.mark.parametrize("command", sorted(NEED_A_HUB))
def test_a_command_that_needs_a_hub_says_how_to_name_one_and_writes_nothing(
    shell: Shell, command: str
) -> None:
    code, lines, err = shell(*shlex.split(command)[1:])
    assert (code, lines) == (2, [])
    assert err.startswith("hubex: no configuration was named")
    assert "--config FILE" in err and "export HUBEX_CONFIG=" in err
    assert list(shell.folder.iterdir()) == []


def test_health_without_a_configuration_shows_why_a_router_that_answers_is_down(
    shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    answer = report([Part(PartKind.HUB, "hubex", Health.DOWN, "0 of 2 workers ready")])
    monkeypatch.setattr("cli.health.fetch_health", lambda _: answer)
    code, lines, _ = shell("health")
    assert (code, lines[0]) == (1, "DOWN")
    assert "0 of 2 workers ready" in lines[1]


def test_commands_that_need_no_hub_work_without_a_configuration(shell: Shell) -> None:
    for command in (
        "schemas list",
        "asyncapi",
        "pki init --folder other",
        "pki issue a --folder other",
        "pki check other/clients/a.pem --ca other/ca.pem",
        "pki init",
        "pki issue b",
    ):
        assert shell(*command.split())[0] == 0, command
    (shell.folder / "old.log").touch()
    assert "could be searched" in shell("trace", "a_1", "--log", "old.log")[2]


@pytest.mark.parametrize(
    ("variable", "said"),
    [
        ("HUBEX_HTTP__PORT", "DOWN"),
        ("HUBEX_HTTP__PROT", "is not a configuration key"),
        ("HUBEX_PORT", "no configuration was named"),
    ],
)
def test_only_the_variable_of_a_setting_configures_a_hub_without_a_file(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, variable: str, said: str
) -> None:
    monkeypatch.setenv(variable, "1")
    _, lines, err = shell("health")
    assert said in "".join([*lines, err])
