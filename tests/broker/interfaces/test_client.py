"""`hubex send` and `hubex recv` against a real hub: what a person does who tries it by hand."""

import asyncio
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from msgspec.structs import replace

from admin.directory.writer import DirectoryWriter
from clientlib import send as sending
from clientlib.compose import sample_case
from clientlib.messages import summary
from clientlib.receive import receive
from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format, Naming
from router.settings.config import load_config
from tests.support.alarm import alarm
from tests.support.amqp import Properties
from tests.support.hub import (
    A2,
    CHECKOUT,
    FENCE,
    HUBEX,
    A,
    Hub,
    S,
    removed_afterwards,
    started,
    wait_until,
)
from tests.support.local_cluster import sigstop
from tests.support.messages import ODD_TIMES, encoded, forms_of_the_sample, message
from tests.support.relay import Relay
from tests.support.shell import in_process
from tests.support.waiting import PATIENCE_SECONDS

REAL = "fr.health.samu001"
CLIENTS = (
    Client(A, test=True),
    Client(A2, naming=Naming.FLAT, test=True),
    Client(S, format=Format.JSON, test=True),
    Client(REAL),
    Client(FENCE, test=True),
)


@pytest.fixture(scope="module")
def running(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    with (
        Hub(cluster, tmp_path_factory.mktemp("client"), CLIENTS, vhost="client/é 1%") as hub,
        removed_afterwards(hub),
    ):
        hub.apply()
        hub.start()
        (hub.folder / "message.json").write_bytes(sample_case())
        yield hub
        assert hub.stop() == 0, hub.tail()


@pytest.fixture
def hub(running: Hub) -> Iterator[Hub]:
    yield running
    running.disconnect()
    inboxes = [inbox for client in CLIENTS for inbox in client.inboxes]
    assert {inbox: depth for inbox in inboxes if (depth := running.admin.depth(inbox))} == {}


def send(hub: Hub, *arguments: str, file: str | None = None) -> subprocess.CompletedProcess[str]:
    file = file or str(hub.folder / "message.json")
    return in_process("send", file, *arguments, "--config", str(hub.config))


def recv(hub: Hub, client: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    return hub.hubex("recv", "--as", client, *arguments, "--config", str(hub.config))


def one_line(done: subprocess.CompletedProcess[str], *words: str) -> None:
    assert done.returncode == 2, done
    assert done.stderr.startswith("hubex: ") and done.stderr.count("\n") == 1, done.stderr
    assert all(word in done.stderr for word in words), done.stderr


def sent_id(done: subprocess.CompletedProcess[str]) -> str:
    assert done.returncode == 0, done.stderr
    return done.stdout.split()[1]


def test_the_send_and_recv_commands_exchange_a_message_and_its_acknowledgement(
    hub: Hub,
) -> None:
    recipient = A2  # has the flat names, and the sender has the others
    done = send(hub, "--as", S, "--to", recipient, "--fresh")
    identifier = sent_id(done)
    assert (
        identifier.startswith(f"{S}_")
        and f"key {S}.out.message" in done.stdout
        and " ms" in done.stdout
    )
    got = recv(hub, recipient, "--ack", "--count", "1", "--body")
    assert got.returncode == 0, got.stderr
    line, body, answered = got.stdout.splitlines()
    assert f"  RC-EDA  Report  {identifier}  from {S}" in line
    assert hub.pack.validate_message(body.encode()).faults == ()
    assert summary(body.encode()).recipient == recipient
    answer = answered.split("RC-REF ")[1].split()[0]
    assert answer.startswith(f"{recipient}_")
    back = recv(hub, S, "--count", "1", "--body", "--ack")
    line, body = back.stdout.splitlines()
    assert f"{S}.in.ack  RC-REF  Ack  {answer}  from {recipient}  (RECU {identifier})" in line
    assert hub.pack.validate_message(body.encode()).faults == ()


def test_the_send_command_delivers_each_form_that_validate_accepts(
    hub: Hub, tmp_path: Path
) -> None:
    for name, (body, options) in forms_of_the_sample(hub.pack).items():
        (tmp_path / name).write_bytes(body)
        done = send(hub, "--as", S, "--to", A, "--fresh", *options, file=str(tmp_path / name))
        assert sent_id(done) == summary(hub.party(A).take("message").body).distribution_id, name
    one_line(send(hub, "--as", S, "--fresh", file=str(tmp_path / "bare.json")), "--to")


def test_the_recv_command_prints_no_payload_without_the_body_option(hub: Hub) -> None:
    send(hub, "--as", S, "--to", A, "--fresh")
    text = recv(hub, A, "--count", "1").stdout
    assert "Saint-Lô" not in text and "exercice" not in text.lower()


def test_the_send_command_publishes_standard_input_unchanged(hub: Hub) -> None:
    body = encoded(message(A2, A, "Ack"))
    done = subprocess.run(
        [*HUBEX, "send", "-", "--as", A2, "--config", str(hub.config)],
        input=body,
        cwd=CHECKOUT,
        capture_output=True,
    )
    assert f"key {A2} " in done.stdout.decode()
    assert hub.party(A).take("ack").body == body


def test_the_recv_command_prints_an_error_report_without_sending_an_acknowledgement_for_it(
    hub: Hub,
) -> None:
    done = send(hub, "--as", S, "--fresh", "--kind", "message", file="/dev/null")
    one_line(done, "no envelope")
    done = send(hub, "--as", S, "--kind", "message", file="/dev/null")
    assert done.returncode == 0 and "without distributionID" in done.stdout
    got = recv(hub, S, "--ack", "--count", "1")
    assert f"{S}.in.info  RS-ERROR  Error  fr.health.hub_" in got.stdout
    assert "(102 UNRECOGNIZED_MESSAGE_FORMAT distributionId_could_not_be_extracted)" in got.stdout
    assert "acknowledged" not in got.stdout


def test_the_recv_command_flags_possible_duplicates_and_warnings_about_overdue_messages(
    hub: Hub,
) -> None:
    inbox = hub.party(A).inbox("message")
    properties = Properties(
        delivery_mode=2, headers={"x-hub-possible-duplicate": True, "x-hub-not-final": True}
    )
    hub.admin.publish("hub.inbox", inbox, encoded(message(S, A)), properties)
    assert hub.admin.confirm()
    assert (
        "OVERDUE: telephone, it may still arrive  POSSIBLE DUPLICATE"
        in recv(hub, A, "--count", "1").stdout
    )


def test_the_send_and_recv_commands_wait_out_a_broker_alarm_without_duplicating_messages(
    hub: Hub, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sending, "CONFIRM_TIMEOUT_SECONDS", 10.0)
    monkeypatch.setattr("clientlib.inboxes.RPC_TIMEOUT_SECONDS", 10.0)
    # A worker flags the first message of a queue if it has waited, as this one will.
    hub.party(S).receives(hub.party(A2).send(message(A2, S)))
    config, body, said = load_config(hub.config, {}), encoded(message(A2, S)), list[str]()
    for _ in range(2):
        hub.party(S).send(message(S, A))
    wait_until("both are in the inbox", lambda: hub.admin.depth(hub.party(A).inbox("message")) == 2)
    with ThreadPoolExecutor() as pool, alarm(hub.cluster, "disk"):
        read = pool.submit(
            asyncio.run, receive(config, A, print, ack=True, count=2, say=said.append)
        )
        sent = pool.submit(asyncio.run, sending.send(config, A2, body, say=said.append))
        wait_until("both have told of the alarm", lambda: len(said) >= 2)
        time.sleep(12)  # longer than their timeouts, and nothing may happen
        assert all("alarm" in line for line in said), said
    assert read.result() == 2 and sent.result().recipient == S
    hub.party(S).receives(body)
    hub.party(S).take_many("ack", 2)


def test_the_recv_command_reads_messages_with_out_of_range_timestamps(hub: Hub) -> None:
    """The hub lets none through, so the test publishes them straight into the inbox."""
    for timestamp in ODD_TIMES.values():
        properties = Properties(
            content_type="application/json", delivery_mode=2, timestamp=int.from_bytes(timestamp)
        )
        hub.admin.publish(
            "hub.inbox", hub.party(A).inbox("message"), encoded(message(S, A)), properties
        )
    assert hub.admin.confirm()
    assert recv(hub, A, "--count", str(len(ODD_TIMES))).returncode == 0


def test_the_send_command_refuses_a_large_message_once(
    hub: Hub, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "large.json"
    file.write_bytes(sample_case().ljust(2_000_000))
    one_line(send(hub, "--as", S, file=str(file)), "2000000 bytes", "limit is 1048576")
    # With a limit above the broker's, the broker refuses. Each retry would print a line.
    monkeypatch.setenv("HUBEX_DELIVERY__MAX_MESSAGE_BYTES", "2097152")
    one_line(send(hub, "--as", S, file=str(file)), "broker refuses", "2000000 bytes", "1048576")


def test_the_send_command_fails_with_one_line_for_an_unknown_kind_or_an_unreadable_file(
    hub: Hub, tmp_path: Path
) -> None:
    (tmp_path / "odd").write_text('{"distributionKind": "Odd"}')
    one_line(send(hub, "--as", S, file=str(tmp_path / "odd")), "--kind")
    one_line(send(hub, "--as", S, "--kind", "odd"), "message, ack, info")
    one_line(send(hub, "--as", S, file=str(tmp_path / "none")), "none: No such file")


# ---- who may -------------------------------------------------------------------------------------


def test_recv_refuses_production_clients_and_both_send_and_recv_refuse_unknown_clients(
    hub: Hub,
) -> None:
    one_line(recv(hub, REAL), REAL, "test = true")
    one_line(recv(hub, "fr.health.nobody"), "fr.health.nobody")
    one_line(send(hub, "--as", "fr.health.nobody"), "fr.health.nobody")
    one_line(send(hub, "--as", S, "--vhost", "other"), "'other' is not in the directory")


def test_the_recv_command_refuses_to_start_when_an_inbox_has_another_consumer(hub: Hub) -> None:
    send(hub, "--as", S, "--to", A, "--fresh")
    with hub.party(A).another_connection() as other:
        other.consume(hub.party(A).inbox("info"))
        one_line(recv(hub, A), "somebody else reads", f"{A}.in.info")
    assert recv(hub, A, "--count", "1").returncode == 0


def test_the_recv_command_exits_with_an_error_when_another_consumer_subscribes(hub: Hub) -> None:
    with started("recv", "--as", A, "--config", str(hub.config)) as process:
        consumers(hub, A, 1)
        with hub.party(A).another_connection() as other:
            other.consume(hub.party(A).inbox("ack"))
            _, said = process.communicate(timeout=PATIENCE_SECONDS)
    assert process.returncode == 2 and "somebody else reads" in said


def consumers(hub: Hub, client: str, count: int) -> None:

    inboxes = [hub.party(client).inbox(kind) for kind in ("message", "ack", "info")]

    def counted() -> bool:
        return all(
            hub.admin.call("queue_declare", queue=q, passive=True).consumer_count == count
            for q in inboxes
        )

    wait_until(f"{count} consumers", counted)


# ---- how it ends ---------------------------------------------------------------------------------


def test_the_recv_command_exits_cleanly_on_ctrl_c(hub: Hub) -> None:
    with started("recv", "--as", A, "--config", str(hub.config)) as process:
        consumers(hub, A, 1)
        process.send_signal(signal.SIGINT)
        out, said = process.communicate(timeout=PATIENCE_SECONDS)
    assert (process.returncode, out, said) == (0, "", "")
    consumers(hub, A, 0)


def test_the_recv_command_exits_on_ctrl_c_even_when_the_broker_hangs(hub: Hub) -> None:
    with started("recv", "--as", A, "--config", str(hub.config)) as process:
        consumers(hub, A, 1)
        sigstop(hub.cluster.nodes[0])
        try:
            process.send_signal(signal.SIGINT)
            out, said = process.communicate(timeout=PATIENCE_SECONDS)
        finally:
            hub.cluster.nodes[0].sigcont()
    assert (process.returncode, out, said) == (0, "", "")
    consumers(hub, A, 0)


def test_the_recv_command_reports_a_lost_connection_and_reconnects(hub: Hub) -> None:
    with started("recv", "--as", A, "--count", "1", "--config", str(hub.config)) as process:
        consumers(hub, A, 1)
        hub.cluster.ctl("close_all_user_connections", A, "test")
        assert process.stderr is not None
        lost, again = process.stderr.readline(), process.stderr.readline()
        identifier = sent_id(send(hub, "--as", S, "--to", A, "--fresh"))
        out, said = process.communicate(timeout=PATIENCE_SECONDS)
    assert "lost; trying again in" in lost and (again, said) == ("hubex: connected again\n", "")
    assert process.returncode == 0 and identifier in out


def test_recv_outwaits_its_own_dead_connection_and_keeps_the_order(hub: Hub) -> None:
    config, shown = load_config(hub.config, {}), list[str]()
    address = hub.cluster.address
    with Relay(address, target_host=address) as relay, ThreadPoolExecutor() as pool:
        relay.target = hub.cluster.amqp_port
        broker = replace(config.broker, port=relay.port, heartbeat_seconds=4)
        reading = receive(
            replace(config, broker=broker), A, shown.append, count=3, timeout_seconds=120
        )
        read = pool.submit(asyncio.run, reading)
        identifiers = [sent_id(send(hub, "--as", S, "--to", A, "--fresh"))]
        wait_until("it has settled the first", lambda: shown and not unacknowledged(hub, A))
        relay.cut_clients()
        identifiers += [sent_id(send(hub, "--as", S, "--to", A, "--fresh")) for _ in range(2)]
        assert read.result() == 3
    assert all(each in line for each, line in zip(identifiers, shown, strict=True))


def unacknowledged(hub: Hub, client: str) -> int:
    listed = hub.cluster.ctl("-q", "list_channels", "user", "messages_unacknowledged")
    rows = (line.split("\t") for line in listed.splitlines())
    return sum(int(row[1]) for row in rows if row[0] == client)


def test_the_recv_command_does_not_reconnect_once_its_client_is_no_longer_a_test_client(
    hub: Hub,
) -> None:
    with DirectoryWriter(load_config(hub.config, {}), print) as writer:
        writer.lock()
        now = writer.read()
        assert now is not None
        real = tuple(
            replace(each, test=False) if each.id == A else each for each in now.content.clients
        )
        try:
            with started("recv", "--as", A, "--config", str(hub.config)) as process:
                consumers(hub, A, 1)
                writer.write(
                    replace(now, number=now.number + 1, content=replace(now.content, clients=real))
                )
                hub.cluster.ctl("close_all_user_connections", A, "test")
                _, said = process.communicate(timeout=PATIENCE_SECONDS)
        finally:
            writer.write(replace(now, number=now.number + 2))
    assert process.returncode == 2 and "is not marked `test = true`" in said


def test_the_recv_command_fails_when_too_few_messages_arrive_before_the_timeout(hub: Hub) -> None:
    done = recv(hub, A, "--count", "1", "--timeout", "15")  # it must connect within that time
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr == "hubex: 0 of 1 messages came in time\n"


def test_the_recv_command_does_not_ack_a_message_that_it_failed_to_print(hub: Hub) -> None:
    identifiers = [sent_id(send(hub, "--as", S, "--to", A, "--fresh")) for _ in range(3)]

    def broken(_: str) -> None:
        raise RuntimeError("the terminal is gone")

    with pytest.raises(RuntimeError, match="terminal"):
        asyncio.run(
            receive(load_config(hub.config, {}), A, broken, timeout_seconds=PATIENCE_SECONDS)
        )
    lines = recv(hub, A, "--count", "3").stdout.splitlines()
    # In their order, the one that was shown to nobody again.
    assert [line.split()[4] for line in lines] == identifiers
    assert [line.endswith("redelivered") for line in lines] == [True, False, False]


# ---- what stands in the way ----------------------------------------------------------------------


@pytest.mark.parametrize("command", [("send",), ("recv",)])
def test_the_send_and_recv_commands_report_login_and_vhost_errors_in_one_line(
    hub: Hub, tmp_path: Path, command: tuple[str]
) -> None:
    arguments = [
        *command,
        *([str(hub.folder / "message.json")] if command == ("send",) else []),
        "--as",
        S,
    ]
    arguments += ["--config", str(hub.config)]
    (tmp_path / "wrong").write_text("wrong\n")
    wrong = str(tmp_path / "wrong")
    one_line(
        hub.hubex(*arguments, HUBEX_DIRECTORY__CLIENTS_PASSWORD_FILE=wrong), "refuses the login", S
    )
    one_line(hub.hubex(*arguments, HUBEX_HUB__VHOST="missing"), "'missing'")
    one_line(
        hub.hubex(*arguments, HUBEX_DIRECTORY__CLIENTS_PASSWORD_FILE=""), "clients_password_file"
    )
    one_line(hub.hubex(*arguments, HUBEX_BROKER__PORT="0"), "broker.port")


def test_the_send_command_reports_a_routing_key_that_the_broker_refuses(hub: Hub) -> None:
    """Its right was taken on the broker, whatever the directory says."""
    (right,) = hub.management.get("users", A2, "topic-permissions")
    given = {name: right[name] for name in ("exchange", "write", "read")}
    place = "topic-permissions", hub.vhost, A2
    hub.management.put(*place, body=given | {"write": "^$"})
    try:
        done = hub.hubex(
            "send", str(hub.folder / "message.json"), "--as", A2, "--config", str(hub.config)
        )
        one_line(done, A2)
    finally:
        hub.management.put(*place, body=given)


def impatient(*arguments: str, port: int, seconds: float) -> subprocess.CompletedProcess[str]:
    """`hubex` whose time to connect is over after the first try."""
    code = f"""
import clientlib.connect, clientlib.reconnect
clientlib.connect.CONNECT_TIMEOUT_SECONDS, clientlib.reconnect.AGAIN_SECONDS = {seconds}, 0.0
from cli.app import main
main()
"""
    return subprocess.run(
        [sys.executable, "-c", code, *arguments],
        cwd=CHECKOUT,
        env=os.environ | {"HUBEX_BROKER__PORT": str(port)},
        capture_output=True,
        text=True,
        timeout=60,
    )


def test_the_send_and_recv_commands_report_a_broker_that_is_down_or_hangs(hub: Hub) -> None:
    config = ["--as", S, "--config", str(hub.config)]
    with socket.create_server(("127.0.0.1", 0)) as deaf:
        for command in (["send", str(hub.folder / "message.json")], ["recv"]):
            refused = impatient(*command, *config, port=1, seconds=PATIENCE_SECONDS)
            one_line(refused, "no broker answers at 127.0.0.1:1")
            ignored = impatient(*command, *config, port=deaf.getsockname()[1], seconds=0.5)
            one_line(ignored, "does not answer")


def test_the_recv_command_retries_an_unreachable_broker_until_its_timeout_and_then_fails(
    hub: Hub,
) -> None:
    """In the time that was given for it; then it is an error, not an empty inbox."""
    arguments = ["--as", S, "--timeout", "10", "--config", str(hub.config)]
    done = hub.hubex("recv", *arguments, HUBEX_BROKER__PORT="1")
    *waiting, last = done.stderr.splitlines()
    assert done.returncode == 2 and last.startswith("hubex: no broker answers at 127.0.0.1:1")
    assert waiting and all(line.startswith(f"{last}; trying again in ") for line in waiting)
