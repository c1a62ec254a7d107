"""The pieces of the local cluster that need no broker."""

import os
import signal
import socket
import subprocess
import sys
import tomllib
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import pytest

from deploy.local import LocalCluster, LocalClusterError, processes
from deploy.local.access import settings_toml
from deploy.local.credentials import Passwords
from deploy.local.layout import Layout, Shape
from deploy.local.node import Node
from deploy.local.ports import BLOCK, LOWEST, free_base_port, is_port_taken
from router.settings.config import load_config
from tests.support import maintenance


@pytest.mark.parametrize("address", ["0.0.0.0", "192.168.1.1", "::1", "localhost"])
def test_the_local_cluster_accepts_only_ipv4_loopback_addresses(address: str) -> None:
    with pytest.raises(ValueError):
        Layout((address,))


@pytest.mark.parametrize("name", ["", "../up", "a b", "a/b"])
def test_a_local_cluster_name_must_be_a_plain_folder_name(name: str, tmp_path: Path) -> None:
    with pytest.raises(ValueError):
        LocalCluster(tmp_path, base_port=20_000, name=name)


def test_draining_a_stopped_local_node_is_refused(tmp_path: Path) -> None:
    cluster = LocalCluster(tmp_path, base_port=20_000)
    with pytest.raises(LocalClusterError, match="out of service already"):
        maintenance.drain(cluster.nodes[0], cluster.nodes)


