"""The steps of the model test, played on a real hub by its clients and its operator.

Law: every step can be played in every state. One that makes no sense there does nothing, so that any step may be left
out of a story. A step waits for conditions, never for a time.
"""

import contextlib
import itertools
import json
import os
import re
import signal
import time
import tomllib
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import Any

import psutil
import tomlkit
from pamqp import commands

from bench.procstat import tree
from router.broker.monitor import Monitor
from router.broker.queue_consumers import group_by_queue
from router.core.assignment import NOBODY, readers
from router.names import shard_queue
from tests.support import log_lines
from tests.support.amqp import Amqp, Arrived, Closed, Lost, Properties
from tests.support.hub import MIB, Hub
from tests.support.model import bodies
from tests.support.model.ledger import UNDELIVERED, Ledger, Sent, Violation
from tests.support.model.oracle import (
    FIRST,
    GROUP,
    INBOX_OF_KIND,
    LOG,
    NEXSIS,
    PARTIES,
    POLICIES,
    VHOSTS,
    WITH_DEADLINE,
    Directory,
    Inbox,
    Member,
    Message,
)
from tests.support.party import KINDS, is_marked
from tests.support.shell import Shell
from tests.support.watch import Watch

WORKERS = 2
SHARDS = 2
"""Few, so that clients share them."""
INBOX_MAX_BYTES = MIB
BALLAST = bytes(INBOX_MAX_BYTES * 2 // 3)
RETRY_QUEUES = ("hub.retry.1s", "hub.retry.10s", "hub.retry.60s")
HUB_ID = "fr.health.hub"
REFUSED = 2
"""The exit code of a command that refuses."""
DUE_SECONDS = 45.0
"""For a message that nothing may delay. After 60 s the hub parks what holds it up, and the delay would go unseen."""
PATIENCE_SECONDS = 180.0
"""For all else. After a restore the router's pauses between its attempts have grown to 30 s."""
_IDENTIFIER = re.compile(rb"[\w.]+_S\d+-\d+")
_POLL_SECONDS, _POLL_MAX_SECONDS = 0.01, 0.25


class Link:
    """A client's connection to one vhost."""

    def __init__(self, amqp: Amqp) -> None:
        self.amqp = amqp
        self.inboxes: dict[str, Inbox] = {}
        """What it reads, by consumer tag."""


class World:
    """One hub, on which one story after the other is played: `begin`, steps, `end`."""

    def __init__(self, hub: Hub, shell: Shell, sabotage: str = "") -> None:
        self.hub, self._shell, self._sabotage = hub, shell, sabotage
        self.ledger = Ledger(FIRST)
        self.paused: set[str] = set()
        """The clients that have stopped reading."""
        self.outcomes: Counter[str] = Counter()
        """What clients have read in all stories: it shows what a run has tried."""
        self._file = hub.folder / "clients.toml"
        self._watch = Watch(hub)
        self._stories = itertools.count(1)
        self._story = ""
        self._links: dict[tuple[str, str], Link] = {}
        self._admins: dict[str, Amqp] = {}
        self._payloads: dict[str, bytes] = {}
        self._ballast: Counter[Inbox] = Counter()
        self._old_files: list[tuple[Directory, str]] = []
        hub.log.touch()
        self._log_offset = 0
        self._workers_by_version: dict[str, set[int]] = {}
        self._remembered: set[str] = set()
        """The ids that were sent since the workers last shared out the queues."""
        self._is_calm = False
        self._is_broken = True
        """Whether the hub is in an unknown state: a command has failed, or something never happened."""

    @property
    def directory(self) -> Directory:
        return self.ledger.directory

    # ---- a story ---------------------------------------------------------------------------------

    def begin(self) -> None:
        """Bring the hub to the first directory, with every client reading."""
        is_new = self._is_broken or self.directory.vhosts != FIRST.vhosts
        is_changed = self.directory != FIRST or bool(self.ledger.open())
        for inbox in () if is_new else self.ledger.full:  # of a story that failed
            self._admin(inbox.vhost).call(commands.Queue.Purge(queue=self._queue(inbox)))
        self._is_broken = True
        self._story = f"S{next(self._stories)}"
        self.ledger = Ledger(FIRST)
        for each in (self.paused, self._payloads, self._ballast, self._old_files):
            each.clear()
        if is_new:
            self.close()
        if is_new or is_changed:
            self._disconnect()
            self._file.write_text(tomlkit.dumps(self._first_file()))
            self._command("topology", "apply", "--replace", "--force")
        if is_new:
            self._watch.spawn()
        self.start_router()
        self._follow(FIRST)
        self._is_broken = False

    def end(self) -> None:
        """Let everybody read everything, replay what is parked, and account for each message."""
        self.start_router()
        for client in self.directory.members:
            self.unblock(client)
            self.resume_reading(client)
        self.expect_due()

        def is_accounted_for() -> bool:
            if self.ledger.open() or self._is_anything_held_up:
                retried = self._hasten_retries()
                if sum(map(self._take_refused_reports, self.directory.vhosts)):
                    self.replay()
                return not (retried or self.ledger.open())
            return True

        self._wait("each message is delivered or reported", is_accounted_for, self.ledger.open, 2 * DUE_SECONDS)

        def is_noticed() -> bool:
            self._hasten_retries()  # of notices that found a full inbox
            return not self.ledger.unnoticed()

        self._wait("the sender of an overdue message is told", is_noticed, self.ledger.unnoticed)

    def close(self) -> None:
        """End the router, and delete all that the hub has on the broker."""
        self.hub.kill()
        self._wipe_broker()

    def expect_due(self) -> None:
        """Read until all has come that no full or unread inbox holds up."""
        if self.hub.process is not None:
            read = {inbox for link in self._links.values() for inbox in link.inboxes.values()}
            due = partial(self.ledger.due, {*read, LOG})
            self._wait("messages pass", lambda: not due(), due, DUE_SECONDS)

    # ---- steps of clients ------------------------------------------------------------------------

    def send(self, message: Message) -> None:
        if (message.client, message.vhost) in self._links:
            number = len(self.ledger.sent)
            identifier = f"{message.sender}_{self._story}-{number}"
            self._payloads[identifier], facts = bodies.write(message, identifier, self._story, number)
            self._publish(message, identifier)
            self.ledger.confirmed(message, identifier, facts)

    def send_again(self, back: int) -> None:
        """Publish the same bytes as `back` messages ago."""
        sent = next(iter(list(self.ledger.sent.values())[-back:]), None)
        if sent is not None and (sent.message.client, sent.message.vhost) in self._links and self.hub.process:
            self._wait_until_calm()
            must_be_marked = sent.id in self._remembered
            self._publish(sent.message, sent.id)
            self.ledger.confirmed_again(sent, must_be_marked=must_be_marked)

    def stop_reading(self, client: str) -> None:
        self.paused.add(client)
        self._connect()

    def resume_reading(self, client: str) -> None:
        self.paused.discard(client)
        self._connect()

    def fill_inbox(self, inbox: Inbox) -> None:
        """Stop the client's reading, and publish to its inbox until the broker refuses more."""
        member = self.directory.members.get(inbox.client)
        if member is None or inbox.vhost not in member.vhosts:
            return
        self.stop_reading(inbox.client)
        self.ledger.filled(inbox)
        admin = self._admin(inbox.vhost)

        def is_full() -> bool:
            admin.publish("", self._queue(inbox), BALLAST, Properties(delivery_mode=2))
            is_stored = admin.confirm()
            self._ballast[inbox] += is_stored
            return not is_stored

        self._wait("an inbox has a limit", is_full)

    def let_minutes_pass(self) -> None:
        """End the delays of the retry queues, until what finds no room is parked."""
        for _ in range(2 * len(RETRY_QUEUES) if self._is_anything_held_up else 0):
            self._hasten_retries()
            self._read_all()

    # ---- steps of the operator -------------------------------------------------------------------

    def add_client(self, client: str, vhost: str) -> None:
        """Add a client, or give it the right to one more vhost."""
        member = self.directory.members.get(client)
        if member is None and client == NEXSIS:  # the command would make a health client of it
            return
        if vhost in self.directory.vhosts and (member is None or vhost not in member.vhosts):
            self._change(self.directory.added(client, vhost), "clients", "add", client, "--vhost", self._name(vhost))
        if member is None and client in FIRST.members and FIRST.members[client].login:
            self._expect_shut_out(client, FIRST.members[client])

    def move_client(self, client: str, to: str, force: bool) -> None:
        member = self.directory.members.get(client)
        if member is None or to not in member.vhosts or member.receives_in(VHOSTS[to].perimeter) == (to,):
            return
        command = "clients", "move", client, "--to", self._name(to), *(["--force"] if force else [])
        if force or not (member.blocked or client in self.paused):
            self._change(self.directory.moved(client, to), *command)
        else:
            self._command(*command, expected=REFUSED)

    def receive_on(self, client: str, vhosts: tuple[str, ...]) -> None:
        """Let a client receive on these vhosts of one perimeter, in this order."""
        member = self.directory.members.get(client)
        if member is None or {*vhosts} - {*member.vhosts} or member.receives_in(VHOSTS[vhosts[0]].perimeter) == vhosts:
            return
        after = self.directory.moved(client, *vhosts)
        self._apply(after, client, receives=[*map(self._name, after.members[client].receives)])

    def leave_vhost(self, client: str, vhost: str) -> None:
        """Take away the right to a vhost where the client receives no longer, once it has read all there."""
        member = self.directory.members.get(client)
        if member is None or vhost not in member.vhosts or vhost in member.receives or self.hub.process is None:
            return
        self.unblock(client)
        self.resume_reading(client)
        self.expect_due()

        def is_empty(kind: str) -> bool:
            """Ask as the command does: the management API counts what was read for some seconds more."""
            queue = self._queue(Inbox(client, vhost, kind))
            counted = self.hub.management.get("queues", self._name(vhost), queue).get("messages")
            return counted == 0 and not self._admin(vhost).depth(queue)

        self._wait("an inbox can be read", lambda: all(map(is_empty, KINDS)))
        left = tuple(each for each in member.vhosts if each != vhost)
        self._apply(self.directory.with_member(client, vhosts=left), client, vhosts=[*map(self._name, left)])

    def block(self, client: str) -> None:
        member = self.directory.members.get(client)
        if member is None or member.blocked:
            return
        self._change(self.directory.with_member(client, blocked=True), "clients", "block", client)
        self._expect_shut_out(client, member)

    def unblock(self, client: str) -> None:
        if client in self.directory.members and self.directory.members[client].blocked:
            self._change(self.directory.with_member(client, blocked=False), "clients", "unblock", client)

    def remove_client(self, client: str) -> None:
        if client not in self.directory.members:
            return
        if any(inbox.client == client for inbox in self.ledger.full):
            # Without --force, which would send the ballast back: it has no sender.
            self._command("clients", "remove", client, expected=REFUSED)
        else:
            member = self.directory.members[client]
            self._change(self.directory.without(client), "clients", "remove", client, "--force")
            if client not in self.directory.members:
                self._expect_shut_out(client, member)

    def change_group(self, client: str) -> None:
        """Put a client into the group, or take it out."""
        if (member := self.directory.members.get(client)) is not None:
            after = self.directory.with_member(client, in_group=not member.in_group)
            self._apply(after, client, groups=[] if member.in_group else [GROUP])

    def change_policy(self, policy: str) -> None:
        if policy != self.directory.policy:
            self._apply(replace(self.directory, policy=policy), sharing=POLICIES[policy])

    def add_vhost(self, vhost: str) -> None:
        if vhost not in self.directory.vhosts:
            vhosts = (*self.directory.vhosts, vhost)
            self._lose_calm()
            self._apply(replace(self.directory, vhosts=vhosts), vhost=[*map(self._vhost_table, vhosts)])
            self._wait_until_up()

    def apply_stale_file(self, back: int, take: bool) -> None:
        """Apply clients.toml as it was `back` changes ago. It is refused, or with `take` it changes nothing."""
        was, text = next(iter(self._old_files[-back:]), (self.directory, ""))
        if _content(was) == _content(self.directory):
            return
        current = self._file.read_text()
        self._file.write_text(text)
        self._command("topology", "apply", *(["--take"] if take else []), expected=0 if take else REFUSED)
        if not take:
            self._file.write_text(current)
        self._follow(self.directory)

    def replay(self) -> None:
        self._command("parked", "replay", "--all")

    # ---- faults ----------------------------------------------------------------------------------

    def kill_worker(self, index: int) -> None:
        """Kill one worker, once both run."""
        if self.hub.process is not None:
            self._wait_until_calm()
            self._lose_calm()
            pid = sorted(each.pid for each in tree(self.hub.running_pid)[1:])[index]
            os.kill(pid, signal.SIGKILL)
            self._wait("the supervisor notices a death", lambda: not psutil.pid_exists(pid))
            self.ledger.worker_killed()

    def kill_watch(self) -> None:
        """Kill the watch, and start it again with its file."""
        self._watch.kill()
        self._watch.spawn()

    def stop_router(self) -> None:
        if self.hub.process is not None:
            self._lose_calm()
            if code := self.hub.stop():
                raise Violation("the router stops when it is asked", f"exit code {code}")

    def start_router(self) -> None:
        if self.hub.process is None:
            self._lose_calm()
            self.hub.start(ready=False, sabotage=self._sabotage)
            self._wait_until_up()

    def restore_broker(self) -> None:
        """Lose all that the broker has, and make it again from clients.toml. The router runs on."""
        self._lose_calm()
        self._wipe_broker()
        self.ledger.restored()
        self._ballast.clear()
        self._old_files.clear()
        self._command("topology", "apply")
        self._watch.spawn()
        self._follow(self.directory)
        self._wait_until_calm()
        self._wait_until_up()

    # ---- commands and clients.toml ---------------------------------------------------------------

    def _command(self, *arguments: str, expected: int = 0) -> None:
        code, out, err = self._shell(*arguments, "--config", str(self.hub.config))
        if code != expected:
            self._is_broken = True
            said = "\n".join((*out[-10:], err))
            raise Violation(
                "a command does as documented", f"{' '.join(arguments)}: exit {code}, not {expected}\n{said}"
            )

    def _change(self, after: Directory, *command: str, text: str = "") -> None:
        """Run a command that makes this directory, after writing `text` into the file. A wrong one must be refused."""
        before = self._file.read_text()
        self._file.write_text(text or before)
        if not after.is_valid:
            self._command(*command, expected=REFUSED)
            self._file.write_text(before)
            return
        # The hub closes the connections of a login that loses a right, also those that serve its other clients.
        losing = {self.directory.login_of(client) for client, _ in self._links.keys() - _rights(after)}
        for client, vhost in [way for way in self._links if self.directory.login_of(way[0]) in losing]:
            self._hang_up(client, vhost)
        self._old_files.append((self.directory, before))
        self._command(*command)
        self._follow(after)

    def _apply(self, after: Directory, client: str = "", **keys: Any) -> None:
        """Set keys in clients.toml, those of a client or at its top, and apply it."""
        file = tomllib.loads(self._file.read_text())
        next((table for table in file["client"] if table["id"] == client), file).update(keys)
        self._change(after, "topology", "apply", text=tomlkit.dumps(file))

    def _follow(self, directory: Directory) -> None:
        """Tell the ledger of a directory, wait until every worker has it, and connect its clients."""
        self.ledger.changed(directory)
        if self.hub.process is not None:
            version = str(tomllib.loads(self._file.read_text())["version"])
            self._wait("workers follow the directory", lambda: len(self._workers_with(version)) == WORKERS)
        self._connect()

    def _workers_with(self, version: str) -> set[int]:
        self._read_log()
        return self._workers_by_version.get(version, set())

    def _read_log(self) -> None:
        """Note which directory each worker has, and tell the ledger what the hub has only recorded."""
        with self.hub.log.open("rb") as log:
            log.seek(self._log_offset)
            text = log.read()
        self._log_offset += text.rfind(b"\n") + 1
        for line in text.split(b"\n")[:-1]:
            if b'"directory_used"' in line:
                notice = log_lines.plain(line)
                self._workers_by_version.setdefault(notice["text"].split()[1], set()).add(notice["worker"])
                continue
            event = log_lines.plain(line)
            if (sent := self.ledger.sent.get(event.get("distribution_id", "").partition(":hub-")[0])) is None:
                continue
            if event["event"] in ("refused", "expired"):
                self.ledger.logged_refusal(sent, event.get("status_code") or UNDELIVERED)
            elif event.get("reason") == "reads_no_reports":
                self.outcomes["report recorded"] += 1
                self.ledger.logged_report(sent)

    def _first_file(self) -> dict[str, Any]:
        clients = [
            {
                "id": client,
                "vhosts": [*map(self._name, member.vhosts)],
                "receives": [*map(self._name, member.receives)],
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
        deadlines = [{"use_case": "*", "seconds": 0}, *({"use_case": each, "seconds": 1} for each in WITH_DEADLINE)]
        vhosts = [*map(self._vhost_table, FIRST.vhosts)]
        return {"shards": SHARDS, "vhost": vhosts, "deadline": deadlines, "client": clients}

    def _vhost_table(self, vhost: str) -> dict[str, str]:
        return {"name": self._name(vhost), **VHOSTS[vhost]._asdict()}

    def _name(self, vhost: str) -> str:
        """Return a vhost's name on the broker."""
        return f"{self.hub.vhost}-{vhost}"

    # ---- the clients' software -------------------------------------------------------------------

    def _connect(self) -> None:
        """Connect each client to all its vhosts. Unless it has paused, it reads all its inboxes there."""
        for client, vhost in _rights(self.directory):
            if (client, vhost) not in self._links:
                self._links[client, vhost] = Link(self._log_in(self.directory.login_of(client), vhost))
            link = self._links[client, vhost]
            if client in self.paused:
                self._unsubscribe(link)
            elif not link.inboxes:
                for inbox in (Inbox(client, vhost, kind) for kind in KINDS):
                    link.inboxes[link.amqp.consume(self._queue(inbox), prefetch=100)] = inbox
        filled = {inbox for link in self._links.values() for inbox in link.inboxes.values()} & self.ledger.full
        self._wait("an inbox can be read", lambda: all(self._ballast[inbox] <= 0 for inbox in filled))
        self.ledger.full -= filled

    def _log_in(self, login: str, vhost: str) -> Amqp:
        cluster = self.hub.cluster
        return Amqp(cluster.address, cluster.amqp_port, self._name(vhost), login, cluster.clients_password)

    def _expect_shut_out(self, client: str, member: Member) -> None:
        """Try a login that has lost this client. It may come in for another one, but not read or publish for this."""
        login, invariant = member.login or client, "a login that has lost a client cannot act for it"
        served = {vhost for other, vhost in _rights(self.directory) if self.directory.login_of(other) == login}
        for vhost in member.vhosts:
            with contextlib.suppress(Closed, Lost), self._log_in(login, vhost) as amqp:
                if vhost not in served:
                    raise Violation(invariant, f"{login} has logged in to {vhost}")
                with contextlib.suppress(Closed):
                    amqp.consume(_queue_name(client, member, "message"))
                    raise Violation(invariant, f"{login} reads the inbox of {client} in {vhost}")
                amqp.publish("hubsante", _key(client, member, "message"), b"", Properties())
                amqp.confirm()
                raise Violation(invariant, f"{login} has published for {client} in {vhost}")

    def _unsubscribe(self, link: Link) -> None:
        for consumer in link.inboxes:
            link.amqp.cancel(consumer)
        self._read(link)
        link.inboxes.clear()

    def _hang_up(self, client: str, vhost: str) -> None:
        link = self._links.pop((client, vhost))
        with link.amqp:
            self._unsubscribe(link)
            link.amqp.depth(self._queue(Inbox(client, vhost, "info")))  # the broker answers after the settlements

    def _disconnect(self) -> None:
        for amqp in (*(link.amqp for link in self._links.values()), *self._admins.values()):
            amqp.close()
        self._links.clear()
        self._admins.clear()

    def _queue(self, inbox: Inbox) -> str:
        return _queue_name(inbox.client, self.directory.members[inbox.client], inbox.kind)

    def _publish(self, message: Message, identifier: str) -> None:
        key = _key(message.client, self.directory.members[message.client], INBOX_OF_KIND[message.kind])
        content_type = (
            "text/plain" if message.flaw == "content_type" else f"application/{'xml' if message.xml else 'json'}"
        )
        properties = Properties(content_type=content_type, delivery_mode=1 if message.flaw == "transient" else 2)
        amqp = self._links[message.client, message.vhost].amqp
        amqp.publish("hubsante", key, self._payloads[identifier], properties)
        if not amqp.confirm():
            raise Violation("messages pass", f"the broker did not take {identifier}")
        if self._is_calm:
            self._remembered.add(identifier)

    def _read_all(self) -> None:
        for link in self._links.values():
            self._read(link)
        self._read_log()

    def _read(self, link: Link) -> None:
        while (arrived := link.amqp.next(0.0)) is not None:
            if self._receive(arrived, link.inboxes[arrived.consumer]):
                link.amqp.ack(arrived)
            else:
                link.amqp.reject(arrived)

    def _receive(self, arrived: Arrived, inbox: Inbox) -> bool:
        """Tell the ledger what has arrived, and return whether the client accepts it."""
        if arrived.body == BALLAST:
            self._ballast[inbox] -= 1
            return True
        # A client that comes back may find what was written in the format that it had before.
        was_removed = any(inbox.client not in old.members for old, _ in self._old_files) or arrived.redelivered
        xml = None if was_removed else self.directory.members[inbox.client].xml
        read = bodies.read(arrived.body, inbox)
        is_report = read.sender == HUB_ID
        identifier, _, part = (read.body["referencedDistributionID"] if is_report else read.id).partition(":hub-")
        sent = self.ledger.sent.get(identifier)
        if sent is None:
            if f"_{self._story}-" in identifier or "_S" not in identifier:
                raise Violation("the hub invents nothing", f"{' '.join(inbox)} got {read.text}")
            return True  # a late copy from an earlier story
        if xml is not None and xml is not read.is_xml:
            raise Violation("a client can read what it gets", f"{' '.join(inbox)} got the other format", sent)
        if is_report and "may still arrive" in read.body["errorCause"]:
            self.outcomes[f"notice in {VHOSTS[inbox.vhost].pack} {'XML' if read.is_xml else 'JSON'}"] += 1
            is_final = arrived.headers.get("x-hub-not-final") is not True
            self.ledger.noticed(sent, inbox, read.id, read.body["errorCause"], is_final=is_final)
            return True
        if is_report:
            code = read.body["errorCode"]["statusCode"]
            self.outcomes[f"{code} parked" if "is parked" in read.body["errorCause"] else str(code)] += 1
            self.ledger.reported(sent, inbox, code, read.body["errorCause"])
            return True
        self.outcomes["marked" if is_marked(arrived) else "delivered"] += 1
        text, may_be_copy = f"{read.text} {arrived.headers}", is_marked(arrived) or arrived.redelivered
        self.ledger.read(sent, inbox, int(part or 1) - 1, read.use_case, text, is_marked=may_be_copy)
        return not sent.message.rejected

    # ---- the broker and the router ---------------------------------------------------------------

    def _admin(self, vhost: str) -> Amqp:
        if vhost not in self._admins:
            cluster = self.hub.cluster
            login = self._name(vhost), cluster.admin_user, cluster.admin_password
            self._admins[vhost] = Amqp(cluster.address, cluster.amqp_port, *login)
        return self._admins[vhost]

    @property
    def _is_anything_held_up(self) -> bool:
        return any(sent.is_held_up for sent in self.ledger.sent.values())

    def _hasten_retries(self) -> bool:
        """Reject what waits in the retry queues, and return whether there was anything.

        The broker dead-letters a rejected message as it does an expired one, so no story waits a minute for a retry.
        """
        found = False
        for admin, queue in itertools.product(map(self._admin, self.directory.vhosts), RETRY_QUEUES):
            for _ in range(admin.depth(queue)):
                if (waiting := admin.get(queue)) is not None:
                    admin.reject(waiting)
                    found = True
        return found

    def _take_refused_reports(self, vhost: str) -> int:
        """Take the refused error reports out of parking, and return how many other messages stay there."""
        admin = self._admin(vhost)
        parked = [each for _ in range(admin.depth("hub.parked")) if (each := admin.get("hub.parked")) is not None]
        others = [each for each in parked if each.headers.get("x-hub-reason") != "report_refused"]
        for each in parked:
            if each in others:
                admin.reject(each, requeue=True)
                continue
            admin.ack(each)
            if (sent := self.ledger.sent.get(_IDENTIFIER.findall(each.body)[0].decode())) is not None:
                self.outcomes["refused report parked"] += 1
                self.ledger.parked_as_refused(sent)
        return len(others)

    def _wipe_broker(self) -> None:
        """Delete the hub's vhosts and clients. The watch goes with them, and so does its file."""
        self._watch.kill()
        file = self.hub.bench.config.watch.file
        for part in file.parent.glob(f"{file.name}*"):
            part.unlink()
        self._disconnect()
        api = self.hub.management
        ours = {self.hub.bench.config.hub.vhost, *map(self._name, VHOSTS)}
        for kind, names in (("vhosts", ours), ("users", {*PARTIES, *map(FIRST.login_of, FIRST.members)})):
            for name in names & {each["name"] for each in api.get(kind)}:
                api.delete(kind, name)

    def _lose_calm(self) -> None:
        self._is_calm = False
        self._remembered.clear()

    def _wait_until_calm(self) -> None:
        """Wait until the workers have shared out the dispatch queues: a worker that gets one knows no earlier ids."""

        def is_shared_out(vhost: str) -> bool:
            listed = Monitor(self.hub.management).consumers(self._name(vhost))
            living = (each for each in listed if each.channel_details.user)  # not those of a vhost that was deleted
            seen = group_by_queue(living, self.hub.bench.config.broker.user)
            workers = {worker for each in seen.values() for worker in each.workers}
            wanted = readers([shard_queue(shard) for shard in range(SHARDS)], workers, self._name(vhost))
            return len(workers) == WORKERS and all(
                seen.get(queue, NOBODY).active == each.owner for queue, each in wanted.items()
            )

        if not self._is_calm and self.hub.process is not None:
            self._wait_until_up()
            self._wait("workers share the queues", lambda: all(map(is_shared_out, self.directory.vhosts)))
            self._is_calm = True

    def _wait_until_up(self) -> None:
        """Wait until health says UP of the router. From then on messages must pass."""
        if self.hub.process is not None:
            self._wait("the router comes UP", lambda: self._health() == "UP")

    def _health(self) -> str:
        """Return UP, or what health says against the router. The broker may be DEGRADED by another test."""
        status, text = self.hub.get("/health")
        if not status:
            return text
        parts = [part for part in json.loads(text)["parts"] if part["kind"] in ("hub", "replica", "directory")]
        return "; ".join(f"{part['health']}: {part['why']}" for part in parts if part["health"] != "UP") or "UP"

    def _wait(
        self,
        invariant: str,
        holds: Callable[[], bool],
        missing: Callable[[], list[Sent]] = list,
        patience_seconds: float = PATIENCE_SECONDS,
    ) -> None:
        """Let the clients read until a condition holds. Raises Violation when the patience is over."""
        began = time.monotonic()
        while not holds():
            waited_seconds = time.monotonic() - began
            if waited_seconds > patience_seconds:
                self._is_broken = True
                why = f"not within {patience_seconds:.0f} s; health says {self._health()}"
                raise Violation(invariant, why, *missing())
            time.sleep(min(_POLL_SECONDS + waited_seconds / 10, _POLL_MAX_SECONDS))
            self._read_all()


def _queue_name(client: str, member: Member, kind: str) -> str:
    return f"{client}.{kind}" if member.flat else f"{client}.in.{kind}"


def _key(client: str, member: Member, kind: str) -> str:
    name = member.key or client
    return name if member.flat else f"{name}.out.{kind}"


def _rights(directory: Directory) -> Iterator[tuple[str, str]]:
    """Yield who may connect where."""
    for client, member in directory.members.items():
        yield from ((client, vhost) for vhost in member.vhosts if not member.blocked)


def _content(directory: Directory) -> object:
    """Return what is equal for equal directories. Of their lists, only the order within a perimeter counts."""

    def in_order(member: Member) -> Member:
        receives = sorted(member.receives, key=lambda vhost: VHOSTS[vhost].perimeter)
        return replace(member, vhosts=tuple(sorted(member.vhosts)), receives=tuple(receives))

    return replace(directory, members={client: in_order(member) for client, member in directory.members.items()})
