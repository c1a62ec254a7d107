"""A flawed password or a misspelt use case is refused, and stops no block once it is in force."""

from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from admin.directory.writer import DirectoryWriter
from router.broker.management import monitor_api
from router.core.directory.clients import Client
from router.core.directory.version import next_version
from router.core.directory.vhosts import PartnerLink
from router.directory.file import DirectoryFile, read_directory_file, write_directory_file
from tests.support.site import Site

PREFIX = "fr.health.typed."
A, B = f"{PREFIX}a", f"{PREFIX}b"


@pytest.fixture
def site(cluster, tmp_path, capsys):
    made = Site(cluster, tmp_path, capsys, PREFIX, "typed")
    made.write(A, B)
    yield made
    made.close()


@pytest.fixture
def own_user(site, monkeypatch, tmp_path):
    """Return a function that gives a section a user of this test, and returns its file."""
    api = site.api

    def give(section, password_in_force, tags):
        user, file = f"{PREFIX}{section}", tmp_path / f"{section}.password"
        api.put("users", user, body={"password": password_in_force, "tags": tags})
        monkeypatch.setenv(f"HUBEX_{section.upper()}__USER", user)
        monkeypatch.setenv(f"HUBEX_{section.upper()}__PASSWORD_FILE", str(file))
        return file

    return give


def carrying(content, use_case):
    return replace(content, vhosts=(replace(content.vhosts[0], use_cases=(use_case,)),))


def test_a_password_that_would_stop_the_nodes_refuses_topology_and_no_block(site, own_user):
    file = own_user("management", "abc", "administrator")
    file.write_text("abc")
    site.done("topology", "apply")
    own_user("management", "abc:def", "administrator").write_text("abc:def")
    for command in ("plan", "apply"):
        refusal = site.refused("topology", command)
        assert "management.password" in refusal and "colon" in refusal
    assert A in "".join(site.done("topology", "export")), "each backup needs it"
    site.done("clients", "block", A)
    site.done("clients", "remove", B)


def test_an_accent_works_while_it_is_in_force_and_is_named_when_the_login_fails(site, own_user):
    file = own_user("management", "café", "administrator")
    file.write_bytes("café\r\n".encode())
    site.done("topology", "apply")
    file.write_text("thé")
    for command in (("topology", "export"), ("topology", "apply"), ("clients", "block", A)):
        assert "has an accent" in site.refused(*command)


def test_apply_puts_no_password_with_a_mark_in_force_and_keeps_one_that_is(site, own_user):
    file = own_user("monitor", "\ufeffold", "monitoring")
    file.write_text("\ufeffold")
    site.done("topology", "apply")
    file.write_text("\ufeffnew")
    assert "byte-order mark" in site.refused("topology", "apply")
    file.write_bytes("a:é€\r\n".encode())
    site.done("topology", "apply")
    monitor = replace(site.config.monitor, user=f"{PREFIX}monitor", password_file=str(file))
    assert monitor_api(replace(site.config, monitor=monitor)).get("whoami")["name"] == monitor.user


@pytest.mark.parametrize("typed", ["rs-eda", "RS-EDAA"])
def test_a_misspelt_use_case_is_refused_with_the_right_spelling(site, typed):
    file = read_directory_file(site.directory)
    write_directory_file(site.directory, replace(file, content=carrying(file.content, typed)))
    assert "'RS-EDA'" in site.refused("topology", "apply")
    write_directory_file(site.directory, replace(file, content=carrying(file.content, "RS-EDA")))
    site.done("topology", "apply")


def test_a_stored_misspelt_use_case_stops_no_start_block_or_removal(site):
    site.done("topology", "apply")
    before = site.version()
    content = carrying(before.content, "rs-eda")
    version = next_version(before, content, by="test", at=datetime.now(UTC))
    with DirectoryWriter(site.config, print) as writer:
        writer.lock()
        writer.write(version)
    write_directory_file(site.directory, DirectoryFile(version.number, content))
    assert "'RS-EDA'" in "\n".join(site.done("topology", "apply"))
    site.done("clients", "block", A)
    site.done("clients", "remove", B)
    assert site.clients() == ["a"]


def test_a_saved_directory_is_restored_with_a_link_that_a_new_one_may_not_have(site):
    content = read_directory_file(site.directory).content
    (vhost,) = site.vhosts
    partner = Client("fr.fire.typed", vhosts=(vhost,), speaks_for=("fr.fire",), blocked=True)
    link = PartnerLink(partner.id, "127.0.0.1", vhost, "/autorité.pem", "/link.pem")
    content = replace(content, clients=(*content.clients, partner), links=(link,))
    site.directory.unlink()
    write_directory_file(site.directory, DirectoryFile(0, content))
    assert "ASCII only" in site.refused("topology", "apply")
    write_directory_file(site.directory, DirectoryFile(7, content))
    site.done("topology", "apply")
    assert site.version().content.links == (link,)
