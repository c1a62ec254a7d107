import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from clientlib import connect, reconnect
from clientlib import send as module
from clientlib.compose import sample_case
from clientlib.connect import BrokerRefusal, ClientError
from clientlib.messages import Summary, summary
from clientlib.send import (
    Sent,
    fresh_body,
    kind_of,
    kind_of_body,
    publish_key,
    send,
    with_recipient,
)
from router.broker import backoff
from router.core.directory.clients import Client, Naming
from router.core.directory.version import Version
from router.settings.config import Config, load_config
from tests.unit.admin.topology.support import version


@pytest.mark.parametrize("naming", Naming)
@pytest.mark.parametrize("kind", ["message", "ack", "info"])
def test_the_send_command_uses_the_routing_key_for_the_queue_naming_scheme_of_the_client(
    naming: Naming, kind: str
) -> None:
    client = Client("fr.health.a", naming=naming)
    key = publish_key(client, kind)
    assert key in client.publish_keys
    assert key == ("fr.health.a" if naming is Naming.FLAT else f"fr.health.a.out.{kind}")


def test_the_send_command_takes_the_message_kind_from_the_body_unless_it_is_given() -> None:
    read = summary(sample_case())
    assert kind_of(read) == "message"
    assert kind_of(read, "ack") == "ack"
    assert kind_of(Summary(""), "info") == "info"
    with pytest.raises(ClientError, match="--kind"):
        kind_of(Summary("", distribution_kind="?"))


def test_the_fresh_option_of_send_gives_each_message_a_new_distribution_id() -> None:
    one, other = (summary(fresh_body(sample_case(), "fr.health.a")) for _ in range(2))
    assert one.distribution_id != other.distribution_id
    assert one.distribution_id.startswith("fr.health.a_") and one.sender == "fr.health.a"
    assert one.recipient == "fr.health.hub.samu050"


def test_the_send_command_cannot_readdress_a_body_without_an_envelope() -> None:
    with pytest.raises(ClientError, match="envelope"):
        fresh_body(b"hello", "fr.health.a")
    with pytest.raises(ClientError, match="envelope"):
        with_recipient(b"[]", "fr.health.a")


# ---- what was not confirmed ----------------------------------------------------------------------


class Broker:
    """A fake broker that accepts connections after the failures in `closed`.

    It answers the first publishes with `answers`, and confirms the later ones.
    """

    def __init__(self, *answers: BrokerRefusal, closed: tuple[BrokerRefusal, ...] = ()) -> None:
        self.closed, self.answers, self.bodies = list(closed), list(answers), list[bytes]()

    @asynccontextmanager
    async def connected(self, *_: object) -> AsyncIterator[Any]:
        async def channel() -> None: ...

        if self.closed:
            raise self.closed.pop(0)
        yield SimpleNamespace(channel=channel)

    async def publish(
        self, _channel: object, _login: object, client: Client, kind: str, body: bytes
    ) -> Sent:
        self.bodies.append(body)
        if self.answers:
            raise self.answers.pop(0)
        return Sent("id", "to", kind, 1.0)


def sent_to(broker: Broker, folder: Path, monkeypatch: pytest.MonkeyPatch, said: list[str]) -> Sent:
    async def directory_in_force(_: Config) -> Version:
        return version(Client("fr.health.a"))

    (folder / "secret").write_text("x")
    (folder / "hubex.toml").write_text('[directory]\nclients_password_file = "secret"\n')
    monkeypatch.setattr(connect, "directory_in_force", directory_in_force)
    monkeypatch.setattr(module, "connected", broker.connected)
    monkeypatch.setattr(module, "publish", broker.publish)
    monkeypatch.setattr(backoff, "FIRST_SECONDS", 0.001)
    config = load_config(folder / "hubex.toml", {})
    return asyncio.run(send(config, "fr.health.a", sample_case(), say=said.append))


def test_the_send_command_republishes_an_unconfirmed_message_unchanged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    broker, said = Broker(BrokerRefusal("lost"), BrokerRefusal("lost")), list[str]()
    assert sent_to(broker, tmp_path, monkeypatch, said).distribution_id == "id"
    assert broker.bodies == [sample_case()] * 3
    assert [text.partition(";")[0] for text in said] == ["lost", "connected again"] * 2


def test_the_send_command_retries_a_failed_first_connection(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first connection may hit a load balancer that is restarting."""
    broker, said = Broker(closed=(BrokerRefusal("refused"), BrokerRefusal("reset"))), list[str]()
    assert sent_to(broker, tmp_path, monkeypatch, said).distribution_id == "id"
    assert [text.partition(";")[0] for text in said] == ["refused", "reset", "connected"]
    with pytest.raises(BrokerRefusal, match="no"):
        sent_to(Broker(closed=(BrokerRefusal("no", 403),)), tmp_path, monkeypatch, said)


def test_the_send_command_stops_retrying_on_a_permanent_refusal_or_after_the_retry_period(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(BrokerRefusal, match="no"):
        sent_to(Broker(BrokerRefusal("no", 403)), tmp_path, monkeypatch, [])
    monkeypatch.setattr(reconnect, "AGAIN_SECONDS", 0.0)
    with pytest.raises(BrokerRefusal, match="lost"):
        sent_to(Broker(BrokerRefusal("lost")), tmp_path, monkeypatch, [])


@pytest.mark.parametrize(("encoding", "cause"), [("utf-16", "UTF-16"), ("cp1252", "not UTF-8")])
def test_a_kind_that_the_encoding_hides_is_refused_for_the_encoding(
    encoding: str, cause: str
) -> None:
    body = '{"distributionKind": "Report", "a": "é"}'.encode(encoding)
    with pytest.raises(ClientError, match=cause):
        kind_of_body(body)
    assert kind_of_body(body, "ack") == "ack"


def test_a_body_above_the_limit_is_refused_before_any_connection() -> None:
    config = load_config(None, {"HUBEX_BROKER__PORT": "1"})
    with pytest.raises(ClientError, match="2000000 bytes.*1048576"):
        asyncio.run(send(config, "fr.health.a", b" " * 2_000_000))
