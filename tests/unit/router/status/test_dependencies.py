"""Tests of the health checks of the log, the files, the packs and the backup."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from router.core.directory.vhosts import Vhost
from router.settings.config import Config, load_config
from router.status import dependencies
from router.status.dependencies import file_parts
from router.status.health import DirectorySummary, Health, Part

LAYOUT = DirectorySummary(1, (Vhost("a", "v3"),))


def said(part: Part) -> tuple[str, Health, str]:
    return part.name, part.health, part.why


@pytest.mark.parametrize("target", ["-", "hub.log"])
def test_log_health_reports_lost_lines_and_the_state_of_shipping_to_elasticsearch(
    target: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = load_config(
        None, {"HUBEX_LOG__TARGET": target, "HUBEX_ELASTICSEARCH__URL": "http://127.0.0.1:1"}
    )
    host, now = "hub-1", datetime.now(UTC)
    written_at = now.timestamp()
    with monkeypatch.context() as answering:
        newest: dict[str, datetime] = {}
        answering.setattr(dependencies, "newest_shipped", lambda _, host, __: newest.get(host))
        assert "no line of this machine" in dependencies.log_part(config, 0, written_at, host).why
        for late_seconds, health in ((0, Health.UP), (3600, Health.DEGRADED)):
            newest[host] = now - timedelta(seconds=late_seconds)
            part = dependencies.log_part(config, 0, written_at, host)
            assert part.health is health, part
        assert "behind" in part.why
        quiet = dependencies.log_part(config, 0, written_at - 3600, host)
        assert quiet.health is Health.UP, "nothing was written since"
        assert (
            said(dependencies.log_part(config, 7, written_at, host))[2]
            == "7 lines were lost in the last minutes"
        )
    assert dependencies.log_part(config, 0, written_at, host).why.startswith(
        "elasticsearch: no answer"
    )
    assert dependencies.log_part(Config(), 0, written_at, host).health is Health.UP


def test_health_is_degraded_when_the_configuration_file_becomes_invalid_after_startup(
    tmp_path: Path,
) -> None:
    path = tmp_path / "hubex.toml"
    path.write_text("[workers]\ncount = 1\n")
    config = load_config(path, {})
    assert [(part.name, part.health) for part in file_parts(config, path, LAYOUT)][0] == (
        "hubex.toml",
        Health.UP,
    )
    path.write_text("[workers]\ncuont = 1\n")
    spoilt = next(iter(file_parts(config, path, LAYOUT)))
    assert spoilt.health is Health.DEGRADED
    assert spoilt.why.startswith("a restart would not take it: ") and "cuont" in spoilt.why


def test_health_is_degraded_by_an_invalid_directory_file_but_not_by_a_missing_one(
    tmp_path: Path,
) -> None:
    config = load_config(None, {"HUBEX_DIRECTORY__FILE": str(tmp_path / "clients.toml")})
    assert [part.name for part in file_parts(config, None, LAYOUT)] == ["v3"]
    (tmp_path / "clients.toml").write_text("[[client]]\nid = 1\n")
    directory, _ = file_parts(config, None, LAYOUT)
    assert (directory.name, directory.health) == ("clients.toml", Health.DEGRADED)
    assert directory.why.startswith("topology apply would not take it: ")


def test_health_lists_the_schema_version_of_each_vhost_and_flags_missing_schemas(
    tmp_path: Path,
) -> None:
    config = load_config(None, {"HUBEX_DIRECTORY__FILE": str(tmp_path / "none")})
    shipped, gone = file_parts(
        config, None, DirectorySummary(1, (*LAYOUT.vhosts, Vhost("b", "gone")))
    )
    assert (shipped.name, shipped.health) == ("v3", Health.UP) and shipped.why.startswith(
        "version "
    )
    assert (gone.health, gone.why) == (
        Health.DEGRADED,
        "a restart would not find it (No such file or directory)",
    )


def test_health_names_a_pack_on_trial_that_is_gone_from_the_disk(tmp_path: Path) -> None:
    config = load_config(None, {"HUBEX_DIRECTORY__FILE": str(tmp_path / "none")})
    layout = DirectorySummary(1, (Vhost("a", "v3", trial_pack="gone"),))
    found = [(part.name, part.health) for part in file_parts(config, None, layout)]
    assert found == [("v3", Health.UP), ("gone", Health.DEGRADED)]


def test_backup_health_is_degraded_by_a_30_hour_old_backup_and_omitted_if_none_was_made(
    tmp_path: Path,
) -> None:
    stamp = tmp_path / dependencies.BACKUP_STAMP
    assert list(dependencies.backup_parts(stamp, "mq1", 0.0)) == []
    stamp.touch()
    (fresh,), (old,) = (
        dependencies.backup_parts(stamp, "mq1", stamp.stat().st_mtime + age)
        for age in (600, 108_000)
    )
    assert (fresh.health, old.health) == (Health.UP, Health.DEGRADED)
    assert "10 minutes ago" in fresh.why and "30 hours ago" in old.why


@pytest.mark.parametrize(
    ("written", "health", "words"),
    [
        ("199400", Health.UP, "10 minutes"),
        ("92000", Health.DEGRADED, "30 hours"),
        ("0", Health.DEGRADED, "none"),
    ],
)
def test_on_kubernetes_the_time_of_the_last_backup_is_in_the_file(tmp_path, written, health, words):
    (stamp := tmp_path / dependencies.BACKUP_STAMP).write_text(written)
    (part,) = dependencies.backup_parts(stamp, "router-1", 200_000.0)
    assert part.health is health and words in part.why
