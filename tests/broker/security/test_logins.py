"""What the broker allows a login that is not its client's id, or that acts for several clients. No
router runs."""

import io
import zipfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from cryptography import x509
from msgspec.structs import replace

from admin.topology import blocking
from admin.topology.file import Others, apply
from deploy.local import LocalCluster
from router import names
from router.broker.management import ManagementError
from router.core.directory.clients import Client, Naming
from router.settings.config import load_config
from router.tls.contexts import common_names
from tests.support.amqp import ACCESS_REFUSED, Amqp, Closed, Lost, Properties
from tests.support.hub import Hub, started, wait_until
from tests.support.pages import Guest, page
from tests.support.tls import secret_of
from tests.support.waiting import PATIENCE_SECONDS

OWN, PLATFORM = "SAMU_01 Bourg/Ain, 100% {é}", "plateforme.normandie.fr"
ALONE = Client("fr.health.login010", logins=(OWN,), test=True)
FIRST = Client("fr.health.login76A", logins=(PLATFORM,), key="fr.health.rouen", test=True)
SECOND = Client("fr.health.login76B", naming=Naming.FLAT, logins=(PLATFORM,), key="fr.health.havre")
CLIENTS = (ALONE, FIRST, SECOND)
VHOST = "tls-logins"


@pytest.fixture(scope="module")
def place(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    hub = Hub(
        tls_cluster, tmp_path_factory.mktemp("hub"), CLIENTS, vhost=VHOST, ihm={"vhosts": [VHOST]}
    )
    # The commands see the sandbox's file, and so know that no guest has downloaded a key.
    load_config(hub.config, {}).ihm.file.touch()
    yield hub
    hub.remove()


@pytest.fixture
def hub(place: Hub) -> Hub:
    _apply(place, *CLIENTS)
    return place


def _apply(hub: Hub, *clients: Client) -> list[str]:
    said: list[str] = []
    hub.write_clients(clients)
    apply(
        load_config(hub.config, {}),
        hub.management,
        others=Others.REPLACE,
        force=True,
        say=said.append,
    )
    return said


def _run(hub: Hub, *arguments: str) -> str:
    done = hub.hubex(*arguments, "--config", str(hub.config))
    assert done.returncode == 0, done.stderr
    return done.stdout


def _connect(hub: Hub, login: str) -> Amqp:
    return Amqp(
        hub.cluster.address, hub.cluster.amqp_port, hub.vhost, login, secret_of(hub.cluster, login)
    )


def _rights(hub: Hub, login: str) -> dict[str, set[str]]:
    """Try to read and to publish for each client, and return what the broker allows."""
    allowed: dict[str, set[str]] = {"reads": set(), "sends": set()}
    with _connect(hub, login) as amqp:
        for client in CLIENTS:
            for what in allowed:
                try:
                    if what == "reads":
                        amqp.cancel(amqp.consume(client.inbox(names.INFO)))
                    else:
                        amqp.publish(
                            names.ENTRANCE,
                            client.publish_keys[0],
                            b"{}",
                            Properties(delivery_mode=2),
                        )
                        assert amqp.confirm()
                except Closed as refused:
                    assert refused.code == ACCESS_REFUSED
                else:
                    allowed[what].add(client.id)
    return allowed


def _of(*clients: Client) -> dict[str, set[str]]:
    return {what: {client.id for client in clients} for what in ("reads", "sends")}


def _is_closed(amqp: Amqp) -> bool:
    try:
        amqp.next(PATIENCE_SECONDS)
    except Closed, Lost:
        return True
    return False


def test_a_login_has_rights_only_for_its_own_clients_and_a_client_id_is_then_refused_as_a_login(
    hub: Hub,
) -> None:
    assert _rights(hub, OWN) == _of(ALONE)
    assert _rights(hub, PLATFORM) == _of(FIRST, SECOND)
    with pytest.raises((Closed, Lost)):
        _connect(hub, ALONE.id)
    assert _apply(hub, *CLIENTS) == ["nothing to change"]


def test_blocking_one_client_of_a_shared_login_keeps_the_rights_of_the_other(hub: Hub) -> None:
    with _connect(hub, PLATFORM) as platform, _connect(hub, OWN) as witness:
        platform.consume(SECOND.inbox(names.MESSAGE))
        assert "1 connections closed" in _run(hub, "clients", "block", SECOND.id)
        assert _is_closed(platform) and witness.next(0.1) is None
    assert _rights(hub, PLATFORM) == _of(FIRST)
    assert _run(hub, "topology", "apply").startswith("nothing to change\n")
    with _connect(hub, PLATFORM) as platform:
        _run(hub, "clients", "block", SECOND.id)
        _run(hub, "clients", "unblock", SECOND.id)
        assert platform.next(0.1) is None, "neither takes anything from it"
    assert _rights(hub, PLATFORM) == _of(FIRST, SECOND)


@pytest.mark.parametrize(
    ("blocked", "spared"), [(FIRST, SECOND), (SECOND, FIRST)], ids=["in-out", "flat"]
)
def test_blocking_a_client_revokes_its_rights_even_when_the_directory_is_unreadable(
    hub: Hub, blocked: Client, spared: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    def away(*_: object) -> None:
        raise ManagementError("the directory cannot be read")

    monkeypatch.setattr(blocking, "record_block", away)
    with _connect(hub, PLATFORM) as platform, _connect(hub, OWN) as own:
        for client, amqp in ((blocked, platform), (ALONE, own)):
            amqp.consume(client.inbox(names.MESSAGE))
            with pytest.raises(ManagementError, match="cannot be read"):
                blocking.block(load_config(hub.config, {}), hub.management, client.id, print)
            assert _is_closed(amqp)
    assert _rights(hub, PLATFORM) == _of(spared)
    with pytest.raises((Closed, Lost)):
        _connect(hub, OWN)
    monkeypatch.undo()
    for client in (blocked, ALONE):  # or the next test's `apply` would complete these blocks
        _run(hub, "clients", "unblock", client.id)


@pytest.mark.parametrize(
    "now", [(), (replace(SECOND, logins=(OWN,)),)], ids=["removed", "another login"]
)
def test_a_login_is_disconnected_and_loses_its_rights_when_a_client_is_taken_from_it(
    hub: Hub, now: tuple[Client, ...]
) -> None:
    with _connect(hub, PLATFORM) as platform:
        platform.consume(SECOND.inbox(names.MESSAGE))
        _apply(hub, ALONE, FIRST, *now)
        assert _is_closed(platform)
    assert _rights(hub, PLATFORM) == _of(FIRST) and _rights(hub, OWN) == _of(ALONE, *now)
    assert _apply(hub, ALONE, FIRST, *now) == ["nothing to change"]


def test_a_shared_logins_key_is_in_a_real_clients_kit_with_a_warning_but_not_in_a_test_clients(
    hub: Hub, tmp_path: Path
) -> None:
    said = _run(hub, "clients", "add", SECOND.id, "--vhost", VHOST, "--kit", str(tmp_path / "real"))
    assert f"has the key of {PLATFORM}, which also reads and sends for {FIRST.id}" in said
    assert common_names(
        x509.load_pem_x509_certificate((tmp_path / "real/certificat.pem").read_bytes())
    ) == [PLATFORM]
    said = _run(hub, "clients", "add", FIRST.id, "--vhost", VHOST, "--kit", str(tmp_path))
    assert f"has no key of {PLATFORM}" in said and not (tmp_path / "certificat.pem").exists()
    for source in ("client.py", "client.js", "Client.java"):
        assert FIRST.publish_keys[0] in (tmp_path / source).read_text()
    _run(hub, "send", str(tmp_path / "exemples/RS-EDA.json"), "--as", FIRST.id)
    with _connect(hub, PLATFORM):
        wait_until(
            "both are listed with it",
            lambda: _run(hub, "clients", "list").count(f" as {PLATFORM}") == 2,
        )
    sheet = _run(hub, "clients", "add", ALONE.id, "--vhost", VHOST, "--login", PLATFORM)
    assert f"{OWN}, by certificate" in sheet and f"{PLATFORM}, by certificate" in sheet
    assert _rights(hub, PLATFORM) == _of(*CLIENTS)


def test_the_starter_kit_of_an_invited_user_never_has_the_private_key_of_a_shared_login(
    hub: Hub,
) -> None:
    for login in (OWN, PLATFORM):
        secret_of(hub.cluster, login)
    invited = _run(hub, "ihm", "invite", ALONE.id, FIRST.id, "--for", "guest")
    with started("ihm", "--config", str(hub.config)):
        port = int(load_config(hub.config, {}).ihm.address.rpartition(":")[2])
        wait_until("the pages are served", lambda: page(port, "/specs/")[0] == 200)
        guest = Guest(invited)
        kits = [
            zipfile.ZipFile(io.BytesIO(guest.ask(f"/api/c/{each.id}/kit")))
            for each in (ALONE, FIRST)
        ]
    assert ["cle.pem" in kit.namelist() for kit in kits] == [True, False]
    assert f"hubex pki revoke '{OWN}'\n" in _run(hub, "ihm", "revoke", "guest")


def test_revoking_a_login_blocks_all_its_clients(hub: Hub) -> None:
    with _connect(hub, PLATFORM) as platform:
        said = _run(hub, "pki", "revoke", PLATFORM)
        assert _is_closed(platform)
    assert (
        all(f"{client.id}: blocked" in said for client in (FIRST, SECOND))
        and "1 certificates revoked" in said
    )
    _run(hub, "pki", "issue", PLATFORM)
    with pytest.raises((Closed, Lost)):
        _connect(hub, PLATFORM)
    assert _rights(hub, OWN) == _of(ALONE)


def test_a_login_shared_by_14_clients_keeps_per_client_rights_despite_the_pattern_length_limit(
    hub: Hub,
) -> None:
    """RabbitMQ 4.3 refuses a pattern of more than 1 024 bytes."""
    many = [Client(f"fr.fire.many.sdis-{number}", logins=(PLATFORM,)) for number in range(12)]
    _apply(hub, *CLIENTS, *many)
    blocked, kept = many[1], many[11]
    _run(hub, "clients", "block", blocked.id)
    with closing(_connect(hub, PLATFORM)) as amqp:
        assert amqp.get(kept.inbox("message")) is None
        amqp.publish(names.ENTRANCE, kept.publish_keys[0], b"a case", Properties(delivery_mode=2))
        assert amqp.confirm()
        with pytest.raises(Closed) as refusal:
            amqp.get(blocked.inbox("message"))
    assert refusal.value.code == ACCESS_REFUSED
