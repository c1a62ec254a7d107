"""The clients directory where not all is as it should be: many who change it at once, old files,
a hub without its own vhost, a newer release's version, a broker that was made anew.
"""

import json
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import msgspec
import pytest

from admin.directory.writer import DirectoryWriter
from deploy.local import LocalCluster
from router import names
from router.broker.management import ManagementError
from router.core.directory.version import ChangeKind
from router.directory.file import read_directory, read_directory_file
from router.observe.person import NameOrigin, Person
from tests.support.amqp import Amqp, Properties
from tests.support.cutting import CUT, Cutter
from tests.support.hub import started
from tests.support.site import Site

PREFIX = "fr.health.dir."
A, B = (PREFIX + name for name in "ab")
VHOST = "directory/changes"


class Sites:
    """Folders of several operators of one hub."""

    def __init__(
        self, cluster: LocalCluster, folder: Path, capsys: pytest.CaptureFixture[str]
    ) -> None:
        self._cluster, self._folder, self._capsys = cluster, folder, capsys
        self.made: list[Site] = []

    def another(self, *vhosts: str) -> Site:
        """Make a folder whose `clients.toml` has only the vhosts."""
        folder = self._folder / f"site {len(self.made)}"
        folder.mkdir()
        site = Site(self._cluster, folder, self._capsys, PREFIX, *(vhosts or (VHOST,)))
        self.made.append(site)
        return site


