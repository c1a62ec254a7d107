"""Tests the text of a client's connection sheet, and that the hub forwards its sample message."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from admin.clients.sheet import sample_for, sheet
from router.core.directory.clients import Client, Format, Naming
from router.core.directory.vhost_view import Directory
from router.core.routing.decide import decide
from router.core.routing.decisions import Forward
from router.settings.config import Config
from router.settings.pack_folders import pack_folder
from router.settings.sections import BrokerConfig, DirectoryConfig
from tests.unit.router.core.making import NOW, delivery, rules
from validators import load_pack

AT = datetime.fromtimestamp(NOW, UTC)
SAMU = Client("fr.health.a")
CLIENTS = (
    SAMU,
    Client("fr.health.flat", naming=Naming.FLAT),
    Client("fr.health.xml", format=Format.XML),
    Client("fr.fire.hub"),
)


@pytest.mark.parametrize("name", ["v1", "v2", "v3"])
@pytest.mark.parametrize("client", CLIENTS, ids=lambda client: client.id)
def test_the_sample_message_in_the_connection_instructions_is_accepted_by_the_router(
    client: Client, name: str, tmp_path: Path
) -> None:
    pack = load_pack(pack_folder(name, tmp_path))
    sample = sample_for(client, SAMU.id, pack, "1", AT)
    assert sample is not None
    by = rules(pack, vhost="v", directory=Directory(CLIENTS, "v"))
    key = client.id if client.naming is Naming.FLAT else f"{client.id}.out.{sample.kind}"
    decision = decide(
        delivery(sample.body, key, content_type=f"application/{client.wire_format}"), by, NOW
    )
    assert isinstance(decision, Forward), decision
    assert decision.queue == f"{SAMU.id}.in.{sample.kind}" and decision.client == client


def test_the_connection_instructions_of_a_client_list_the_address_queue_names_and_limits() -> None:
    config = Config()
    told = sheet(config, "15-15", SAMU, None)
    for text in (
        "127.0.0.1:5672",
        "15-15",
        "fr.health.a, by certificate",
        "exchange hubsante, persistent, content_type application/json",
        *(f"key fr.health.a.out.{kind} " for kind in ("message", "ack", "info")),
        "when no confirm comes for 30 s, connect anew and send it again as it is",
        *(f"queue fr.health.a.in.{kind}" for kind in ("message", "ack", "info")),
        "fr.health.a_<",
        "at most 20, with 2147 channels in all",
        "1048576 bytes",
        "86400 s, and at most 1073741824 bytes",
    ):
        assert text in told, text
    public = sheet(
        Config(broker=BrokerConfig(public_address="hub.example.org:5671")), "v", SAMU, None
    )
    assert "hub.example.org:5671" in public and "127.0.0.1" not in public
    assert "[2001:db8::1]:5672" in sheet(
        Config(broker=BrokerConfig(host="2001:db8::1")), "v", SAMU, None
    )
    flat = sheet(config, "v", CLIENTS[1], None)
    assert "key fr.health.flat " in flat and "queue fr.health.flat.ack" in flat
    assert "application/xml" in sheet(config, "v", CLIENTS[2], None)


def test_the_connection_instructions_mention_password_login_but_never_show_the_password(
    tmp_path: Path,
) -> None:
    secret = tmp_path / "clients"
    secret.write_text("geheim")
    told = sheet(
        Config(directory=DirectoryConfig(clients_password_file=str(secret))), "v", SAMU, None
    )
    assert "by password" in told and "geheim" not in told and str(secret) not in told
