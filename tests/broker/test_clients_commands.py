"""`hubex clients` and `hubex topology` on a broker: what they change, print and write down."""

import json
import re
from collections.abc import Iterator
from contextlib import closing
from hashlib import sha256
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from admin.directory.writer import DirectoryWriter
from admin.topology.lockout import connections_of
from admin.topology.rights import login_rights, permitted
from cli.parts.fail import INTERRUPTED
from deploy.local import LocalCluster
from deploy.pki.authority import Authority
from router import patterns
from router.broker.management import Management, Unreachable
from router.core.directory.clients import Client, Format
from router.directory.file import read_directory, read_directory_file
from tests.support.amqp import Amqp
from tests.support.audit import actions_in
from tests.support.site import Site
from tests.support.waiting import wait_until

PREFIX = "fr.health.cmd."
A, B, NEW = (PREFIX + name for name in ("a", "b", "new"))
VHOSTS = ("commands", "commands/2")
ADD = (
    "clients",
    "add",
    NEW,
    "--editor",
    "X",
    "--format",
    "json",
    "--naming",
    "in-out",
    "--vhost",
    "commands",
)


@pytest.fixture
def vhosts() -> tuple[str, ...]:
    """Of the hub; a test may want more."""
    return VHOSTS[:1]


@pytest.fixture
def site(
    cluster: LocalCluster,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    vhosts: tuple[str, ...],
) -> Iterator[Site]:
    """With two clients in its file, which was not applied yet."""
    monkeypatch.chdir(tmp_path)
    made = Site(cluster, tmp_path, capsys, PREFIX, *vhosts)
    made.write(A, B)
    yield made
    made.close()


def audited(site: Site) -> list[dict[str, Any]]:
    return actions_in(site.folder / "audit.log")


def into_inbox(site: Site, vhost: str, inbox: str) -> None:
    """As the router forwards."""
    message = {
        "properties": {"delivery_mode": 2},
        "routing_key": inbox,
        "payload": "1",
        "payload_encoding": "string",
    }
    site.api.post("exchanges", vhost, "hub.inbox", "publish", body=message)


def test_topology_apply_counts_the_rights_and_only_the_audit_log_has_their_patterns(
    site: Site,
) -> None:
    said = site.done("topology", "apply")
    assert "+ [commands] 2 rights of users" in said and "+ [commands] 2 keys of users" in said
    assert not any(" configure " in line for line in said)
    assert any(f"rights of {A}: configure " in line for line in audited(site)[0]["changes"])


def test_topology_apply_does_what_plan_listed_and_a_second_plan_is_empty(site: Site) -> None:
    *planned, total = site.done("topology", "plan", "--all")
    assert not site.api.get("permissions") or "commands" not in {
        vhost["name"] for vhost in site.api.get("vhosts")
    }
    done = site.done("topology", "apply", "--all")
    operations = [line for line in planned if not line.startswith("directory: ")]
    assert total.startswith(f"{len(operations)} changes on the broker: ")
    assert [line for line in done if " of the directory: " not in line] == operations
    added = ["+ vhost commands", f"+ client {A}", f"+ client {B}"]
    assert planned[len(operations) :] == [f"directory: {each}" for each in added]
    assert read_directory_file(site.directory).version == site.version().number
    for command in ("plan", "apply"):
        assert site.done("topology", command) == ["nothing to change"]
    (line,) = audited(site)
    assert (line["action"], line["changes"]) == ("topology apply", operations)
    assert line["outcome"] == "success"
    assert line["directory"] == added

    site.api.put("queues", "commands", "tap", body={"durable": True, "arguments": {}})
    assert site.done("topology", "plan") == [
        "nothing to change",
        "  left alone: [commands] queue tap: not the hub's",
    ]


def test_topology_and_client_commands_never_print_or_audit_a_password(
    site: Site, cluster: LocalCluster
) -> None:
    said = "\n".join(
        (*site.done("topology", "apply"), *site.done(*ADD), (site.folder / "audit.log").read_text())
    )
    secrets = [
        site.config.broker.secret(),
        site.config.monitor.secret(),
        site.config.watch.secret(),
    ]
    assert not any(
        secret in said for secret in (*secrets, cluster.admin_password, cluster.clients_password)
    )