@pytest.fixture
def sites(
    cluster: LocalCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> Iterator[Sites]:
    made = Sites(cluster, tmp_path, capsys)
    yield made
    for site in made.made:
        site.close()


@pytest.fixture
def site(sites: Sites) -> Site:
    """Where A and B are applied."""
    made = sites.another()
    made.write(A, B)
    made.done("topology", "apply")
    return made


# ---- several who change it -----------------------------------------------------------------------


def test_ten_concurrent_directory_changes_from_two_machines_are_all_kept(
    site: Site, sites: Sites
) -> None:
    other = sites.another()
    other.done("topology", "apply", "--take")
    first = site.version().number
    commands = [
        ("clients", "add", f"{PREFIX}s{n}", "--vhost", VHOST, "--config", str(site.file))
        for n in range(4)
    ]
    commands += [
        ("clients", "add", f"{PREFIX}o{n}", "--vhost", VHOST, "--config", str(other.file))
        for n in range(4)
    ]
    removals = [
        ("clients", "remove", client, "--config", str(each.file))
        for client, each in ((A, site), (B, other))
    ]
    with Cutter() as cutter:
        for ended in cutter.run_at_once(*commands, *removals):
            assert ended.code == 0, ended.text
    wanted = [*(f"o{n}" for n in range(4)), *(f"s{n}" for n in range(4))]
    assert site.version().number == first + 10 and sorted(site.clients()) == wanted
    assert {name.partition(".")[0] for name in site.queues()} == {"a", "b", *wanted}

    for where, own in ((site, "s"), (other, "o")):
        there = {client.id.removeprefix(PREFIX) for client in read_directory(where.directory)}
        assert {name for name in wanted if name[0] == own} <= there, (
            "each file has what its own commands did"
        )
        where.done("topology", "apply", "--take")
        assert site.version().number == first + 10
        assert (
            sorted(client.id.removeprefix(PREFIX) for client in read_directory(where.directory))
            == wanted
        )
        assert where.done("topology", "plan") == ["nothing to change"]


def test_a_command_that_has_lost_the_directory_lock_changes_nothing(
    site: Site, cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As one that was suspended: the broker ends its connection, and another command may change the
    same client."""

    def cut() -> Person:
        cluster.ctl("close_all_user_connections", cluster.admin_user, "suspended")
        return Person("somebody", NameOrigin.STATED)

    rights, version = site.rights("a"), site.version()
    monkeypatch.setattr("admin.topology.planning.command_person", cut)
    assert "the directory: " in site.refused("clients", "remove", A)
    assert (site.rights("a"), site.version()) == (rights, version)


def test_an_outdated_client_directory_file_is_refused_unless_merged_or_forced(
    site: Site, sites: Sites
) -> None:
    other, first = sites.another(), site.version().number
    other.done("clients", "block", A)
    other.done("clients", "add", PREFIX + "c", "--vhost", VHOST)
    old = site.directory.read_text()
    of_another_hub = old.replace(f"version = {first}\n", f"version = {first - 3600}\n")
    for text in (old, old.replace(f"version = {first}\n", ""), of_another_hub):
        site.directory.write_text(text)
        for command in ("plan", "apply"):
            told = site.refused("topology", command)
            assert (
                A in told
                and f"{PREFIX}c" in told
                and " changed " in told
                and " UTC" in told
                and B not in told
            )
        assert site.directory.read_text() == text and site.version().number == first + 2
    site.directory.write_text(f'{old}\n# mine\n[[client]]\nid = "{PREFIX}mine"\n')
    assert site.done("topology", "plan", "--take") == site.done("topology", "plan", "--take") != []
    site.done("topology", "apply", "--take")
    assert site.clients() == ["a", "b", "c", "mine"] and site.version().content.clients[0].blocked
    assert "# mine" in site.directory.read_text() and site.done("topology", "plan") == [
        "nothing to change"
    ]
    site.directory.write_text(old)
    site.done("topology", "apply", "--replace")
    assert site.clients() == ["a", "b"] and site.version().content.clients[0].blocked


def test_an_edit_made_to_the_client_directory_file_during_apply_is_kept_for_the_next_apply(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = site.directory.read_text().replace(f'id = "{B}"', f'id = "{B}"\neditor = "X"')
    site.directory.write_text(before)

    def edit_meanwhile() -> Person:
        """Apply asks who runs it after it has read the file, and before it writes the file."""
        site.directory.write_text(f'{before}\n[[client]]\nid = "{PREFIX}late"\n')
        return Person("somebody", NameOrigin.STATED)

    with monkeypatch.context() as patch:
        patch.setattr("admin.topology.planning.command_person", edit_meanwhile)
        site.done("topology", "apply")

    assert site.clients() == ["a", "b"] and site.version().content.clients[1].editor == "X"
    file = read_directory_file(site.directory)
    assert file.version == site.version().number and [
        client.id for client in file.content.clients
    ] == [
        A,
        B,
        PREFIX + "late",
    ]
    site.done("topology", "apply")
    assert site.clients() == ["a", "b", "late"]


def test_a_command_waiting_for_the_directory_lock_says_so_and_eventually_times_out(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTHONUNBUFFERED", "1")
    command = ("topology", "apply", "--config", str(site.file))
    with ExitStack() as stack:
        with DirectoryWriter(site.config, print) as writer:
            writer.lock()
            waiting = stack.enter_context(started(*command))
            assert (
                waiting.stdout.readline()
                == "waiting for another command that changes the directory\n"
            )
        assert waiting.stdout.read() == "nothing to change\n"
        assert waiting.wait() == 0

    monkeypatch.setattr("admin.directory.writer.LOCK_SECONDS", 0.5)
    with DirectoryWriter(site.config, print) as writer:
        writer.lock()
        assert "another command has been changing it for" in site.refused("topology", "apply")


def test_one_topology_apply_adds_a_vhost_and_removes_a_client(site: Site) -> None:
    site.vhosts += (f"{VHOST} 2",)
    site.write(A)
    site.done("topology", "apply", "--replace")
    assert set(site.rights("a")) == set(site.vhosts) and not site.rights("b")
    assert [each.client.id for each in site.version().former] == [B]


def test_an_administrator_without_rights_on_the_hub_vhost_is_told_to_get_them(site: Site) -> None:
    """It could take over the vhost as a new one, and the directory with it."""
    site.api.delete("permissions", site.own_vhost, site.config.management.user)
    for command in ("plan", "apply"):
        told = site.refused("topology", command)
        assert told.startswith(
            f"'hubex-admin' may not enter the vhost '{site.own_vhost}': give it all rights"
        )


# ---- what other releases and accidents leave -----------------------------------------------------


def older(site: Site) -> None:
    """Take away the hub's own vhost, and the version in the directory's file."""
    site.api.delete("vhosts", site.own_vhost)
    site.directory.write_text(site.directory.read_text().partition("\n")[2])


def is_new(site: Site) -> bool:
    return site.done("topology", "plan") == ["nothing to change"]


def test_topology_apply_adopts_the_broker_of_an_older_release_with_all_its_clients(
    site: Site, sites: Sites
) -> None:
    rights = site.api.get("permissions")
    older(site)
    stranger = sites.another()
    stranger.write(A)
    for command in (("topology", "apply"), ("clients", "add", PREFIX + "c", "--vhost", VHOST)):
        assert f"client {B}: is on the broker, and not in the directory here" in stranger.refused(
            *command
        )
    assert "hubex topology apply" in site.refused("clients", "remove", B)
    site.done("topology", "apply")
    assert site.clients() == ["a", "b"] and is_new(site)
    assert site.api.get("permissions") == rights


def test_clients_block_adopts_the_broker_of_an_older_release_and_blocks_the_client(
    site: Site,
) -> None:
    older(site)
    site.done("clients", "block", A)
    assert read_directory_file(site.directory).version == site.version().number
    assert site.version().content.clients[0].blocked and is_new(site)


def test_an_interrupted_adoption_of_an_older_broker_is_completed_by_the_next_apply(
    site: Site,
) -> None:
    older(site)
    with Cutter() as cutter:
        arguments = ("topology", "apply", "--config", str(site.file))
        after = 0
        while cutter.run(*arguments, after=(after := after + 1)).code == CUT:
            pass
    assert after > 3 and site.clients() == ["a", "b"] and is_new(site)


def admin(cluster: LocalCluster, vhost: str = VHOST) -> Amqp:
    return Amqp(
        cluster.address, cluster.amqp_port, vhost, cluster.admin_user, cluster.admin_password
    )


def test_commands_refuse_to_change_a_directory_written_by_a_newer_release(
    site: Site, cluster: LocalCluster
) -> None:
    newer = json.loads(msgspec.json.encode(site.version())) | {
        "number": 2,
        "key_of_a_newer_release": True,
    }
    with admin(cluster, site.own_vhost) as amqp:
        amqp.publish("", names.DIRECTORY, json.dumps(newer).encode(), Properties(delivery_mode=2))
        assert amqp.confirm()
        before = site.api.get("permissions")
        for command in (
            ("topology", "apply", "--replace"),
            ("topology", "plan", "--take"),
            ("clients", "add", PREFIX + "c", "--vhost", VHOST),
            ("clients", "remove", A),
            ("clients", "list"),
        ):
            assert "use the newer release of hubex that wrote it" in site.refused(*command)
        assert site.api.get("permissions") == before
        amqp.consume(names.DIRECTORY, arguments={"x-stream-offset": "last"})
        last = amqp.next()
        assert last is not None and json.loads(last.body) == newer


@pytest.mark.parametrize("lost", [names.DIRECTORY, names.DIRECTORY_COPY])
def test_topology_apply_restores_the_directory_if_its_stream_or_its_backup_copy_is_lost(
    site: Site, lost: str
) -> None:
    site.done("clients", "block", A)
    before = site.version()
    site.api.delete("queues", site.own_vhost, lost)
    assert any("is stored again" in line for line in site.done("topology", "apply"))
    assert site.version() == before
    assert site.done("topology", "apply") == ["nothing to change"]


@pytest.mark.parametrize("is_there", [True, False], ids=["empty", "deleted"])
def test_topology_apply_recreates_a_lost_directory_stream_from_the_file(
    site: Site, cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch, is_there: bool
) -> None:
    """As on a broker that was made anew from its definitions."""
    site.done("clients", "block", A)
    stream = site.api.get("queues", site.own_vhost, names.DIRECTORY)
    site.api.delete("queues", site.own_vhost, names.DIRECTORY)
    site.api.delete("queues", site.own_vhost, names.DIRECTORY_COPY)
    if is_there:
        site.api.put(
            "queues",
            site.own_vhost,
            names.DIRECTORY,
            body={"durable": True, "arguments": stream["arguments"]},
        )
        # Only silence shows that a stream is empty.
        monkeypatch.setattr("router.directory.reader.ANSWER_SECONDS", 10.0)
    assert any(line.startswith("the directory was lost") for line in site.done("topology", "apply"))
    monkeypatch.undo()
    assert {change.name: change.did for change in site.version().changes}[A] is ChangeKind.ADDED
    assert site.version().content.clients[0].blocked and not site.rights("a")
    assert read_directory_file(site.directory).version == site.version().number
    assert site.done("topology", "plan") == ["nothing to change"]


def test_reading_the_directory_fails_until_another_reader_releases_its_backup_copy(
    site: Site, cluster: LocalCluster
) -> None:
    with admin(cluster, site.own_vhost) as amqp:
        assert amqp.get(names.DIRECTORY_COPY) is not None
        with pytest.raises(ManagementError, match="another reader holds"):
            site.version()
    assert site.version()
