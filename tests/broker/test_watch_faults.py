"""Notices stay true when a clock steps, the watch's file is damaged or the broker loses its data
(docs/delivery/watch.md#overdue)."""

import json
import sqlite3
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import pytest

from admin.trace.wording import MessageState
from deploy.local import LocalCluster, state_root, temporary_cluster
from router.core.directory.clients import Client
from router.core.protocol.overdue import Deadline, Reason
from tests.support.clock import Clock
from tests.support.conversions import SAMPLES, holding
from tests.support.hub import Hub
from tests.support.messages import in_seconds
from tests.support.needs import RABBITMQ
from tests.support.party import error_of
from tests.support.waiting import wait_until
from tests.support.watch import Watch, health_of

SENDER, DECLINES, ABSENT, READS = (
    f"fr.health.{name}" for name in ("sends", "declines", "absent", "reads")
)
CLIENTS = (*map(Client, (SENDER, ABSENT, READS)), Client(DECLINES, notices=False))
URGENT, PATIENT = Deadline("RC-EDA", 2), Deadline("RS-EDA", 1800)
HOUR_SECONDS = 3600
NOT_CONNECTED = f"{ABSENT} is not connected"


class Site(NamedTuple):
    hub: Hub
    watch: Watch
    clocks: dict[str, Clock]

    def send(self, to: str, deadline: Deadline = URGENT, sender: str = SENDER) -> str:
        """Send a case that outlives each step of a clock, and return its id."""
        party = self.hub.party(sender)
        body = holding(party, self.hub.party(to), SAMPLES[deadline.use_case])
        party.send(body | {"dateTimeExpires": in_seconds(4 * HOUR_SECONDS)})
        return str(body["distributionID"])

    def expect_notice(self) -> str:
        """Send a case to the absent client. The next report must be its notice, which comes behind
        any false one."""
        began = time.monotonic()
        self.hub.party(SENDER).reported(
            500, identifier := self.send(ABSENT), NOT_CONNECTED, "may still arrive"
        )
        assert time.monotonic() - began >= URGENT.seconds
        return identifier

    def trace(self, identifier: str) -> tuple[str, str]:
        """Return the outcome and the state that `hubex trace` gives."""
        done = self.hub.hubex("trace", identifier, "--json", "--config", str(self.hub.config))
        traced = json.loads(done.stdout.splitlines()[0])
        return traced["outcome"], traced["state"]


def run_site(cluster: LocalCluster, folder: Path) -> Iterator[Site]:
    clocks = {name: Clock(folder / f"{name}.clock") for name in ("router", "watch")}
    for clock in clocks.values():
        clock.set_ahead(HOUR_SECONDS)  # as a machine boots whose hardware clock has French time
    hub = Hub(cluster, folder, CLIENTS, vhost="watch-faults", deadlines=(URGENT, PATIENT))
    with hub, Watch(hub, within=clocks["watch"].within) as watch:
        hub.apply()
        hub.start(within=clocks["router"].within)
        watch.start()
        for clock in clocks.values():
            clock.set_ahead(0)
        yield Site(hub, watch, clocks)
        hub.remove()