@pytest.mark.parametrize("failures", [0, maintenance.DRAIN_TRIES - 1, maintenance.DRAIN_TRIES])
def test_a_failed_node_drain_is_retried_a_limited_number_of_times(
    failures: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = LocalCluster(tmp_path, base_port=20_000).nodes[0]
    asked: list[str] = []

    def tool(_: Node, name: str, what: str, *more: str) -> str:
        asked.append(what)
        if asked.count("drain") <= failures and what == "drain":
            raise LocalClusterError("noproc")
        return ""

    monkeypatch.setattr(Node, "wait_serving", lambda *_: True)
    monkeypatch.setattr(Node, "tool", tool)
    with (
        pytest.raises(LocalClusterError, match="noproc")
        if failures == maintenance.DRAIN_TRIES
        else nullcontext()
    ):
        maintenance.drain(node, [node])
    assert asked[1:] == ["drain"] * min(failures + 1, maintenance.DRAIN_TRIES)


def test_a_range_of_ports_does_not_count_as_free_when_one_of_them_is_taken() -> None:
    base = free_base_port("127.0.0.1")
    with socket.create_server(("127.0.0.1", base + BLOCK - 1)):
        assert is_port_taken("127.0.0.1", base + BLOCK - 1)
        assert free_base_port("127.0.0.1", preferred=base) != base
    assert free_base_port("127.0.0.1", preferred=base) == base


def test_generated_toml_settings_are_parsed_back_unchanged() -> None:
    table = {
        "hub": {"vhost": 'é"\\\n\x7f'},
        "log": {"target": "-", "number": 1.5, "yes": True, "list": ["a", "b"]},
    }
    assert tomllib.loads(settings_toml(table)) == table
    assert tomllib.loads(settings_toml({"log": {"path": Path("/x")}})) == {"log": {"path": "/x"}}


def test_the_local_cluster_does_not_signal_a_process_with_another_tag_or_start_time() -> None:
    tag = f"test of {os.getpid()}"
    with subprocess.Popen(
        [sys.executable, "-c", "input('started')"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={processes.TAG: tag, processes.ROLE: "r"},
    ) as child:
        # Popen can return before the exec has ended, and until then the environment reads as empty.
        assert child.stdout is not None and child.stdout.read(1)
        (found,) = processes.find(tag)
        assert (found.pid, found.role) == (child.pid, "r")
        later = processes.Process(found.started + 1, found.pid, found.program, found.role)
        processes.send(later, tag, signal.SIGKILL)
        processes.send(found, tag + "x", signal.SIGKILL)
        assert processes.find(tag) == [found]
        assert not processes.wait_gone([found], tag, 0.1)
        processes.send(found, tag, signal.SIGKILL)
        assert processes.wait_gone([found], tag, 10)
        processes.send(found, tag, signal.SIGKILL)


@pytest.mark.parametrize("readings", ["-", "--", "+-", "+-+-"])
def test_a_spawned_process_is_found_even_if_its_environment_is_briefly_unreadable(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, readings: str
) -> None:
    """Each `-` is a reading that falls into an exec, and each `+` is one between two execs."""
    tag, really, coming = f"test of {os.getpid()}", processes._environment, iter(readings)

    def during_execs(pid: int) -> dict[str, str]:
        environment = really(pid)
        is_hidden = environment.get(processes.TAG) == tag and next(coming, "+") == "-"
        return {} if is_hidden else environment

    processes.spawn(["sleep", "60"], {processes.TAG: tag}, folder=tmp_path, log=tmp_path / "log")
    (found,) = processes.find(tag)
    try:
        with monkeypatch.context() as patch:
            patch.setattr(processes, "_environment", during_execs)
            assert [process.pid for process in processes.find(tag)] == [found.pid]
            assert [process.pid for process in processes.find(tag)] == [found.pid]
    finally:
        processes.send(found, tag, signal.SIGKILL)
    assert processes.wait_gone([found], tag, 10)


def test_no_setting_of_a_node_names_the_folder_that_holds_it(tmp_path: Path) -> None:
    """RabbitMQ would read some characters of that name as a pattern, a comment or a quote."""
    root = tmp_path / "CHU\\martin"
    node = LocalCluster(root, base_port=20_000).nodes[0]
    node._secrets.make(root)
    node.install()
    files = [file.read_text() for file in node.folder.rglob("*") if file.is_file()]
    variables = [value for name, value in node._environment.items() if name.startswith("RABBITMQ")]
    assert files and variables
    assert not [text for text in files + variables if root.name in text]


def test_waiting_for_a_node_that_has_ended_does_not_take_the_whole_timeout(tmp_path: Path) -> None:
    node = LocalCluster(tmp_path, base_port=free_base_port("127.0.0.1")).nodes[0]
    assert not node.wait_serving(float("inf"))


def test_a_folder_that_keeps_no_permissions_is_refused_before_the_broker_starts(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    passwords, cookie = Passwords(tmp_path / "secrets"), tmp_path / ".erlang.cookie"
    passwords.make(tmp_path)
    cookie.chmod(0o777)
    passwords.make(tmp_path)
    assert cookie.stat().st_mode & 0o777 == 0o400, "a disk that keeps permissions is mended"

    cookie.chmod(0o777)
    monkeypatch.setattr(Path, "chmod", lambda *_: None)
    with pytest.raises(LocalClusterError, match="no file permissions: clone hubex onto another"):
        passwords.make(tmp_path)


@pytest.mark.parametrize(
    "shape", [Shape(), Shape(3, lb=True), Shape(3, netns=True), Shape(3, netns=True, tls=True)]
)
def test_the_generated_config_allows_plaintext_only_for_network_namespaces_without_tls(
    shape: Shape, tmp_path: Path
) -> None:
    cluster = LocalCluster(tmp_path, base_port=LOWEST, layout=shape.layout(LOWEST))
    if cluster.certificates:
        cluster.certificates.make({})
    config = load_config(cluster.write_config(tmp_path / "hubex.toml"), {})
    assert (
        config.broker.plain_amqp is config.management.plain_http is (shape.netns and not shape.tls)
    )


def test_local_nodes_get_the_requested_addresses_and_invalid_address_lists_are_refused() -> None:
    own = ("127.0.0.21", "127.0.0.22", "127.0.0.23")
    shape = Shape(3, lb=True, addresses=own)
    assert shape.layout(LOWEST).addresses == (*own, "127.0.0.10", "127.0.0.9")
    assert shape.layout(LOWEST).shape == shape and str(shape).endswith("--address 127.0.0.23")
    usual = Shape(3, lb=True)
    assert replace(shape, addresses=usual.layout(LOWEST).nodes).layout(LOWEST).shape == usual
    for wrong in (("127.0.0.21",), ("10.0.0.1", *own[1:]), ("127.0.0.10", *own[1:])):
        with pytest.raises(ValueError, match="address"):
            Shape(3, lb=True, addresses=wrong).layout(LOWEST)