def test_clients_add_creates_the_client_and_is_idempotent(site: Site) -> None:
    site.done("topology", "apply")
    out = site.done(*ADD)
    added = Client(NEW, editor="X", format=Format.JSON, vhosts=("commands",))
    assert read_directory(site.directory)[-1] == site.version().content.clients[-1] == added
    read = r"^({0}message|{0}ack|{0}info)$".format(NEW.replace(".", r"\.") + r"\.in\.")
    assert site.rights("new") == {"commands": read}
    assert f"+ [commands] queue {NEW}.in.message (quorum)" in out
    assert [json.loads(line)["senderID"] for line in out if line.startswith("{")] == [NEW]
    before, inode, lines = site.directory.read_bytes(), site.directory.stat().st_ino, audited(site)
    assert (lines[-1]["action"], lines[-1]["client"]) == ("clients add", NEW)

    out = site.done(*ADD)
    assert out[0] == "nothing to change" and f"  message        queue {NEW}.in.message" in out
    assert audited(site) == lines
    assert (site.directory.read_bytes(), site.directory.stat().st_ino) == (before, inode)


@pytest.mark.parametrize("vhosts", [VHOSTS])
def test_adding_a_client_to_a_vhost_keeps_its_other_vhosts_and_prints_them_all(site: Site) -> None:
    site.done("topology", "apply")
    out = site.done("clients", "add", A, "--vhost", "commands/2")
    wanted = Client(A, vhosts=VHOSTS, receives=VHOSTS[:1])
    assert site.version().content.clients[0] == read_directory(site.directory)[0] == wanted
    assert set(site.rights("a")) == set(site.vhosts)
    assert [line.split()[1] for line in out if line.startswith("vhost ")] == list(site.vhosts)
    site.done(*ADD)
    site.done("clients", "add", NEW, "--vhost", "commands/2")
    assert set(site.rights("new")) == set(site.vhosts)


@pytest.mark.parametrize("text", [None, "[[client"], ids=["no file", "no TOML"])
def test_client_commands_work_with_a_missing_or_broken_directory_file(
    site: Site, text: str | None
) -> None:
    site.done("topology", "apply")
    site.directory.unlink()
    if text is not None:
        site.directory.write_text(text)
    for command in (
        ADD,
        ("clients", "block", A),
        ("clients", "unblock", A),
        ("clients", "remove", B),
    ):
        code, out, err = site(*command)
        assert code == 0 and ("does not say so yet" in "\n".join((*out, err))) is (text is not None)
    assert site.clients() == ["a", "new"] and set(site.rights("a")) == set(site.vhosts)
    if text is None:
        assert [client.id for client in read_directory(site.directory)] == [A, NEW]
        assert site.done("topology", "plan") == ["nothing to change"]
    else:
        assert site.directory.read_text() == text
        site.directory.unlink()
        assert all(
            line.startswith("into the file: ") for line in site.done("topology", "apply", "--take")
        )
        assert [client.id for client in read_directory(site.directory)] == [A, NEW]


def test_clients_add_works_on_an_empty_hub_once_the_directory_names_a_vhost(site: Site) -> None:
    site.directory.unlink()
    assert site.refused(*ADD) == "unknown vhost 'commands'; the directory has: none"
    site.write()
    site.done(*ADD)
    assert [client.id for client in read_directory(site.directory)] == [NEW] and site.clients() == [
        "new"
    ]


def test_clients_add_with_invalid_arguments_changes_nothing(site: Site) -> None:
    site.done("topology", "apply")
    before, lines, version = site.directory.read_bytes(), audited(site), site.version()
    for words, told in (
        ("Fr_X", "an id matches"),
        (f"{A}.in --naming flat", f"also that of client '{A}'"),
        (f"{A} --naming flat", "naming in-out"),
        ("hubex-admin", "one of the hub's own users"),
    ):
        assert told in site.refused("clients", "add", *words.split(), "--vhost", "commands")
    assert (site.directory.read_bytes(), audited(site), site.version()) == (before, lines, version)