@pytest.fixture(scope="module")
def site(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    yield from run_site(cluster, tmp_path_factory.mktemp("hub"))


@pytest.fixture
def own_site(tmp_path: Path) -> Iterator[Site]:
    with temporary_cluster(state_root(), "test-lost") as cluster:
        yield from run_site(cluster, tmp_path)


# ---- clocks --------------------------------------------------------------------------------------


@pytest.mark.parametrize(("router", "watch"), [(1, -1), (-1, 1), (1, 1), (-1, -1)])
def test_a_clock_jump_neither_causes_nor_suppresses_an_overdue_notice(
    site: Site, router: int, watch: int
) -> None:
    """The clocks were set back after the start. Now they step to so many hours ahead, and back.
    Health names those that are wrong.
    """
    hub, reads = site.hub, site.hub.party(READS)
    reads.amqp.consume(reads.inbox("message"), 100)
    for hours in ((router, watch), (0, 0)):
        ahead = dict(zip(site.clocks, hours, strict=True))
        site.send(READS, PATIENT)
        assert (arrived := reads.amqp.next()) is not None
        reads.amqp.ack(arrived)
        before = site.send(ABSENT)
        for name, clock in site.clocks.items():
            clock.set_ahead(ahead[name] * HOUR_SECONDS)
        hub.party(SENDER).reported(500, before, NOT_CONNECTED)
        site.expect_notice()
        site.watch.wait_verdict(READS, Reason.SERVED, overdue=0)

        def is_named(ahead: dict[str, int] = ahead) -> bool:
            said = health_of(hub, "clock")
            return all(
                (f"the {name}'s clock is 3" in said) == bool(hours) for name, hours in ahead.items()
            )

        wait_until(f"health names the clocks of {ahead}", is_named)
    reads.close()


# ---- the watch's file ----------------------------------------------------------------------------


def overwrite(file: Path, offset: int, size_bytes: int) -> None:
    with file.open("r+b") as opened:
        opened.seek(offset)
        opened.write(bytes(size_bytes))


def run_sql(file: Path, statement: str) -> None:
    with closing(sqlite3.connect(file)) as database:
        database.execute(statement)


DAMAGES: dict[str, Callable[[Path], None]] = {
    "header": lambda file: overwrite(file, 0, 100),
    "later pages": lambda file: overwrite(file, 2 * 4096, file.stat().st_size - 2 * 4096),
    "a few pages": lambda file: overwrite(file, 2 * 4096, 3 * 4096),
}


@pytest.mark.parametrize("damage", DAMAGES)
def test_a_delivery_watch_with_a_damaged_database_sends_due_warnings_and_repeats_none(
    site: Site, damage: str
) -> None:
    watch = site.watch
    watch.wait_stored(told := site.expect_notice(), "noticed")
    watch.kill()
    run_sql(watch.file, "PRAGMA wal_checkpoint(TRUNCATE)")  # else the log would hide the damage
    DAMAGES[damage](watch.file)
    meanwhile = site.send(ABSENT)
    watch.spawn()
    site.hub.party(SENDER).reported(500, meanwhile, NOT_CONNECTED)
    site.expect_notice()
    watch.wait_stored(told)
    wait_until("health has the watch", lambda: health_of(site.hub, "watch") == "UP")


def test_a_running_delivery_watch_rebuilds_its_database_after_the_file_is_deleted(
    site: Site,
) -> None:
    site.watch.wait_stored(told := site.expect_notice(), "noticed")
    site.watch.remove_file()
    site.expect_notice()
    site.watch.wait_stored(told)
    site.expect_notice()


# ---- the broker's data ---------------------------------------------------------------------------


def test_an_emergency_case_purged_from_its_inbox_is_never_reported_as_received(site: Site) -> None:
    hub, reads = site.hub, site.hub.party(READS)
    assert reads.amqp.depth(reads.inbox("message")) == 0  # it is connected, and does not read
    site.watch.kill()
    hub.wait_event("forwarded", distribution_id=(purged := site.send(READS)))
    assert hub.admin.call("queue_purge", queue=reads.inbox("message")).message_count == 1
    site.watch.start()
    cause = hub.party(SENDER).reported(500, purged, "no record of an acknowledgement")["errorCause"]
    reads.close()
    assert not any(word in cause for word in ("taken", "delivered", "received"))
    # The whole minute in which a clock was stepped may count as a gap.
    assert site.trace(purged) in (
        ("delivered", MessageState.IN_INBOX()),
        ("delivered", MessageState.IN_INBOX_BY_GAP()),
    )


def lose_and_check(site: Site, lose: Callable[[], None]) -> None:
    """Lose the broker's data: each unacknowledged case is reported once and for good, and no
    acknowledged one."""
    hub, reads = site.hub, site.hub.party(READS)
    noticed, declined = site.expect_notice(), site.send(ABSENT, sender=DECLINES)
    acknowledged, read = site.send(READS, PATIENT), site.send(READS, PATIENT)
    reads.take_many("message", 2)
    reads.send(answer := reads.message(SENDER, "Ack", about=acknowledged))
    for each in (declined, read, answer["distributionID"]):
        site.watch.wait_stored(each)
        hub.wait_event("forwarded", distribution_id=each)  # the log may be behind the watch
    forwarded = hub.events("forwarded", kind="Report")
    lost = {
        each["distribution_id"]: each["client"]
        for each in forwarded
        if each["distribution_id"] != acknowledged
    }
    assert lost.keys() >= {noticed, declined, read}

    hub.disconnect()
    lose()
    hub.apply()
    for sender in (SENDER, DECLINES):
        own = sorted(each for each in lost if lost[each] == sender)
        reports = hub.party(sender).take_many("info", len(own))
        errors = [error_of(json.loads(each.body)) for each in reports]
        assert sorted(each["referencedDistributionID"] for each in errors) == own
        assert all(
            "has lost data" in each["errorCause"] and "Send it again" in each["errorCause"]
            for each in errors
        )
        assert not any("x-hub-not-final" in each.headers for each in reports)
    site.watch.wait_stored(noticed, "lost")
    outcome, state = site.trace(noticed)
    assert outcome == "lost" and "delivered" not in state
    assert site.trace(acknowledged)[0] == "acknowledged"
    site.watch.kill()
    site.watch.spawn()
    site.expect_notice()
    assert hub.admin.depth(hub.party(DECLINES).inbox("info")) == 0


def test_after_the_loss_of_all_vhosts_each_unacknowledged_emergency_case_is_reported(
    site: Site,
) -> None:
    def delete_vhosts() -> None:
        for vhost in (site.hub.bench.config.hub.vhost, site.hub.vhost):
            site.hub.management.delete("vhosts", vhost)

    lose_and_check(site, delete_vhosts)


@pytest.mark.needs(RABBITMQ)
def test_after_the_loss_of_the_brokers_disk_each_unacknowledged_emergency_case_is_reported(
    own_site: Site,
) -> None:
    def replace_disk() -> None:
        own_site.hub.cluster.delete_data()
        own_site.hub.cluster.up()

    lose_and_check(own_site, replace_disk)
