"""The directory loses no edit or block; `test` changes only over empty inboxes
(docs/delivery/workers.md#the-directory)."""

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from admin.topology import apply
from deploy.local import LocalCluster
from router import names
from router.broker.management import Management
from router.core.directory.clients import Client
from router.directory.file import read_directory, write_directory
from tests.support.amqp import Amqp, Properties
from tests.support.audit import actions_in
from tests.support.site import Site
from tests.support.tester import log_in_as_tester
from tests.support.waiting import wait_until

PREFIX = "fr.health.edit."
A, B, C, LOGIN = (PREFIX + name for name in ("a", "b", "c", "login"))
ONE, TWO = "edits/one", "edits/two"
RULE = '\n[[sharing.rule]]\nname = "{}"\nallow = {}\nto = ["' + B + '"]\n'


@pytest.fixture
def site(
    cluster: LocalCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> Iterator[Site]:
    """A hub with A and B, which are real and on two vhosts."""
    made = Site(cluster, tmp_path, capsys, PREFIX, ONE, TWO)
    made.write(A, B)
    made.done("topology", "apply")
    yield made
    made.close()


@pytest.fixture
def other(
    site: Site, cluster: LocalCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> Site:
    """Another operator's folder, with a copy of the file."""
    (tmp_path / "other").mkdir()
    made = Site(cluster, tmp_path / "other", capsys, PREFIX, ONE, TWO)
    shutil.copy(site.directory, made.directory)
    return made


def edit(site: Site, client_id: str, **keys: Any) -> None:
    clients = read_directory(site.directory)
    write_directory(
        site.directory,
        [replace(each, **keys) if each.id == client_id else each for each in clients],
    )


def append(site: Site, text: str) -> None:
    site.directory.write_text(site.directory.read_text() + text)


def in_force(site: Site, client_id: str) -> Client:
    return next(each for each in site.version().content.clients if each.id == client_id)


def admin(cluster: LocalCluster, vhost: str) -> Amqp:
    api = Management(cluster.management_url, cluster.admin_user, cluster.admin_password)
    return log_in_as_tester(cluster, api, (cluster.address, cluster.amqp_port, vhost))


def deliver(amqp: Amqp, inbox: str) -> None:
    """Put a message into an inbox, as a router does."""
    amqp.publish(names.INBOX_EXCHANGE, inbox, b"a case", Properties(delivery_mode=2))
    assert amqp.confirm()


def lose_directory(site: Site) -> None:
    for queue in (names.DIRECTORY, names.DIRECTORY_COPY):
        site.api.delete("queues", site.own_vhost, queue)


def test_topology_apply_can_merge_concurrent_edits_into_the_file_and_refuses_conflicts(
    site: Site, other: Site
) -> None:
    append(other, RULE.format("theirs", "false"))
    other.done("topology", "apply")
    other.done("clients", "add", A, "--editor", "Y", "--vhost", ONE)
    edit(site, A, blocked=True)
    append(site, RULE.format("mine", "false"))
    assert f"into the file: ~ client {A} (editor)" in site.done("topology", "apply", "--take")
    assert (in_force(site, A).editor, in_force(site, A).blocked, site.rights("a")) == (
        "Y",
        True,
        {},
    )
    assert [rule.name for rule in site.version().content.sharing.rule] == ["theirs", "mine"]
    assert site.done("topology", "plan") == ["nothing to change"]

    site.done("clients", "add", B, "--editor", "X", "--vhost", ONE)
    edit(other, B, editor="Z")
    append(other, RULE.format("open", "true"))
    before = other.directory.read_text(), site.version()
    for command in ("plan", "apply"):
        told = other.refused("topology", command, "--take")
        assert f'{B}, editor: the file has "Z", the hub has "X" (last changed by ' in told
        assert (
            'order of the rules: the file has ["theirs", "open"], the hub has ["theirs", "mine"]'
            in told
        )
    assert (other.directory.read_text(), site.version()) == before


def test_an_outdated_directory_file_does_not_unblock_a_blocked_client(
    site: Site, other: Site
) -> None:
    """Its login goes on acting for another client, so the login's rights alone do not tell."""
    for client in (A, B):
        edit(site, client, logins=(LOGIN,))
    site.done("topology", "apply")
    old = site.directory.read_text()
    site.done("clients", "block", A)
    rights = site.rights("login")
    assert rights
    assert any(
        line.startswith(f"{A} is blocked: ")
        for line in site.done("clients", "add", A, "--vhost", ONE)
    )
    for is_lost, *command in (
        (False, "topology", "apply", "--replace"),
        (True, "topology", "apply"),
        (True, "topology", "apply", "--take"),
        (True, "clients", "add", A, "--vhost", ONE),
        (True, "clients", "unblock", B),
    ):
        other.directory.write_text(old)
        if is_lost:
            lose_directory(site)
        assert any(
            line.startswith(f"{A} stays blocked: ") for line in other.done(*map(str, command))
        ), command
        assert in_force(site, A).blocked and site.rights("login") == rights
        assert [each.blocked for each in read_directory(other.directory)] == [True, False]

    site.directory.write_text(old)
    assert "no longer has its version" in site.refused("topology", "apply", "--take")
    lose_directory(site)
    site.done("clients", "unblock", A)
    assert not in_force(site, A).blocked and site.rights("login") != rights


def test_a_client_with_reports_disabled_can_move_vhost_without_an_info_consumer(
    site: Site, cluster: LocalCluster
) -> None:
    edit(site, A, reports=False)
    site.done("topology", "apply")
    with admin(cluster, TWO) as amqp:
        amqp.consume(Client(A).inbox(names.MESSAGE))
        assert f"nobody reads {Client(A).inbox(names.ACK)} in" in site.refused(
            "clients", "move", A, "--to", TWO
        )
        amqp.consume(Client(A).inbox(names.ACK))
        site.done("clients", "move", A, "--to", TWO)
    assert in_force(site, A).receives_on(TWO)


def test_a_client_switches_between_test_and_real_only_when_its_inboxes_are_empty(
    site: Site, cluster: LocalCluster
) -> None:
    inbox = Client(A).inbox(names.INFO)
    with admin(cluster, TWO) as amqp:
        deliver(amqp, inbox)
        edit(site, A, test=True)
        for command in (("plan",), ("apply",), ("apply", "--force", "--replace")):
            assert f"it was a real client and [{TWO}] {inbox} holds 1 messages" in site.refused(
                "topology", *command
            )
        edit(site, A, test=False)
        site.done("clients", "remove", A, "--force")
        assert f"{inbox} holds 1 messages" in site.refused(
            "clients", "add", A, "--test", "--vhost", ONE
        )
        assert amqp.take(inbox) is not None
    site.done("clients", "add", A, "--test", "--vhost", ONE)
    assert (
        in_force(site, A).test
        and site.rights("a")
        and site.done("topology", "plan")[0] == "nothing to change"
    )


def test_an_unacked_inbox_message_prevents_a_test_client_from_becoming_real(
    site: Site, cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its reader holds it without an acknowledgement, so the broker does not count it as ready."""
    site.done("clients", "add", C, "--test", "--vhost", ONE)
    site.api.put("users", C, body={"password": "secret", "tags": ""})
    inbox, audit = Client(C).inbox(names.MESSAGE), apply._audited
    with (
        admin(cluster, ONE) as amqp,
        Amqp(cluster.address, cluster.amqp_port, ONE, C, "secret") as reader,
    ):

        def deliver_late(*arguments: Any) -> Any:
            deliver(amqp, inbox)
            wait_until("the reader holds it", lambda: reader.get(inbox))
            return audit(*arguments)

        monkeypatch.setattr(apply, "_audited", deliver_late)
        edit(site, C, test=False)
        assert f"it was a test client and [{ONE}] {inbox} holds 1 messages" in site.refused(
            "topology", "apply"
        )
        assert actions_in(site.folder / "audit.log")[-1]["outcome"] == "failure"
    edit(site, C, test=True)
    assert in_force(site, C).test and site.done("topology", "plan")[0] == "nothing to change", (
        "it is open again"
    )