def test_clients_remove_does_nothing_if_an_id_is_unknown_and_needs_force_for_non_empty_inboxes(
    site: Site,
) -> None:
    site.done("topology", "apply")
    site.done(*ADD)
    assert "not in the directory: x, y" in site.refused("clients", "remove", A, "x", "y")
    assert site.clients() == ["a", "b", "new"]

    into_inbox(site, "commands", f"{NEW}.in.ack")
    told = site.refused("clients", "remove", A, NEW, NEW)
    assert (
        told.startswith(f"[commands] client {NEW} is kept: {NEW}.in.ack holds 1 messages")
        and "--force" in told
    )
    assert site.clients() == ["b", "new"] and [
        client.id for client in read_directory(site.directory)
    ] == [B, NEW]
    assert not site.rights("a") and site.rights("new")
    assert audited(site)[-1]["client"] == [A, NEW, NEW]
    assert site.done("topology", "plan") == ["nothing to change"]
    out = site.done("clients", "remove", A, NEW, "--force")
    assert (
        f"  [commands] 1 messages of {NEW}.in.ack go back to their senders" in out
        and site.clients() == ["b"]
    )


@pytest.mark.parametrize("vhosts", [VHOSTS])
def test_topology_apply_keeps_a_removed_client_with_messages_and_applies_the_other_changes(
    site: Site,
) -> None:
    """And the file says what its operator wrote: the next apply tries again."""
    site.done("topology", "apply")
    for client in (A, B):
        into_inbox(site, "commands/2", f"{client}.in.ack")
    head = site.directory.read_text().partition("\n\n")[2].partition("[[client]]")[0]
    wanted = f'{head}[[client]]\nid = "{A}"\nvhosts = ["commands"]\nblocked = true\n'
    first = site.version().number
    site.directory.write_text(f"version = {first}\n\n{wanted}")
    told = site.refused("topology", "apply")
    assert f"[commands/2] client {A} is kept" in told and f"[commands/2] client {B} is kept" in told
    on_both = {
        (client.id, client.blocked)
        for client in site.version().content.clients
        if {*client.vhosts} == {*VHOSTS}
    }
    assert on_both == {(A, True), (B, False)}
    assert site.directory.read_text() == f"version = {first + 1}\n\n{wanted}"
    assert site.refused("topology", "apply") == told and site.version().number == first + 1
    site.done("topology", "apply", "--force")
    assert site.version().content.clients == (Client(A, vhosts=("commands",), blocked=True),)


def test_a_blocked_client_regains_its_rights_only_through_clients_unblock(site: Site) -> None:
    site.done("topology", "apply")
    rights = site.rights("a")
    assert f"{A}: no rights on the broker, 0 connections closed" in site.done("clients", "block", A)
    assert site.done("topology", "apply") == site.done("topology", "plan") == ["nothing to change"]
    site.done("clients", "add", A, "--vhost", "commands")
    site.done(*ADD)
    assert (
        not site.rights("a")
        and {f"a.in.{kind}" for kind in ("message", "ack", "info")} <= site.queues()
    )
    (listed,) = (
        line for line in site.done("clients", "list") if line.startswith(A) and " commands " in line
    )
    assert " blocked " in listed
    site.done("clients", "unblock", A)
    assert site.rights("a") == rights
    assert not any(client.blocked for client in read_directory(site.directory))
    actions = [line["action"] for line in audited(site) if "block" in line["action"]]
    assert actions == ["clients block", "clients unblock"]


def crowd_of(login: str) -> list[Client]:
    """Return more clients than fit into one login's permissions."""
    ids = (PREFIX + sha256(bytes(number)).hexdigest() for number in range(20))
    return [Client(each, logins=(login,), vhosts=VHOSTS[:1]) for each in ids]


def add_unchecked(site: Site, *clients: Client) -> None:
    """Write clients into the directory, as a release with fewer rules may have."""
    now = site.version()
    content = replace(now.content, clients=(*now.content.clients, *clients))
    with DirectoryWriter(site.config, print) as writer:
        writer.lock()
        writer.write(replace(now, number=now.number + 1, content=content))


def test_no_fault_of_another_client_stops_a_block(site: Site) -> None:
    site.done("topology", "apply")
    invalid = Client(NEW, real_peers=("nobody",), vhosts=VHOSTS[:1])
    add_unchecked(site, invalid, *crowd_of(f"{PREFIX}platform"))
    site.api.put("users", B, body={"password_hash": "", "tags": "management"})
    site.api.delete("queues", VHOSTS[0], f"{B}.in.ack")
    site.api.put("queues", VHOSTS[0], f"{B}.in.ack", body={"durable": True})
    others = site.rights("b"), site.queues()

    site.done("clients", "block", A)

    assert site.version().content.clients[0].blocked and not site.rights("a")
    assert (site.rights("b"), site.queues()) == others


