"""What `hubex demo --serve` decides and refuses before it starts a broker."""

import socket
from pathlib import Path

import pytest

from demo.hub import lock_folder
from demo.play import SAMU
from demo.vendor import NAME, vendor_site
from deploy.local import ports
from router.core.directory.clients import faults_of
from tests.support.shell import in_process


@pytest.fixture(autouse=True)
def own_signals(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the command from replacing pytest's signal handlers."""
    monkeypatch.setattr("cli.demo._obey_signals", lambda: None)


def refusal(root: Path, options: str) -> str:
    done = in_process("demo", "--root", str(root), *options.split())
    assert done.returncode == 2, done
    return done.stderr


@pytest.mark.parametrize(
    ("options", "reason"),
    (
        ("--serve --expose hub --no-tls", "--expose needs certificates"),
        ("--serve --expose 0.0.0.0", "clients cannot connect to '0.0.0.0'"),
        ("--serve --expose hub:5671", "without a port"),
        ("--serve --expose=", "clients cannot connect to ''"),
        ("--serve --once", "leave out --once"),
        ("--serve --mesh", "leave out --mesh"),
        ("--serve --amqp-port 5671 --pages-port 5671", "give two ports"),
        ("--serve --client fr.health.robot", "is a robot"),
        ("--serve --client fr.health.robot-v1 --pack v1", "is a robot"),
        ("--serve --client a/b", "--client: client"),
        ("--serve --pack v0", "give --pack one of v1, v2, v3"),
        ("--expose hub", "--expose is for a throw-away hub: add --serve"),
        ("--amqp-port 5671", "add --serve"),
    ),
)
def test_options_that_cannot_work_are_refused_before_anything_is_written(
    options: str, reason: str, tmp_path: Path
) -> None:
    assert reason in refusal(tmp_path, options)
    assert not (tmp_path / NAME).exists()


@pytest.mark.parametrize("option", ("--amqp-port", "--pages-port"))
def test_a_taken_port_is_named_and_the_file_of_an_earlier_run_is_gone(
    option: str, tmp_path: Path
) -> None:
    stale = tmp_path / NAME / "hub.json"
    stale.parent.mkdir()
    stale.write_text("{}")
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        said = refusal(tmp_path, f"--serve {option} {port}")
    assert f"port {port} is in use by another program: give another {option}" in said
    assert not stale.exists()


def test_a_second_demo_in_a_folder_leaves_the_file_of_the_first(tmp_path: Path) -> None:
    with lock_folder(tmp_path / NAME):
        file = tmp_path / NAME / "hub.json"
        file.write_text("{}")
        assert "give another --root" in refusal(tmp_path, "--serve")
        assert file.exists()


@pytest.mark.parametrize(
    ("client_id", "pack", "wire_format", "vhosts"),
    (
        (None, None, "json", ("15-15_v3", "15-nexsis_v1.9")),
        (SAMU, "v2", "json", ("15-15",)),
        ("fr.health.samu380", "v1", "json", ("15-15_v1",)),
        ("fr.fire.sdis-38", None, "xml", ("15-nexsis_v1.9",)),
        ("fr.fire.sdis-38", "v2", "xml", ("15-18_v2",)),
        ("fr.fire.sdis-38", "v1", "xml", ("15-18_v1",)),
    ),
)
def test_the_vendors_client_is_on_the_vhosts_of_its_force_and_version(
    client_id: str | None, pack: str | None, wire_format: str, vhosts: tuple[str, ...]
) -> None:
    site = vendor_site(client_id, None, pack)
    own = site.clients[0]
    packs = {vhost.name: vhost.pack for vhost in site.vhosts}
    assert (own.wire_format, own.vhosts) == (wire_format, vhosts)
    assert site.vhosts[0].name == vhosts[0], "the default of `hubex send` is the kit's"
    assert {packs[name] for name in vhosts} == {pack or "v3"}
    assert faults_of(site.clients) == ()
    # Without a robot beside it, the client could play no case of the acceptance book.
    assert set(vhosts) <= {name for robot in site.robots for name in robot.vhosts}
    assert set(site.robots) <= set(site.clients)


def test_the_brokers_own_ports_avoid_those_that_the_user_has_fixed() -> None:
    free = ports.free_base_port("127.0.0.1")
    assert ports.free_base_port("127.0.0.1", preferred=free, avoided=[free + 3]) != free
