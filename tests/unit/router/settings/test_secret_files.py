"""A secret's file gives one secret to all its readers, or is refused with the cause."""

import os
import re
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
import yaml

from router.settings.config import Config, ConfigError, load_config
from router.settings.secret_files import flawed_files
from router.status.dependencies import file_parts
from router.status.health import DirectorySummary, Health, Part, PartKind, report
from tests.support.shell import Shell

ROOT = Path(__file__).parents[4]
CLEAN = "0a1b2c3d4e5f60718293"
STOPPING = [
    (f"abc:{CLEAN}".encode(), "colon"),
    (f"\ufeff{CLEAN}\r\n".encode(), "byte-order mark"),
    (f"$(a){CLEAN}".encode(), "`$(`"),
    (f"€{CLEAN}".encode(), "not ASCII"),
    (f"é{CLEAN}".encode("cp1252"), "not UTF-8"),
    (CLEAN.encode("utf-16"), "not UTF-8"),
]
AMBIGUOUS = [(f"é{CLEAN}".encode(), "accent"), (f"{CLEAN}\nmore".encode(), "more than one line")]
PADDED = [
    (f"{CLEAN}\r\n".encode(), "CRLF"),
    (f"{CLEAN}\n\n".encode(), "empty line"),
    (f"{CLEAN} \n".encode(), "blank"),
]
TOKENS = {
    "WATCH__TOKEN_FILE": lambda config: config.watch.pages_secret(),
    "LOGIN__CLIENT_SECRET_FILE": lambda config: config.login.secret(),
    "ELASTICSEARCH__API_KEY_FILE": lambda config: config.elasticsearch.secret(),
}


def saved(folder: Path, setting: str, content: bytes) -> Config:
    (folder / "secret").write_bytes(content)
    return load_config(None, {f"HUBEX_{setting}": str(folder / "secret")})


@pytest.mark.parametrize(("content", "cause"), STOPPING + AMBIGUOUS + PADDED)
def test_health_names_a_flawed_file_of_the_administrator_and_not_its_secret(
    tmp_path, content, cause
):
    config = saved(tmp_path, "MANAGEMENT__PASSWORD_FILE", content)
    (part,) = file_parts(config, None, DirectorySummary())
    assert (part.name, part.health) == ("secret", Health.DEGRADED)
    assert cause in part.why and CLEAN not in part.why
    assert ("no broker node starts" in part.why) == ((content, cause) in STOPPING)


@pytest.mark.parametrize("text", [CLEAN, f"{CLEAN}\n", "p@ss:word", "ab:\n", "a$b#c'd\"e\\f g$("])
def test_a_password_that_every_reader_takes_alike_has_no_flaw(tmp_path, text):
    assert not list(flawed_files(saved(tmp_path, "MANAGEMENT__PASSWORD_FILE", text.encode())))


def test_a_password_that_no_node_reads_may_have_accents_a_colon_and_crlf(tmp_path):
    config = saved(tmp_path, "MONITOR__PASSWORD_FILE", "a:é€\r\n".encode())
    assert config.monitor.secret() == "a:é€" and not list(flawed_files(config))


def test_a_routers_password_keeps_the_mark_with_which_it_may_be_in_force(tmp_path):
    config = saved(tmp_path, "BROKER__PASSWORD_FILE", f"\ufeff{CLEAN}".encode())
    assert config.broker.secret() == f"\ufeff{CLEAN}"
    assert len(list(flawed_files(config))) == 1


def test_a_file_that_this_process_does_not_have_is_not_reported(tmp_path):
    config = load_config(None, {"HUBEX_MANAGEMENT__PASSWORD_FILE": str(tmp_path / "absent")})
    assert not list(flawed_files(config))


@pytest.mark.parametrize("setting", TOKENS)
@pytest.mark.parametrize("form", ["{}", "\ufeff{}\r\n", " {} \n\n"])
def test_a_token_is_read_without_a_mark_blanks_and_line_ends(tmp_path, setting, form):
    assert TOKENS[setting](saved(tmp_path, setting, form.format(CLEAN).encode())) == CLEAN