def test_a_client_is_blocked_although_its_login_has_too_many_other_clients(
    site: Site, cluster: LocalCluster
) -> None:
    site.done("topology", "apply")
    crowd = crowd_of(A)
    add_unchecked(site, *crowd)
    rights = login_rights(A, (Client(A), *crowd))
    assert not patterns.fits(rights.read)
    # RabbitMQ 4.3 refuses to set this permission, but keeps it from an older version.
    texts = ", ".join(f"<<{json.dumps(each)}>>" for each in ("^$", rights.write, rights.read))
    key = f'{{user_vhost, <<"{A}">>, <<"{VHOSTS[0]}">>}}'
    record = f"{{user_permission, {key}, {{permission, {texts}}}}}"
    cluster.ctl("eval", f"rabbit_db_user:set_user_permissions({record}).")
    assert site.rights("a") == {VHOSTS[0]: rights.read}

    said = "\n".join(site.done("clients", "block", A))

    assert site.version().content.clients[0].blocked
    assert not any(permitted(read, Client(A).inboxes) for read in site.rights("a").values())
    assert ("is locked out" in said) is (not site.rights("a"))


def test_topology_plan_names_a_client_of_no_known_force(site: Site) -> None:
    site.write(A, "fr.fire.sdis50", "samu050", "fr.heath.samu050")
    warnings = [line for line in site.done("topology", "plan") if "no known force" in line]
    assert [line.split()[2] for line in warnings] == ["samu050", "fr.heath.samu050"]


def interrupt_block(site: Site, client_id: str, step: str) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(f"admin.topology.{step}", Mock(side_effect=KeyboardInterrupt))
        assert site("clients", "block", client_id)[0] == INTERRUPTED


def blocked(site: Site) -> list[str]:
    return [client.id for client in site.version().content.clients if client.blocked]


@pytest.mark.parametrize(
    "step", ["blocking._cut_off", "apply.lock_and_read", "apply.Notes.discard"]
)
@pytest.mark.parametrize(
    "next_command", [ADD, ("topology", "apply", "--take")], ids=["add", "apply"]
)
def test_the_next_command_completes_an_interrupted_block_and_unblock_ends_it(
    site: Site, step: str, next_command: tuple[str, ...]
) -> None:
    site.done("topology", "apply")
    interrupt_block(site, A, step)
    site.done(*next_command)
    assert blocked(site) == [A] and not site.rights("a") and site.rights("b")

    site.done("clients", "unblock", A)
    site.done("topology", "apply", "--take")
    assert not blocked(site) and site.rights("a")


def test_the_next_command_closes_the_connections_that_an_interrupted_block_has_left(
    site: Site, cluster: LocalCluster
) -> None:
    site.done("topology", "apply")
    site.api.put("users", A, body={"password": "invented", "tags": ""})
    with closing(Amqp(cluster.address, cluster.amqp_port, VHOSTS[0], A, "invented")):
        wait_until("the broker lists the connection", lambda: connections_of(site.api, A))
        interrupt_block(site, A, "lockout.close")
        assert not site.rights("a") and connections_of(site.api, A)
        assert f"- rights and connections of {A}" in site.done(*ADD)


def test_a_client_that_is_kept_for_its_unread_messages_keeps_its_begun_block(site: Site) -> None:
    site.done("topology", "apply")
    into_inbox(site, VHOSTS[0], Client(A).inbox("message"))
    interrupt_block(site, A, "apply.lock_and_read")
    site("clients", "remove", A)
    assert blocked(site) == [A] and not site.rights("a")


def test_a_block_gives_a_shared_login_no_right_back_that_a_begun_block_has_taken(
    site: Site,
) -> None:
    site.write(A, B, NEW)
    file = site.config.directory.file
    file.write_text(re.sub(r"(?m)^id = .*$", rf'\g<0>\nlogins = ["{PREFIX}all"]', file.read_text()))
    site.done("topology", "apply")
    interrupt_block(site, A, "apply.lock_and_read")
    site.done("clients", "block", B)
    (read,) = site.rights("all").values()
    inboxes = [Client(each).inbox("message") for each in (A, B, NEW)]
    assert blocked(site) == [A, B] and list(permitted(read, inboxes)) == inboxes[2:]


