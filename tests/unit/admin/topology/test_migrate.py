"""`hubex topology migrate`: vhosts, links and shards move from an older `hubex.toml` into the directory's file."""

from pathlib import Path

import pytest

from admin.topology.directory_faults import directory_faults
from admin.topology.migrate import migrate
from router.core.version import Content
from router.core.vhosts import HEALTH, Vhost
from router.settings.config import ConfigError, load_config
from router.settings.directory_file import listed_content
from tests.unit.admin.topology.support import LINK

OLDER = """# our hub
[[vhosts]]
name = "v"
pack = "v2"

[[vhosts]]
name = "w"
pack = "v3"

# not the usual port
[broker]
port = 5700 # since May

[[links]]
client = "fr.fire.hub"
host = "mq.fire.example"
vhost = "v"
ca_file = "/ca.pem"
certificate_file = "/link.pem"

# a small disk
[topology]
shards = 4
inbox_max_bytes = 1048576
"""
CLIENTS = """# Rouen
[[client]]
id = "fr.health.a" # on all vhosts

[[client]]
id = "fr.fire.hub"
vhosts = ["v"]
speaks_for = ["fr.fire"]
"""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    (tmp_path / "hubex.toml").write_text(OLDER)
    (tmp_path / "clients.toml").write_text(CLIENTS)
    return tmp_path / "hubex.toml"


def texts(path: Path) -> tuple[str, str]:
    return path.read_text(), path.with_name("clients.toml").read_text()


def content_beside(path: Path) -> Content:
    return listed_content(load_config(path, {}))


def test_an_old_configuration_file_is_refused_until_topology_migrate_converts_it(path: Path) -> None:
    with pytest.raises(ConfigError, match="vhosts, links, topology.shards: .*`hubex topology migrate`"):
        load_config(path, {})
    said = migrate(path, {})
    config, content = load_config(path, {}), content_beside(path)
    assert (config.broker.port, config.topology.inbox_max_bytes) == (5700, 1 << 20)
    assert content.vhosts == (Vhost("v", "v2", HEALTH), Vhost("w", "v3", HEALTH))
    assert (content.links, content.shards) == ((LINK,), 4)
    assert [(each.vhosts, each.receives) for each in content.clients] == [(("v", "w"), ("w",)), (("v",), ())]
    assert not list(directory_faults(config, content, ()))
    assert said[:-1] == ["check: fr.health.a will receive only on w; it must read there"]


def test_topology_migrate_warns_that_a_nexsis_vhost_needs_other_routes(path: Path) -> None:
    path.write_text(OLDER.replace('"w"', '"15-nexsis_v1.9"'))
    assert migrate(path, {})[1].endswith("add a vhost of 15-15 to each `receives` that names 15-nexsis_v1.9")


def test_topology_migrate_keeps_comments(path: Path) -> None:
    migrate(path, {})
    for before, after in zip((OLDER, CLIENTS), texts(path), strict=True):
        assert [line for line in before.splitlines() if "#" in line and line not in after] == []


def test_a_second_topology_migrate_changes_nothing(path: Path) -> None:
    migrate(path, {})
    migrated = texts(path)
    assert migrate(path, {}) == ["nothing to change"] and texts(path) == migrated


def test_topology_migrate_does_not_change_an_already_migrated_directory_file(path: Path) -> None:
    migrate(path, {})
    _, directory = texts(path)
    path.write_text("[topology]\nshards = 2\n")
    migrate(path, {})
    assert texts(path) == ("[topology]\n", directory)


@pytest.mark.parametrize(
    ("older", "vhost", "shards"),
    [("", "15-nexsis_v1.9", 8), ('vhosts = [\n  {name = "x", pack = "v3"},\n]\ntopology.shards = 2\n', "x", 2)],
    ids=("defaults", "inline"),
)
def test_topology_migrate_handles_old_files_with_other_vhost_and_shard_settings(
    tmp_path: Path, older: str, vhost: str, shards: int
) -> None:
    path = tmp_path / "hubex.toml"
    path.write_text(older)
    said = migrate(path, {})
    assert content_beside(path) == Content(vhosts=(Vhost(vhost, "v3", HEALTH),), shards=shards)
    assert ("for fire services it must be 15-18" in said[0]) is ("nexsis" in vhost)


@pytest.mark.parametrize("older", ['[[vhosts]]\nname = "v"\n', "topology = {shards = 2, inbox_max_bytes = 4096}\n"])
def test_a_failed_topology_migrate_changes_no_file(path: Path, older: str) -> None:
    path.write_text(older)
    with pytest.raises(ConfigError):
        migrate(path, {})
    assert texts(path) == (older, CLIENTS)