@pytest.mark.parametrize("setting", TOKENS)
@pytest.mark.parametrize(
    ("text", "cause"), [(f"{CLEAN}\n{CLEAN}", "more than one line"), ("\ufeff\r\n", "is empty")]
)
def test_a_file_without_exactly_one_token_is_refused(tmp_path, setting, text, cause):
    with pytest.raises(ConfigError, match=cause):
        TOKENS[setting](saved(tmp_path, setting, text.encode()))


def test_hubex_health_names_the_administrators_file_which_the_router_cannot_read(
    tmp_path, monkeypatch, capsys
):
    of_router = report([Part(PartKind.HUB, "hubex", Health.UP)])
    monkeypatch.setattr("cli.health.fetch_health", lambda _: of_router)
    config = tmp_path / "hubex.toml"
    config.write_text('[management]\npassword_file = "admin.password"')
    for password, health in (("abc", "UP"), ("abc:def", "DEGRADED")):
        (tmp_path / "admin.password").write_text(password)
        code, out, _ = Shell(tmp_path, capsys)("health", "--config", str(config))
        assert (code, out[0]) == (0, health)
    assert "admin.password" in "".join(out) and "colon" in "".join(out)


def run_shell(script: str, folder: Path) -> subprocess.CompletedProcess[str]:
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    environment = {"PATH": path, "PYTHONPATH": str(ROOT)}
    command = ["/bin/sh", "-euc", script]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)


@pytest.mark.parametrize(("content", "cause"), STOPPING + AMBIGUOUS + PADDED[:2])
def test_the_guide_writes_a_new_secret_only_if_it_is_clean(tmp_path, content, cause):
    guide = (ROOT / "docs/how-to/change-a-secret.md").read_text()
    script = re.findall(r"```sh\n.*?\n(.*?)```", guide, re.DOTALL)[0]
    (tmp_path / "chosen-secret").write_bytes(content)
    done = run_shell(script, tmp_path)
    if (content, cause) in PADDED:
        assert (tmp_path / "new-secret").read_bytes() == CLEAN.encode()
    else:
        assert "Refused" in done.stdout and not (tmp_path / "new-secret").exists()


@pytest.mark.parametrize(("content", "cause"), STOPPING + AMBIGUOUS + PADDED[:2])
def test_compose_replaces_the_brokers_copy_only_with_a_clean_password(tmp_path, content, cause):
    services = yaml.safe_load((ROOT / "deploy/compose.yaml").read_text())["services"]
    script = services["certificates"]["entrypoint"][-1]
    copying = textwrap.dedent(script[script.index("if python") : script.index("cp tls/servers")])
    copy = tmp_path / "copy" / "admin.password"
    copy.parent.mkdir()
    copy.write_text("earlier")
    (tmp_path / "admin.password").write_bytes(content)
    done = run_shell(copying.replace("/srv/broker", "copy"), tmp_path)
    assert done.returncode == 0
    if (content, cause) in PADDED:
        assert copy.read_bytes() == CLEAN.encode()
    else:
        assert cause in done.stderr and copy.read_text() == "earlier"


@pytest.mark.parametrize(
    ("name", "text", "cause"),
    [
        ("admin.password", f"abc:{CLEAN}", "colon"),
        ("monitor.password", f"\ufeff{CLEAN}", "byte-order mark"),
        ("erlang.cookie", f"é{CLEAN}", "not ASCII"),
        ("watch.token", " \r\n", "is empty"),
        ("monitor.password", f"a:é{CLEAN}\r\n", ""),
    ],
)
def test_the_playbooks_check_names_the_flawed_secret(tmp_path, name, text, cause):
    tasks = (ROOT / "deploy/ansible/hubex/tasks/secrets.yml").read_text()
    (arguments,) = re.findall(r'-m deploy\.pki\.secret_check (.*)"', tasks)
    for each in arguments.split():
        (tmp_path / each).write_text(text if each == name else f"{CLEAN}\r\n")
    done = run_shell(f"python -m deploy.pki.secret_check {arguments}", tmp_path)
    assert done.returncode == bool(cause)
    assert cause in done.stderr and done.stderr.startswith(name) == bool(cause)
