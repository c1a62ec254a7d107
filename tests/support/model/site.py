"""The broker and the router of the model test, as an administrator sees them. Nothing here waits or
judges."""

import itertools
import json
from typing import Any

from router.broker.monitor import Monitor
from router.broker.queue_consumers import group_by_queue
from router.core.assignment import NOBODY, readers
from router.names import client_of_dispatch_queue
from tests.support.amqp import Amqp, Properties
from tests.support.hub import Hub
from tests.support.model.oracle import (
    DEADLINE_SECONDS,
    FIRST,
    GROUP,
    PARTIES,
    VHOSTS,
    WITH_DEADLINE,
)
from tests.support.sabotage import POISON
from tests.support.tester import log_in_as_tester

WORKERS = 2
RETRY_QUEUES = ("hub.retry.1s", "hub.retry.10s", "hub.retry.60s")


class Site:
    """Where a hub runs. Its methods take the model's names of vhosts."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._admins: dict[str, Amqp] = {}

    # ---- clients.toml ----------------------------------------------------------------------------

    def first_file(self) -> dict[str, Any]:
        clients = [
            {
                "id": client,
                "vhosts": [*map(self.name, member.vhosts)],
                "receives": [*map(self.name, member.receives)],
                "format": "xml" if member.xml else "json",
                "naming": "flat" if member.flat else "in-out",
                "ordering": "strict" if member.strict else "relaxed",
                "groups": [GROUP] if member.in_group else [],
                "speaks_for": [member.speaks_for] if member.speaks_for else [],
                "notices": member.notices,
                "logins": [member.login] if member.login else [],
                "key": member.key,
                "force": member.force,
                "reports": member.reports,
                "declines": [*member.declines],
            }
            for client, member in FIRST.members.items()
        ]
        seconds = {"*": 0} | dict.fromkeys(WITH_DEADLINE, DEADLINE_SECONDS)
        deadlines = [{"use_case": each, "seconds": seconds[each]} for each in seconds]
        vhosts = [*map(self.vhost_table, FIRST.vhosts)]
        return {"vhost": vhosts, "deadline": deadlines, "client": clients}

    def vhost_table(self, vhost: str) -> dict[str, str]:
        return {"name": self.name(vhost), **VHOSTS[vhost]._asdict()}

    def name(self, vhost: str) -> str:
        """Return a vhost's name on the broker."""
        return f"{self._hub.vhost}-{vhost}"

    def vhost_of(self, name: str) -> str:
        """Return the model's name of a vhost on the broker."""
        return name.removeprefix(self.name(""))

    # ---- the broker ------------------------------------------------------------------------------

    @property
    def has_priorities(self) -> bool:
        """Whether the broker delivers by strict priority, as RabbitMQ does from 4.3 on."""
        return not self._hub.management.get("overview")["rabbitmq_version"].startswith("4.2.")

    def log_in(self, login: str, vhost: str) -> Amqp:
        cluster = self._hub.cluster
        return Amqp(
            cluster.address, cluster.amqp_port, self.name(vhost), login, cluster.clients_password
        )

    def admin(self, vhost: str) -> Amqp:
        if vhost not in self._admins:
            cluster = self._hub.cluster
            address = cluster.address, cluster.amqp_port, self.name(vhost)
            self._admins[vhost] = log_in_as_tester(cluster, self._hub.management, address)
        return self._admins[vhost]

    def press_purge(self, vhost: str, queue: str) -> None:
        self._hub.management.delete("queues", self.name(vhost), queue, "contents")

    def disconnect(self) -> None:
        for amqp in self._admins.values():
            amqp.close()
        self._admins.clear()

    def is_empty(self, vhost: str, queue: str) -> bool:
        """Ask as the commands do: the management API counts what was read for some seconds more."""
        counted = self._hub.management.get("queues", self.name(vhost), queue).get("messages")
        return counted == 0 and not self.admin(vhost).depth(queue)

    def hasten_retries(self, vhosts: tuple[str, ...]) -> bool:
        """Reject what waits in the retry queues, and return whether there was anything.

        The broker dead-letters a rejected message as it does an expired one, so no story waits a
        minute for a retry.
        """
        found = False
        for admin, queue in itertools.product(map(self.admin, vhosts), RETRY_QUEUES):
            for _ in range(admin.depth(queue)):
                if (waiting := admin.get(queue)) is not None:
                    admin.reject(waiting)
                    found = True
        return found

    def sort_out_parking(self, vhost: str) -> tuple[list[bytes], int]:
        """Take out of parking what nobody would replay: poison, and refused error reports.

        Return the bodies of these reports, and how many messages stay.
        """
        admin = self.admin(vhost)
        parked = [
            each
            for _ in range(admin.depth("hub.parked"))
            if (each := admin.get("hub.parked")) is not None
        ]
        reports = [each for each in parked if each.headers.get("x-hub-reason") == "report_refused"]
        others = [each for each in parked if each not in reports and POISON not in each.body]
        for each in parked:
            if each in others:
                admin.reject(each, requeue=True)
            else:
                admin.ack(each)
        admin.depth("hub.parked")  # the broker answers after the settlements
        return [each.body for each in reports], len(others)

    def lose_ends_of_streams(self, vhosts: tuple[str, ...]) -> None:
        """Leave the streams as a power cut long after the kernel's last write would: the directory
        has only its oldest version, and the others are empty. The broker runs on, because other
        tests share it.
        """
        own, cluster = self._hub.bench.config.hub.vhost, self._hub.cluster
        with Amqp(
            cluster.address, cluster.amqp_port, own, cluster.admin_user, cluster.admin_password
        ) as admin:
            consumer = admin.consume("hub.directory", arguments={"x-stream-offset": "first"})
            oldest = admin.next()
            assert oldest is not None
            admin.cancel(consumer)
            self._empty_stream(own, "hub.directory", is_bound=False)
            admin.publish("", "hub.directory", oldest.body, Properties(delivery_mode=2))
            assert admin.confirm()
        self._empty_stream(own, "hub.events")
        for vhost in vhosts:
            self._empty_stream(self.name(vhost), "hub.cases")

    def _empty_stream(self, vhost: str, name: str, *, is_bound: bool = True) -> None:
        api, cluster = self._hub.management, self._hub.cluster
        arguments = api.get("queues", vhost, name)["arguments"]
        with Amqp(
            cluster.address, cluster.amqp_port, vhost, cluster.admin_user, cluster.admin_password
        ) as admin:
            admin.call("queue_delete", queue=name)
            admin.call("queue_declare", queue=name, durable=True, arguments=arguments)
            if is_bound:
                admin.call("queue_bind", queue=name, exchange=name, routing_key="")

    def wipe(self) -> None:
        """Delete the hub's vhosts and clients."""
        self.disconnect()
        api = self._hub.management
        ours = {self._hub.bench.config.hub.vhost, *map(self.name, VHOSTS)}
        for kind, names in (
            ("vhosts", ours),
            ("users", {*PARTIES, *map(FIRST.login_of, FIRST.members)}),
        ):
            for name in names & {each["name"] for each in api.get(kind)}:
                api.delete(kind, name)

    # ---- the router ------------------------------------------------------------------------------

    def is_shared_out(self, vhost: str) -> bool:
        """Return whether each dispatch queue is delivered to the worker that owns it."""
        listed = Monitor(self._hub.management).consumers(self.name(vhost))
        # Not those of a vhost that was deleted.
        living = (each for each in listed if each.channel_details.user)
        seen = group_by_queue(living, self._hub.bench.config.broker.user)
        workers = {worker for each in seen.values() for worker in each.workers}
        queues = Monitor(self._hub.management).queue_names(self.name(vhost))
        wanted = readers(
            [queue for queue in queues if client_of_dispatch_queue(queue)],
            workers,
            self.name(vhost),
        )
        return len(workers) == WORKERS and all(
            seen.get(queue, NOBODY).active == each.owner for queue, each in wanted.items()
        )

    def health(self) -> str:
        """Return UP, or what health says against the router. The broker may be DEGRADED by another
        test."""
        status, text = self._hub.get("/health")
        if not status:
            return text
        parts = [
            part
            for part in json.loads(text)["parts"]
            if part["kind"] in ("hub", "replica", "directory")
        ]
        return (
            "; ".join(
                f"{part['health']}: {part['why']}" for part in parts if part["health"] != "UP"
            )
            or "UP"
        )
