"""A slip of typing in a sharing rule or an id is refused, and a stored one stops no operator."""

import json
from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from admin.directory.writer import DirectoryWriter
from admin.topology.apply import version_in_force
from router.core.directory.clients import Client
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import next_version
from router.directory.file import DirectoryFile, read_directory_file, write_directory_file
from tests.support.hub import Hub, removed_afterwards
from tests.support.shell import Shell
from tests.support.site import Site
from tests.support.waiting import wait_until

PREFIX = "fr.health.slips."
A, B = f"{PREFIX}a", f"{PREFIX}b"
VHOST = "slips"
CAPITAL = Client("fr.Police.slips-01", vhosts=(VHOST,))


@pytest.fixture
def site(cluster, tmp_path, capsys):
    made = Site(cluster, tmp_path, capsys, PREFIX, VHOST)
    made.write(A, B)
    yield made
    made.close()


def refusing(*recipients):
    return SharingPolicy(rule=(SharingRule("no-police", False, recipients=recipients),))


def edit_file(path, *more_clients, sharing):
    file = read_directory_file(path)
    content = replace(file.content, clients=(*file.content.clients, *more_clients), sharing=sharing)
    write_directory_file(path, replace(file, content=content))


def store_unchecked(config, api, *more_clients, sharing):
    """Put a version in force, and into the file, that no command would write."""
    before = version_in_force(config, api)
    clients = (*before.content.clients, *more_clients)
    content = replace(before.content, clients=clients, sharing=sharing)
    version = next_version(before, content, by="test", at=datetime.now(UTC))
    with DirectoryWriter(config, print) as writer:
        writer.lock()
        writer.write(version)
    write_directory_file(config.directory.file, DirectoryFile(version.number, content))


def test_a_rule_that_cannot_match_is_refused_and_the_mended_one_is_applied(site):
    edit_file(site.directory, sharing=refusing("fr.polise.*"))
    commands = (("topology", "plan"), ("topology", "apply"), ("clients", "add", A))
    for command in commands:
        refusal = site.refused(*command)
        assert "'fr.polise.*'" in refusal and "the nearest is 'fr.police.*'" in refusal
    edit_file(site.directory, sharing=refusing("fr.police.*"))
    site.done("topology", "apply")
    assert site.version().content.sharing == refusing("fr.police.*")


def test_plan_says_which_party_it_cannot_check(site):
    partner = Client(f"{PREFIX}nexsis", force="fr.fire", speaks_for=("fr.fire",))
    edit_file(site.directory, partner, sharing=refusing("fr.fire.sdis76", "fr.fire.*"))
    (line,) = (line for line in site.done("topology", "plan") if "cannot check" in line)
    assert "'fr.fire.sdis76'" in line and partner.id in line


def test_a_new_client_with_a_capital_in_its_force_or_a_twin_is_refused(site):
    site.done("topology", "apply")
    for client_id in (CAPITAL.id, f"{PREFIX}A"):
        assert client_id in site.refused("clients", "add", client_id, "--vhost", VHOST)
    site.done("clients", "add", f"{PREFIX}samuA", "--vhost", VHOST)
    assert site.clients() == ["a", "b", "samuA"]


def test_a_client_of_another_force_is_removed_although_a_rule_names_it(site):
    station = Client("fr.police.slips-02")
    edit_file(site.directory, station, sharing=refusing(station.id))
    site.done("topology", "apply")
    said = "\n".join(site.done("clients", "remove", station.id))
    assert f"{station.id!r} matches no client" in said
    assert site.clients() == ["a", "b"]


def test_a_lost_directory_is_restored_with_the_ids_that_it_had(site):
    twin = Client(f"{PREFIX}A", vhosts=(VHOST,))
    edit_file(site.directory, twin, sharing=SharingPolicy())
    assert twin.id in site.refused("topology", "apply")
    write_directory_file(site.directory, replace(read_directory_file(site.directory), version=7))
    site.done("topology", "apply")
    assert site.clients() == ["a", "b", "A"]


def test_health_names_the_stored_slips_which_stop_neither_a_block_nor_a_removal(
    cluster, tmp_path, capsys
):
    clients = (Client(A), Client(B))
    with Hub(cluster, tmp_path, clients, vhost=VHOST) as hub, removed_afterwards(hub):
        hub.bench.apply()
        hub.start()
        shell = Shell(hub.folder, capsys)

        def run(*arguments):
            code, out, err = shell(*arguments, "--config", str(hub.config))
            return code, "\n".join((*out, err))

        def reasons():
            return " ".join(json.loads(hub.get("/health")[1])["why"])

        slipped = refusing("fr.police", "fr.Police.*")
        store_unchecked(hub.bench.config, hub.management, CAPITAL, sharing=slipped)
        wait_until(
            "health names both slips",
            lambda: (
                "directory hub.directory: sharing rule no-police, `to`: 'fr.police'" in reasons()
                and CAPITAL.id in reasons()
            ),
        )
        assert hub.get("/readyz")[0] == 200

        assert run("clients", "block", A)[0] == 0
        code, said = run("clients", "remove", B)
        assert code == 0 and "'fr.police' matches no client" in said
        file = hub.bench.config.directory.file
        stored = {each.id: each.blocked for each in read_directory_file(file).content.clients}
        assert stored == {A: True, CAPITAL.id: False}

        code, said = run("topology", "apply", "--take")
        assert code == 0 and "'fr.police'" in said, "a site's start runs this"
        edit_file(file, Client(B), sharing=slipped)
        code, said = run("topology", "apply")
        assert code == 2 and "'fr.police'" in said
        edit_file(file, sharing=refusing("fr.police.*"))
        assert run("topology", "apply")[0] == 0, "the stored id is no reason to refuse"
        assert run("clients", "remove", CAPITAL.id)[0] == 0
        wait_until("health names no slip", lambda: "hub.directory" not in reasons())