def test_unblock_ends_a_block_that_was_only_begun(site: Site) -> None:
    site.done("topology", "apply")
    interrupt_block(site, A, "apply.lock_and_read")
    site.done("clients", "unblock", A)
    site.done(*ADD)
    assert not blocked(site) and site.rights("a")


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_a_block_of_an_id_that_is_no_client_does_not_block_a_later_client(
    site: Site, is_interrupted: bool
) -> None:
    site.done("topology", "apply")
    if is_interrupted:
        interrupt_block(site, NEW, "apply.lock_and_read")
    else:
        site.refused("clients", "block", NEW)
    site.done(*ADD)
    site.done("topology", "apply")
    assert not blocked(site) and site.rights("new")


@pytest.mark.parametrize("has_sandbox", [True, False])
def test_the_login_of_a_test_client_that_was_removed_long_ago_does_not_become_real(
    site: Site, monkeypatch: pytest.MonkeyPatch, has_sandbox: bool
) -> None:
    if has_sandbox:
        monkeypatch.setenv("HUBEX_IHM__VHOSTS", json.dumps(VHOSTS[:1]))
    site.done("topology", "apply")
    site.done(*ADD, "--test")
    site.done("clients", "remove", NEW)
    with DirectoryWriter(site.config, print) as writer:  # as a day later
        writer.lock()
        last = writer.read()
        writer.write(replace(last, number=last.number + 1, former=()))

    if has_sandbox:
        assert "a guest of the sandbox may have a key" in site.refused(*ADD)
        site.done(*ADD, "--test")
    else:
        site.done(*ADD)


def test_missing_rights_alone_are_no_block(site: Site) -> None:
    site.done("topology", "apply")
    site.api.delete("permissions", VHOSTS[0], A)
    site.done(*ADD)
    assert not blocked(site) and site.rights("a")


def test_a_block_that_cannot_write_the_directory_is_completed_later(site: Site) -> None:
    site.done("topology", "apply")
    right = ("permissions", site.own_vhost, site.config.management.user)
    site.api.delete(*right)
    code, _, err = site("clients", "block", A)
    assert code == 2 and site.own_vhost in err and not site.rights("a")
    site.api.put(*right, body={"configure": ".*", "write": ".*", "read": ".*"})
    site.done(*ADD)
    assert blocked(site) == [A] and not site.rights("a")


def test_clients_block_refuses_the_broker_users_of_the_hub_itself(site: Site) -> None:
    """The hub's own users are not: a slip would stop the hub."""
    site.done("topology", "apply")
    before = site.api.get("permissions")
    for user in ("hubex-router", "hubex-admin"):
        assert (
            site.refused("clients", "block", user)
            == f"{user} is a broker user but not a client: see `hubex clients list`"
        )
    assert "not in the directory" in site.refused("clients", "unblock", "hubex-router")
    assert site.api.get("permissions") == before


def test_revoking_a_certificate_blocks_its_client_even_with_no_local_authority_or_directory(
    site: Site,
) -> None:
    """In production it is the national PKI's, and there is no authority here."""
    site.done("topology", "apply")
    site.directory.unlink()
    for client in (A, "fr.health.stranger"):
        assert "there is no authority" in site.refused("pki", "revoke", client)
    authority = Authority(site.folder / "pki")
    authority.init()
    authority.issue(B)
    out = site.done("pki", "revoke", B)
    assert out[0] == f"{B}: no rights on the broker, 0 connections closed"
    assert out[-1] == f"{B}: 1 certificates revoked, pki/crl is new"
    assert [client.blocked for client in site.version().content.clients] == [True, True]


def test_removing_a_client_is_refused_while_the_rules_on_who_may_send_what_name_it(
    site: Site,
) -> None:
    site.directory.write_text(site.directory.read_text() + f'\n[sharing]\nexercise = ["{A}"]\n')
    site.done("topology", "apply")
    before = site.directory.read_bytes(), site.version()
    assert f"sharing.exercise: {A!r} matches no client" in site.refused("clients", "remove", A)
    assert (site.directory.read_bytes(), site.version()) == before


