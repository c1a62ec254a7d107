import asyncio
import json
import shlex
from pathlib import Path

import pytest

from clientlib.language import translate
from demo.advice import advice_for
from demo.hub import DemoHub
from demo.log_tail import LogTail
from demo.play import SDIS, StepMissing, format_step
from deploy.local import LocalCluster
from deploy.local.hubex_process import without_settings
from router.settings.config import load_config
from tests.support.virtual_time import run_in_virtual_time

TAKEN = frozenset({"received"})


def found(log: LogTail, identifier: str, seconds: float = 0.2) -> str:
    async def look() -> str:
        async with asyncio.timeout(seconds):
            return (await log.find(identifier, TAKEN)).queue

    return run_in_virtual_time(look())


def line(identifier: str, event: str = "received", queue: str = "dispatch.a") -> str:
    line = {
        "@timestamp": "2026-01-01T00:00:00Z",
        "event.action": event,
        "hubex.distribution_id": identifier,
        "hubex.queue": queue,
        "other": 1,
    }
    return json.dumps(line) + "\n"


def test_the_demo_log_reader_ignores_lines_written_before_it_started(tmp_path: Path) -> None:
    path = tmp_path / "log"
    path.write_text(line("a", queue="old"))
    log = LogTail(path)
    with pytest.raises(TimeoutError):
        found(log, "a")
    with path.open("a") as file:
        file.write(line("a", "forwarded") + line("b") + line("a", queue="new"))
    assert found(log, "a") == "new"


def test_the_demo_log_reader_derives_the_received_step_from_a_single_forwarded_event(
    tmp_path: Path,
) -> None:
    path = tmp_path / "log"
    log = LogTail(path)
    facts = {"hubex.client": SDIS, "hubex.body_sha256": "0" * 64}
    path.write_text(json.dumps(json.loads(line("a", "forwarded", "inbox")) | facts) + "\n")
    assert found(log, "a") == f"dispatch.{SDIS}"


def test_the_demo_log_reader_waits_for_a_missing_file_and_for_the_rest_of_a_partial_line(
    tmp_path: Path,
) -> None:
    path = tmp_path / "log"
    log = LogTail(path)
    with pytest.raises(TimeoutError):
        found(log, "a")
    whole = line("a")
    path.write_text("not JSON\n" + whole[:20])
    with pytest.raises(TimeoutError):
        found(log, "a")
    with path.open("a") as file:
        file.write(whole[20:])
    assert found(log, "a") == "dispatch.a"


@pytest.mark.parametrize("locale", ("fr_FR.UTF-8", "C"))
def test_each_demo_step_line_starts_with_its_number_and_is_80_columns_wide(
    locale: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LC_ALL", locale)
    for number in range(1, 11):
        text = format_step(number, f"{SDIS}.out.message", "≤ 1234.5 ms")
        assert text.split()[0] == str(number) and len(text) == 80


@pytest.mark.parametrize(
    ("locales", "language"),
    (
        (("", "", "fr_FR.UTF-8"), "fr"),
        (("", "fr_BE", "de_DE"), "fr"),
        (("C", "fr_FR", "fr_FR"), "en"),
        (("",) * 3, "en"),
    ),
)
def test_the_locale_selects_the_language_of_the_demo(
    locales: tuple[str], language: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, locale in zip(("LC_ALL", "LC_MESSAGES", "LANG"), locales, strict=True):
        monkeypatch.setenv(name, locale)
    assert translate("fr", "en") == language


def test_a_missing_demo_step_is_reported_in_one_line_with_its_number() -> None:
    text = str(StepMissing(7, "nothing came"))
    assert text.startswith("step 7 is missing") and "nothing came" in text and "\n" not in text


def test_the_demo_ignores_hubex_environment_variables() -> None:
    environment = without_settings({"PATH": "/bin", "HUBEX_BROKER__PORT": "1", "HUBEX_CONFIG": "x"})
    assert environment == {"PATH": "/bin"}


@pytest.mark.parametrize("locale", ("fr_FR.UTF-8", "C"))
def test_the_demo_advises_one_export_and_then_commands_that_fit_80_columns(
    locale: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LC_ALL", locale)
    monkeypatch.setattr("demo.advice.checkout", lambda: tmp_path)
    (tmp_path / "hubex").touch()
    hub = DemoHub(tmp_path / ".hubex", print)
    hub.cluster = LocalCluster(tmp_path / ".hubex", base_port=20_000, name="demo")
    hub.config = load_config(None, {})
    export = f"export HUBEX_CONFIG={shlex.quote(str(hub.config_path))}"
    _, after = "\n".join(advice_for(hub, "link")).split(export)
    assert "./hubex send .hubex/demo/message.json" in after
    assert "--config" not in after and "\\" not in after
    assert max(map(len, after.splitlines())) <= 80
