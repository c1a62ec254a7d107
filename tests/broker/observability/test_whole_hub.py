"""Two replicas and one watch: whoever asks is told the same of every message, whichever replica had
it."""

import json
import tomllib
import urllib.error
from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest

from deploy.local import LocalCluster
from deploy.local.access import settings_toml
from deploy.local.hubex_process import HubexProcess
from router.core.directory.clients import Client, Format
from router.settings.config import load_config
from tests.support.amqp import Properties
from tests.support.hub import FENCE, A, Hub, S, wait_until
from tests.support.ihm import Site
from tests.support.listening import free_port
from tests.support.log_lines import read
from tests.support.messages import encoded, inner
from tests.support.pages import Guest
from tests.support.policies import Policies
from tests.support.watch import Watch, everything
from watch.api import IndexedEvent, WatchClient

MESSAGES = 1000
SENDERS = tuple(f"fr.health.samu{number:03d}" for number in range(1, 9))
CLIENTS = (Client(A), Client(S, format=Format.JSON), Client(FENCE), *map(Client, SENDERS))
REFUSED, RETRIED = 50, 5


class Replica:
    """The second one, with a log of its own."""

    def __init__(self, hub: Hub) -> None:
        table = tomllib.loads(hub.config.read_text())
        self.log, self.config, self.port = (
            hub.folder / "second.log",
            hub.folder / "second.toml",
            free_port(),
        )
        table["log"]["target"] = str(self.log)
        table["http"]["port"] = self.port
        self.config.write_text(settings_toml(table))
        self.process = HubexProcess(self.config, hub.folder, self.port)


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    with Hub(cluster, tmp_path_factory.mktemp("hub"), CLIENTS, vhost="index") as running:
        running.apply()
        running.start()
        yield running
        running.remove()


@pytest.fixture(scope="module")
def second(hub: Hub) -> Iterator[Replica]:
    replica = Replica(hub)
    with replica.process as running:
        running.wait_ready()
        yield replica


@pytest.fixture(scope="module")
def watch(hub: Hub, second: Replica) -> Iterator[Watch]:
    watch = Watch(hub)
    watch.start()
    yield watch
    watch.kill()


@pytest.fixture(scope="module")
def operator(hub: Hub, watch: Watch) -> Iterator[Guest]:
    """On the page "Exploitation"."""
    site = Site(hub)
    try:
        site.start("ihm")
        yield Guest(site.invite(operator=True))
    finally:
        site.end()


def logged(hub: Hub, second: Replica) -> list[dict[str, Any]]:
    """Every line about a message, of both replicas."""
    lines = [line for log in (hub.log, second.log) for line in read(log.read_bytes())]
    return [line for line in lines if line["event"] not in ("notice", "")]


def marks(events: list[IndexedEvent]) -> Counter[tuple[str, str]]:
    return Counter((heard.event.action, heard.event.distribution_id) for heard in events)


def same_as_the_logs(hub: Hub, second: Replica) -> Counter[tuple[str, str]]:
    """Once the index has what both logs have: each event once."""
    index = WatchClient(load_config(hub.config, {}).watch)

    def is_same() -> bool:
        lines = Counter(
            (line["event"], line.get("distribution_id", "")) for line in logged(hub, second)
        )
        return bool(lines) and marks(everything(index)) == lines

    wait_until("none is missing, none is there twice", is_same)
    return marks(everything(index))


@pytest.fixture(scope="module")
def sent(hub: Hub, second: Replica, watch: Watch) -> list[str]:
    """A thousand messages of eight clients to S; some refused, some retried, one parked, the first
    one acknowledged."""
    s, parties = hub.party(S), [hub.party(sender) for sender in SENDERS]
    ids = [f"{SENDERS[number % 8]}_{number}" for number in range(MESSAGES)]
    for number, identifier in enumerate(ids[:-RETRIED]):
        body = parties[number % 8].message(s, identifier=identifier)
        if number < REFUSED:
            del inner(body)["createCase"]["qualification"]
        parties[number % 8].publish(body)
    assert all(party.amqp.confirm() for party in parties)
    s.take_many("message", MESSAGES - REFUSED - RETRIED)

    with Policies(hub) as policies:
        policies.change(s.inbox("message"), "hub-inbox", **{"max-length": 1})
        for number, identifier in enumerate(ids[-RETRIED:], MESSAGES - RETRIED):
            parties[number % 8].send(parties[number % 8].message(s, identifier=identifier))
        wait_until(
            "some are retried",
            lambda: any(line["event"] == "retried" for line in logged(hub, second)),
        )
    s.take_many("message", RETRIED)

    a = hub.party(A)
    persistent = Properties(content_type="application/json", delivery_mode=2)
    hub.admin.publish(
        "hubsante",
        "fr.fire.nobody.out.message",
        encoded(a.message(A, identifier=f"{A}_parked")),
        persistent,
    )
    assert hub.admin.confirm()
    s.send(s.message(parties[REFUSED % 8], "Ack", about=ids[REFUSED]))
    parties[REFUSED % 8].take("ack")

    def is_logged() -> bool:
        """What a recipient has read may not be in the log yet."""
        events = Counter(line["event"] for line in logged(hub, second))
        return events["forwarded"] > MESSAGES - REFUSED and events["parked"] > 0

    wait_until("the logs have all of it", is_logged)
    return ids


def traced(hub: Hub, config: Any, identifier: str) -> list[dict[str, Any]]:
    done = hub.hubex("trace", identifier, "--json", "--config", str(config))
    assert done.returncode == 0, done.stderr
    (period,) = done.stderr.splitlines()
    assert period.startswith("hubex: searched `hubex watch` from ")
    return [json.loads(line) for line in done.stdout.splitlines()]