def test_an_unwritable_audit_log_stops_add_and_remove_but_not_block(site: Site) -> None:
    site.done("topology", "apply")
    (site.folder / "audit.log").unlink()
    (site.folder / "audit.log").mkdir()
    before = site.directory.read_bytes(), site.version()
    for arguments in (ADD, ("clients", "remove", A)):
        assert "audit file" in site.refused(*arguments)
    assert (site.directory.read_bytes(), site.version()) == before
    assert any("audit file" in line for line in site.done("clients", "block", A))
    assert site.version().content.clients[0].blocked


def test_topology_apply_audits_its_changes_before_making_the_first_one(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    def put(_self: Management, *path: str, body: object) -> None:
        raise Unreachable("gone")

    monkeypatch.setattr(Management, "put", put)
    assert site.refused("topology", "apply") == "gone"
    assert "+ [commands] vhost" in audited(site)[0]["changes"]


def test_topology_apply_fails_when_the_broker_silently_ignores_a_change(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    put = Management.put

    def skipping(self: Management, *path: str, body: object) -> None:
        if path[-1] != "hub-shard":
            put(self, *path, body=body)

    monkeypatch.setattr(Management, "put", skipping)
    monkeypatch.setattr("admin.topology.running.READ_BACK_ATTEMPTS", 2)
    assert "the broker did not keep: + [commands] policy hub-shard" in site.refused(
        "topology", "apply"
    )
    monkeypatch.undo()
    assert len(site.done("topology", "apply")) == 1


def test_topology_plan_waits_for_node_disk_figures_and_fails_if_they_never_come(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    get = Management.get
    looks: list[tuple[str, ...]] = []

    def early(self: Management, *path: str, **query: str) -> Any:
        asks_for_disk = "disk_free" in query.get("columns", "").split(",")
        if not asks_for_disk or len(looks) == 2:
            return get(self, *path, **query)
        looks.append(path)
        return [{"running": True}]

    monkeypatch.setattr(Management, "get", early)
    monkeypatch.setenv("HUBEX_TOPOLOGY__DISK_BUDGET_BYTES", "0")
    site.done("topology", "plan")
    assert len(looks) == 2
    looks.clear()
    monkeypatch.setattr("admin.topology.reading.DISK_FACTS_SECONDS", 0.0)
    assert "disk_budget_bytes" in site.refused("topology", "plan")


def test_a_queue_of_the_wrong_type_stops_topology_plan_and_apply_before_any_change(
    site: Site,
) -> None:
    site.done("topology", "apply")
    site.api.delete("queues", "commands", "hub.parked")
    site.api.put(
        "queues",
        "commands",
        "hub.parked",
        body={"durable": True, "arguments": {"x-queue-type": "classic"}},
    )
    version = site.version()
    site.write(A, B, NEW)
    for command in ("plan", "apply"):
        assert "queue hub.parked: exists with" in site.refused("topology", command, "--replace")
    assert site.version() == version and "new.in.ack" not in site.queues()


def test_topology_apply_prints_and_audits_each_manual_edit_of_the_client_directory_file(
    site: Site,
) -> None:
    site.done("topology", "apply")
    rule = '[[sharing.rule]]\nname = "{}"\nallow = false\nto = ["fr.fire.*"]\n'
    text = site.directory.read_text().replace(
        f'id = "{B}"', f'id = "{B}"\ngroups = ["g"]\neditor = "X"'
    )
    first = site.version().number
    for number, (more, told) in enumerate(
        (
            (
                rule.format("one") + rule.format("two"),
                f"~ client {B} (editor, groups), + rule one, + rule two",
            ),
            (rule.format("two") + rule.format("one"), "~ order of the rules"),
            (rule.format("two").replace("false", "true"), "~ rule two (allow), - rule one"),
            ('[sharing]\nexercise = ["group:g"]\n', "- rule two, ~ sharing.exercise"),
        ),
        start=first + 1,
    ):
        site.directory.write_text(
            f"{text}\n{more}".replace(f"version = {first}", f"version = {number - 1}")
        )
        planned = [line.removeprefix("directory: ") for line in site.done("topology", "plan")]
        assert ", ".join(planned) == told
        assert site.done("topology", "apply") == [f"version {number} of the directory: {told}"]
        assert ", ".join(audited(site)[-1]["directory"]) == told
    assert site.done("topology", "apply") == ["nothing to change"]
