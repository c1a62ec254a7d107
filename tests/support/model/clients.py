"""The software of the model test's clients: it publishes, reads, and tells the judges of both.
Nothing here waits."""

import contextlib
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

from router.broker.management import Unauthorized
from tests.support.amqp import Amqp, Arrived, Closed, Lost, Properties
from tests.support.model import bodies
from tests.support.model.ledger import Ledger, Sent, Violation
from tests.support.model.oracle import (
    HOSTILE,
    INBOX_MAX_BYTES,
    INBOX_OF_KIND,
    VHOSTS,
    Directory,
    Inbox,
    Member,
    Message,
)
from tests.support.model.site import Site
from tests.support.model.words import Words
from tests.support.party import KINDS, is_marked

BALLAST = bytes(INBOX_MAX_BYTES // 5)
GIVEN_SECONDS = 1.0
"""If an inbox delivers nothing for so long, it is taken for empty, and its link breaks no more."""
HUB_ID = "fr.health.hub"
PRIORITIES = (None, 0, 9)
"""The clients use these in turn, because no priority may change an order."""


class Link:
    """A client's connection to one vhost."""

    def __init__(self, amqp: Amqp) -> None:
        self.amqp = amqp
        self.inboxes: dict[str, Inbox] = {}
        """What it reads, by consumer tag."""


class Clients:
    """The clients of the ledger's directory. `outcomes` counts what they read."""

    def __init__(self, site: Site, ledger: Ledger, words: Words, outcomes: Counter[str]) -> None:
        self._site, self._outcomes = site, outcomes
        self._links: dict[tuple[str, str], Link] = {}
        self.begin("", ledger, words)

    def begin(self, story: str, ledger: Ledger, words: Words) -> None:
        """Forget the story before. The connections stay."""
        self._story, self._ledger, self._words = story, ledger, words
        self._payloads: dict[str, bytes] = {}
        self._given_back: set[bytes] = set()
        """The bodies that a clean stop has given back, and that were not read since."""
        self.paused: set[str] = set()
        """The clients that have stopped reading."""
        self.absent: set[str] = set()
        """The clients that have hung up."""
        self._to_acknowledge: dict[Sent, Inbox] = {}
        self.ignored = {
            Inbox(HOSTILE, vhost, "info") for vhost in ledger.directory.members[HOSTILE].vhosts
        }
        """The inboxes that their client never reads."""
        self.ballast: Counter[Inbox] = Counter()
        self.removed: set[str] = set()
        """The clients that some directory of this story lacked."""

    @property
    def _directory(self) -> Directory:
        return self._ledger.directory

    @property
    def reading(self) -> set[Inbox]:
        """The inboxes that are being read."""
        return {inbox for link in self._links.values() for inbox in link.inboxes.values()}

    def queue(self, inbox: Inbox) -> str:
        return _queue_name(inbox.client, self._directory.members[inbox.client], inbox.kind)

    # ---- connections -----------------------------------------------------------------------------

    def connect(self) -> None:
        """Connect each client that is not absent to all its vhosts. Unless it has paused, it reads
        its inboxes."""
        self._hang_up([way for way in self._links if way[0] in self.absent])
        for client, vhost in (way for way in _rights(self._directory) if way[0] not in self.absent):
            if (client, vhost) not in self._links:
                self._links[client, vhost] = Link(
                    self._site.log_in(self._directory.login_of(client), vhost)
                )
            link = self._links[client, vhost]
            wanted = {
                Inbox(client, vhost, kind) for kind in KINDS if client not in self.paused
            } - self.ignored
            if wanted != {*link.inboxes.values()}:
                self._unsubscribe(link)
                for inbox in sorted(wanted):
                    link.inboxes[link.amqp.consume(self.queue(inbox), prefetch=100)] = inbox
        self.note_presence()

    def hang_up_before(self, after: Directory) -> None:
        """Close the connections of each login that will lose a right: the hub closes those of its
        other clients too."""
        losing = {
            self._directory.login_of(client) for client, _ in self._links.keys() - _rights(after)
        }
        self._hang_up([way for way in self._links if self._directory.login_of(way[0]) in losing])

    def _hang_up(self, ways: list[tuple[str, str]]) -> None:
        for client, vhost in ways:
            link = self._links.pop((client, vhost))
            with link.amqp:
                self._unsubscribe(link)
                # The broker answers after the settlements.
                link.amqp.depth(self.queue(Inbox(client, vhost, "info")))
        self.note_presence()

    def break_link(self, inbox: Inbox, times: int) -> None:
        """Subscribe to an inbox, and lose the connection before any acknowledgement."""
        for _ in range(times):
            with self._site.log_in(self._directory.login_of(inbox.client), inbox.vhost) as amqp:
                amqp.consume(self.queue(inbox), prefetch=100)
                if amqp.next(GIVEN_SECONDS) is None:
                    return

    def stop_cleanly(self, inbox: Inbox) -> None:
        """Subscribe to an inbox, cancel, and nack what has come. It must still come first."""
        with self._site.log_in(self._directory.login_of(inbox.client), inbox.vhost) as amqp:
            consumer = amqp.consume(self.queue(inbox), prefetch=2)
            arrived = amqp.next(GIVEN_SECONDS)
            amqp.cancel(consumer)
            while arrived is not None:
                self._given_back.add(arrived.body)
                amqp.nack(arrived)
                arrived = amqp.next(0.0)
            amqp.depth(self.queue(inbox))

    def expect_losing_reads_refused(self, inbox: Inbox) -> None:
        """The client tries a purge and automatic acknowledgement, the operator the page's purge."""
        queue, invariant = self.queue(inbox), "nobody empties an inbox unreported"
        with self._site.log_in(self._directory.login_of(inbox.client), inbox.vhost) as amqp:
            with contextlib.suppress(Closed):
                amqp.call("queue_purge", queue=queue)
                raise Violation(invariant, f"{inbox} was purged")
            with contextlib.suppress(Closed):
                amqp.consume(queue, auto_ack=True)
                raise Violation(invariant, f"{inbox} is read with automatic acknowledgement")
        with contextlib.suppress(Unauthorized):
            self._site.press_purge(inbox.vhost, queue)
            raise Violation(invariant, f"the administrator has purged {inbox}")

    def disconnect(self) -> None:
        for link in self._links.values():
            link.amqp.close()
        self._links.clear()
        self.note_presence()

    def note_presence(self) -> None:
        directory = self._directory
        logins = {
            (directory.login_of(client), vhost)
            for client, vhost in self._links
            if client in directory.members
        }
        logged_in = {
            way for way in _rights(directory) if (directory.login_of(way[0]), way[1]) in logins
        }
        blocked = {client for client, member in directory.members.items() if member.blocked}
        self._words.present({*self._links}, logged_in, self.reading, blocked)

    def expect_shut_out(self, client: str, member: Member) -> None:
        """Try a login that has lost this client. It may come in for another one, but not read or
        publish for this."""
        login, invariant = (
            member.login or client,
            "a login that has lost a client cannot act for it",
        )
        served = {
            vhost
            for other, vhost in _rights(self._directory)
            if self._directory.login_of(other) == login
        }
        for vhost in member.vhosts:
            with contextlib.suppress(Closed, Lost), self._site.log_in(login, vhost) as amqp:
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

    # ---- publishing ------------------------------------------------------------------------------

    def can_send(self, message: Message) -> bool:
        return (message.client, message.vhost) in self._links

    def send(self, *messages: Message) -> list[Sent]:
        """Publish the messages of those who are connected, each client's in one burst, and wait for
        the confirms."""
        first, began_at = len(self._ledger.sent), time.time()
        written = []
        for number, message in enumerate(filter(self.can_send, messages), first):
            identifier = f"{message.sender}_{self._story}-{number}"
            self._payloads[identifier], facts = bodies.write(
                message, identifier, self._story, number
            )
            written.append((self._publish(message, identifier), message, identifier, facts))
        for amqp, message, identifier, facts in written:
            _expect_confirm(amqp, identifier)
            self._ledger.confirmed(message, identifier, facts, len(self._payloads[identifier]))
            self._words.published(self._ledger.sent[identifier], began_at)
        return list(self._ledger.sent.values())[first:]

    def acknowledge(self) -> None:
        """Publish the acknowledgements of what was read. Call it only while the workers have the
        ledger's directory."""
        envelopes: dict[Message, list[str]] = {}
        for sent, inbox in [
            self._to_acknowledge.popitem() for _ in range(len(self._to_acknowledge))
        ]:
            party, to = sent.message.acknowledged_by, sent.message.sender
            client = inbox.client if party == sent.message.to else party
            vhosts = [vhost for each, vhost in self._links if each == client]
            if vhosts:
                vhost, speaks_as = (
                    inbox.vhost if inbox.vhost in vhosts else vhosts[0],
                    party * (party != client),
                )
                if party == sent.message.to:
                    self._words.acknowledged(sent)
                answer = Message(client, vhost, to, "RC-REF", "Ack", speaks_as=speaks_as)
                envelopes.setdefault(answer, []).append(sent.id)
        for answer, ids in envelopes.items():
            self._send_acknowledgements(answer, ids)

    def _send_acknowledgements(self, answer: Message, ids: list[str]) -> None:
        """Answer several messages in one envelope, unless a conversion would make several of it."""
        inbox = self._directory.verdict(answer, is_announced=None).inbox
        if len(ids) > 1 and inbox is not None and inbox.vhost == answer.vhost:
            self._outcomes["several acknowledged at once"] += 1
            self.send(replace(answer, about=ids[0], also_about=tuple(ids[1:])))
        else:
            self.send(*(replace(answer, about=each) for each in ids))

    def send_again(self, sent: Sent, *, must_be_marked: bool) -> None:
        _expect_confirm(self._publish(sent.message, sent.id), sent.id)
        self._ledger.confirmed_again(sent, must_be_marked=must_be_marked)

    def _publish(self, message: Message, identifier: str) -> Amqp:
        key = _key(
            message.client, self._directory.members[message.client], INBOX_OF_KIND[message.kind]
        )
        content_type = "application/xml" if message.xml else "application/json"
        if message.flaw == "content_type":
            content_type = "text/plain"
        properties = Properties(
            content_type=content_type,
            delivery_mode=1 if message.flaw == "transient" else 2,
            priority=PRIORITIES[len(self._payloads) % len(PRIORITIES)],
        )
        amqp = self._links[message.client, message.vhost].amqp
        amqp.publish("hubsante", key, self._payloads[identifier], properties)
        return amqp

    # ---- reading ---------------------------------------------------------------------------------

    def read(self) -> None:
        """Take all that has arrived. Raises Violation."""
        self._words.waiting(self._ledger.open())
        for link in self._links.values():
            self._read(link)

    def _read(self, link: Link) -> None:
        while (arrived := link.amqp.next(0.0)) is not None:
            if self._receive(arrived, link.inboxes[arrived.consumer]):
                link.amqp.ack(arrived)
            else:
                link.amqp.reject(arrived)

    def _receive(self, arrived: Arrived, inbox: Inbox) -> bool:
        """Tell the ledger what has arrived, and return whether the client accepts it."""
        if arrived.body == BALLAST:
            self.ballast[inbox] -= 1
            return True
        # A client that comes back may find what was written in the format that it had before.
        was_removed = inbox.client in self.removed or arrived.redelivered
        xml = None if was_removed else self._directory.members[inbox.client].xml
        read = bodies.read(arrived.body, inbox)
        is_report = read.sender == HUB_ID
        identifier, _, part = (
            read.body["referencedDistributionID"] if is_report else read.id
        ).partition(":hub-")
        sent = self._ledger.sent.get(identifier)
        if sent is None:
            if f"_{self._story}-" in identifier or "_S" not in identifier:
                raise Violation("the hub invents nothing", f"{' '.join(inbox)} got {read.text}")
            return True  # a late copy from an earlier story
        if xml is not None and xml is not read.is_xml:
            raise Violation(
                "a client can read what it gets", f"{' '.join(inbox)} got the other format", sent
            )
        if is_report:
            self._receive_report(
                sent, inbox, read, is_final=arrived.headers.get("x-hub-not-final") is not True
            )
            return True
        self._outcomes["marked" if is_marked(arrived) else "delivered"] += 1
        text = f"{read.text} {arrived.headers}"
        is_excused = arrived.redelivered and arrived.body not in self._given_back
        may_be_copy = is_marked(arrived) or is_excused
        self._given_back.discard(arrived.body)
        self._ledger.read(
            sent, inbox, int(part or 1) - 1, read.use_case, text, is_marked=may_be_copy
        )
        for about in filter(None, (sent.message.about, *sent.message.also_about)):
            self._words.answered(about, inbox.client)
        if sent.message.acknowledged_by and not sent.message.rejected:
            self._to_acknowledge[sent] = inbox
        return not sent.message.rejected

    def _receive_report(
        self, sent: Sent, inbox: Inbox, read: bodies.Read, *, is_final: bool
    ) -> None:
        code, cause = read.body["errorCode"]["statusCode"], read.body["errorCause"]
        if any(
            words in cause
            for words in ("may still arrive", "no longer in the inbox", "refused its acknowledge")
        ):
            self._outcomes[
                f"notice in {VHOSTS[inbox.vhost].pack} {'XML' if read.is_xml else 'JSON'}"
            ] += 1
            self._ledger.noticed(sent, inbox, read.id, cause, is_final=is_final)
            self._words.check_notice(sent, cause)
        elif "has lost data" in cause:
            self._outcomes["loss reported"] += 1
            self._ledger.reported_lost(sent, inbox, cause, is_final=is_final)
            self._words.check_loss(sent, cause)
        else:
            self._outcomes[outcome_of(code, cause)] += 1
            self._ledger.reported(sent, inbox, code, cause)


def outcome_of(code: int, cause: str) -> str:
    """Return the name under which a report is counted."""
    return next(
        (f"{code} {word}" for word in ("poison", "parked", "quota") if word in cause), str(code)
    )


def _expect_confirm(amqp: Amqp, identifier: str) -> None:
    if not amqp.confirm():
        raise Violation(
            "messages pass", f"the broker did not take {identifier}, or one of its burst"
        )


def _queue_name(client: str, member: Member, kind: str) -> str:
    return f"{client}.{kind}" if member.flat else f"{client}.in.{kind}"


def _key(client: str, member: Member, kind: str) -> str:
    name = member.key or client
    return name if member.flat else f"{name}.out.{kind}"


def _rights(directory: Directory) -> Iterator[tuple[str, str]]:
    """Yield who may connect where."""
    for client, member in directory.members.items():
        yield from ((client, vhost) for vhost in member.vhosts if not member.blocked)