def test_the_delivery_watch_stores_each_event_of_two_router_replicas_exactly_once(
    hub: Hub, second: Replica, sent: list[str]
) -> None:
    found = same_as_the_logs(hub, second)
    stages = Counter(stage for stage, _ in found.elements())
    assert stages["refused"] == REFUSED and stages["retried"] >= 1 and stages["parked"] == 1
    assert stages["forwarded"] == MESSAGES - REFUSED + 1
    for log in (hub.log, second.log):
        assert any(line["event"] == "forwarded" for line in read(log.read_bytes())), (
            "both had a share"
        )


def test_the_trace_command_gives_the_same_result_on_both_router_machines(
    hub: Hub, second: Replica, sent: list[str]
) -> None:
    states = []
    for identifier in (sent[0], sent[REFUSED], f"{A}_parked"):
        first = traced(hub, hub.config, identifier)
        assert first == traced(hub, second.config, identifier)
        assert first[0]["distribution_id"] == identifier
        states.append(first[0]["state"])
    assert states[0] == "refused 300 INVALID_MESSAGE" and "parked" in states[2]
    assert states[1].startswith("delivered and acknowledged")


def test_the_trace_command_finds_messages_by_sender_and_recipient_without_an_id(
    hub: Hub, sent: list[str]
) -> None:
    search = (
        "trace",
        "--from",
        SENDERS[0],
        "--to",
        S,
        "--since",
        "2h",
        "--config",
        str(hub.config),
    )
    done = hub.hubex(*search)
    assert done.returncode == 0, done.stderr
    assert [
        each for each in sent if each.startswith(f"{SENDERS[0]}_") and each not in done.stdout
    ] == []
    assert SENDERS[1] not in done.stdout and "refused 300" in done.stdout
    assert max(map(len, done.stdout.splitlines())) <= 80
    nobody = hub.hubex("trace", "--from", "fr.health.nobody", "--config", str(hub.config))
    assert (nobody.returncode, nobody.stdout) == (1, "")


def test_the_operator_page_shows_the_same_message_states_as_trace(
    hub: Hub, second: Replica, operator: Guest, sent: list[str]
) -> None:
    same_as_the_logs(hub, second)
    answer = operator.ask(f"/api/operations?to={S}&since=7200")
    page = json.loads(answer, object_hook=lambda each: each.get("en", each))
    told = page["messages"][::-1]
    for config in (hub.config, second.config):
        done = hub.hubex("trace", "--to", S, "--since", "2h", "--json", "--config", str(config))
        assert [json.loads(line) for line in done.stdout.splitlines()] == told
    assert {message["distribution_id"] for message in told} == set(sent) and page["notes"] == []
    outcomes = Counter(message["outcome"] for message in told)
    assert outcomes == {"refused": REFUSED, "acknowledged": 1, "delivered": MESSAGES - REFUSED - 1}


def test_the_command_suggested_on_the_operator_page_shows_the_parked_message(
    hub: Hub, operator: Guest, sent: list[str]
) -> None:
    (message,) = json.loads(operator.ask(f"/api/operations?id={A}_parked"))["messages"]
    shown = hub.hubex(*message["command"].split()[1:], "--config", str(hub.config))
    assert (
        shown.returncode == 0 and f"{A}_parked" in shown.stdout and "unknown_key" in shown.stdout
    ), shown


def test_the_overview_page_counts_the_messages_of_both_router_replicas(
    hub: Hub, second: Replica, operator: Guest, sent: list[str]
) -> None:
    same_as_the_logs(hub, second)
    figures = json.loads(operator.ask("/api/overview"))
    _, forwarded, refused = map(sum, zip(*figures["minutes"], strict=True))
    assert (forwarded, refused) == (MESSAGES - REFUSED + 1, REFUSED)
    assert sum(count for _, count in figures["latency"]) == MESSAGES + 1


def test_a_killed_and_restarted_delivery_watch_neither_loses_nor_duplicates_events(
    hub: Hub, second: Replica, watch: Watch, sent: list[str]
) -> None:
    s, parties = hub.party(S), [hub.party(sender) for sender in SENDERS]
    for number in range(600):
        parties[number % 8].publish(parties[number % 8].message(s))
        if number % 200 == 100:
            watch.kill()
        if number % 200 == 150:
            watch.start()
    assert all(party.amqp.confirm() for party in parties)
    s.take_many("message", 600)
    same_as_the_logs(hub, second)
    assert hub.metric("hubex_events_dropped_total") == 0


def test_without_the_delivery_watch_the_trace_command_uses_only_the_local_log_and_says_so(
    hub: Hub, second: Replica, watch: Watch, operator: Guest, sent: list[str]
) -> None:
    watch.kill()
    found = [
        hub.hubex("trace", sent[1], "--config", str(config))
        for config in (hub.config, second.config)
    ]
    assert sorted(done.returncode for done in found) == [0, 1], "one replica had it"
    assert all("this machine only: `hubex watch` does not answer" in done.stderr for done in found)
    by_page = json.loads(operator.ask(f"/api/operations?id={sent[1]}"))
    assert by_page["notes"][0]["en"].startswith("this machine only: `hubex watch` does not answer")
    assert bool(by_page["messages"]) == bool(found[0].stdout)
    with pytest.raises(urllib.error.HTTPError) as listing:
        operator.ask("/api/operations")
    with listing.value as error:
        assert error.code == 502 and "This machine only" in error.read().decode()
    listed = hub.hubex("trace", "--from", A, "--config", str(hub.config))
    assert listed.returncode == 2 and "`hubex watch` does not answer" in listed.stderr
    wait_until(
        "the page says so", lambda: json.loads(operator.ask("/api/overview"))["minutes"] is None
    )
