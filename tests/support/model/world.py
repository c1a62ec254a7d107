"""The steps of the model test, played on a real hub by its clients and its operator.

Invariant: every step can be played in every state. One that makes no sense there does nothing, so
that any step may be left out of a story. A step waits for conditions, never for a time.
"""

import os
import signal
from collections.abc import Callable
from dataclasses import replace
from functools import partial

import psutil

from bench.resource_usage import tree
from tests.support.amqp import Properties
from tests.support.model.clients import BALLAST
from tests.support.model.ledger import Sent, Violation
from tests.support.model.oracle import (
    FIRST,
    GROUP,
    NEXSIS,
    PLATFORM,
    POLICIES,
    VHOSTS,
    Directory,
    Inbox,
    Member,
    Message,
)
from tests.support.model.site import RETRY_QUEUES
from tests.support.model.stage import REFUSED, Stage
from tests.support.party import KINDS

SERVED = "the neighbours of a hostile client are served"
NOTHING_WAITS = "nothing waits for a client that reads no reports"
ACKNOWLEDGED = "a trace shows each acknowledgement"
LOSS_TOLD = "the sender of a lost message is told"
SET_ASIDE = "poison is set aside"
TRACED_BY_ID = 8
DEATHS_MAX = 4
"""A message is poison after two deaths. A lost crash marker costs one more, and the log may tell
late of a worker that the step before has killed."""


class World(Stage):
    """The steps of a story, which are played between `begin` and `end`."""

    def end(self) -> None:
        """Let everybody read everything, replay what is parked, and account for each message."""
        self.start_router()
        for client in self.directory.members:
            self.unblock(client)
            self.resume_reading(client)
        self.expect_due()
        self.clients.ignored.clear()  # only now, so that nobody was served thanks to it
        self._connect()

        def is_accounted_for() -> bool:
            if self.ledger.open() or self._is_anything_held_up:
                retried = self.site.hasten_retries(self.directory.vhosts)
                if self._sort_out_parking():
                    self.replay()
                return not (retried or self.ledger.open())
            return True

        self._wait(
            "each message is delivered, reported or recorded", is_accounted_for, self.ledger.open
        )
        self.expect_notices()
        self._expect_none(LOSS_TOLD, self.ledger.untold_of_loss)
        self.ask_hub()

    def expect_notices(self) -> None:
        """Wait for each notice that is owed. Their senders must be reading."""
        self._expect_none("the sender of an overdue message is told", self.ledger.unnoticed)

    @property
    def _is_anything_held_up(self) -> bool:
        return any(sent.is_held_up for sent in self.ledger.sent.values())

    # ---- steps of clients ------------------------------------------------------------------------

    def send(self, *messages: Message) -> list[Sent]:
        sent = self.clients.send(*messages)
        if self._is_calm:
            self._remembered.update(each.id for each in sent)
        return sent

    def send_again(self, back: int) -> None:
        """Publish the same bytes as `back` messages ago, not counting the hostile client's and the
        answers."""
        sent = next(
            iter([each for each in self.ledger.sent.values() if _is_own(each.message)][-back:]),
            None,
        )
        if sent is not None and self.clients.can_send(sent.message) and self.hub.process:
            self._wait_until_calm()
            self.clients.send_again(sent, must_be_marked=sent.id in self._remembered)
            self._remembered.add(sent.id)

    def stop_reading(self, client: str) -> None:
        self.ledger.stopped_reading(client)
        self.clients.paused.add(client)
        self._connect()

    def hang_up(self, client: str) -> None:
        self.clients.absent.add(client)
        self.stop_reading(client)

    def resume_reading(self, client: str) -> None:
        self.clients.absent.discard(client)
        self.clients.paused.discard(client)
        self._connect()
        self.ledger.resumed_reading(client)

    def fill_inbox(self, inbox: Inbox) -> None:
        """Stop the client's reading, and publish to its inbox until the broker refuses more."""
        member = self.directory.members.get(inbox.client)
        if member is None or inbox.vhost not in member.vhosts:
            return
        if inbox not in self.clients.ignored:
            self.stop_reading(inbox.client)
        self.ledger.filled(inbox)
        admin = self.site.admin(inbox.vhost)

        def is_full() -> bool:
            admin.publish("", self.clients.queue(inbox), BALLAST, Properties(delivery_mode=2))
            is_stored = admin.confirm()
            self.clients.ballast[inbox] += is_stored
            return not is_stored

        self._wait("an inbox has a limit", is_full)

    def let_minutes_pass(self) -> None:
        """End the delays of the retry queues, until what finds no room is parked."""
        for _ in range(2 * len(RETRY_QUEUES) if self._is_anything_held_up else 0):
            self.site.hasten_retries(self.directory.vhosts)
            self._read_all()

    def send_in_turn(self, message: Message, times: int) -> None:
        """Send a message so many times, each time after the last one was read."""
        for _ in range(times):
            self.send(message)
            self.expect_due()

    def send_behind_positions(self, position: Message, times: int, case: Message) -> None:
        """Send many positions and then a case, while their recipient does not read."""
        reader = self.directory.reader_of(case.to)
        if self.hub.process is None or reader is None:
            return
        self.stop_reading(reader)
        positions = self.send(*[position] * times)
        self._expect_settled(SERVED, {*positions})
        cases = self.send(case)
        self._expect_settled(SERVED, {*cases})
        for sent in cases:
            if self.site.has_priorities and not sent.is_held_up:
                sent.ahead_of = positions
        self.resume_reading(reader)
        self.expect_due()

    def break_repeatedly(self, client: str, times: int) -> None:
        """Let a client's link break so many times with its waiting messages, and then stop it."""
        member = self.directory.members.get(client)
        if member is None or member.blocked or client in self.clients.absent:
            return
        self.stop_reading(client)
        for vhost in member.vhosts:
            inbox = Inbox(client, vhost, "message")
            self.clients.break_link(inbox, times)
            self.clients.stop_cleanly(inbox)

    def expect_settled(self) -> None:
        """Wait until the hub is done with each message that nothing holds up.

        Only the log tells that. A killed worker loses its last lines, so messages from before a
        kill are left out.
        """
        logged = {sent for sent in self.ledger.sent.values() if not sent.may_lack_notice}
        if self.hub.process is not None:
            self._expect_none(SERVED, partial(self._unsettled, logged))

    # ---- steps of the hostile client -------------------------------------------------------------

    def flood(
        self, victim: str, burst: tuple[Message, ...], times: int, neighbours: tuple[Message, ...]
    ) -> None:
        """Send a burst so many times while its recipient is away. The neighbours write in the
        middle, and behind it.

        Their messages must be in their inboxes and their notices must come, while nobody reads what
        the flood left.
        """
        if self.hub.process is None:
            return
        self._wait_until_calm()  # a worker that takes a queue over gives a new quota
        self.stop_reading(victim)
        sent = self.send(*burst * (times // 2), *neighbours)
        sent += self.send(*burst * (times - times // 2))
        hostile = {each for each in sent if each.message.is_hostile}
        # The hub takes the clients in turn. So the neighbours would overtake the flood, and meet an
        # inbox that is still nearly empty.
        self._wait(
            NOTHING_WAITS,
            lambda: any(each.found_no_room for each in hostile) or not self._unsettled(hostile),
            partial(self._unsettled, hostile),
        )
        sent += self.send(*neighbours)
        others, reading = {*sent} - hostile, self.clients.reading
        self._expect_settled(SERVED, others)
        self.expect_due(SERVED)
        listening = {each for each in others if each.report_inboxes <= reading}
        self._expect_none(
            SERVED, lambda: [each for each in self.ledger.unnoticed() if each in listening]
        )
        self._expect_settled(NOTHING_WAITS, hostile)
        self.resume_reading(victim)
        self.expect_due()

    def _expect_settled(self, invariant: str, messages: set[Sent]) -> None:
        """Wait until the hub is done with these messages. It may put none off for lack of room,
        unless the story has filled an inbox."""

        def list_unsettled() -> list[Sent]:
            for each in messages:
                if each.found_no_room and not each.is_held_up:
                    raise Violation(invariant, "the hub has put it off for lack of room", each)
            return self._unsettled(messages)

        self._expect_none(invariant, list_unsettled)

    def _unsettled(self, messages: set[Sent]) -> list[Sent]:
        return [each for each in self.ledger.unsettled() if each in messages]

    def purge(self, client: str, vhost: str, waiting: tuple[Message, ...]) -> None:
        """Try to empty a client's inboxes while these messages wait there. All must come."""
        self.stop_reading(client)
        self._expect_settled(SERVED, {*self.send(*waiting)})
        for kind in KINDS:
            self.clients.expect_losing_reads_refused(Inbox(client, vhost, kind))
        self.resume_reading(client)
        self.expect_due()

    def poison(self, poison: Message, neighbours: tuple[Message, ...]) -> None:
        """Send a message that kills each worker that decodes it. The neighbours write just before
        and after."""
        if self.hub.process is None:
            return
        self._wait_until_calm()
        self._lose_calm()
        deaths_before = self.outcomes["worker died"]
        (sent,) = (
            each for each in self.send(*neighbours, poison, *neighbours) if each.message.poison
        )

        def list_unsettled() -> list[Sent]:
            if (deaths := self.outcomes["worker died"] - deaths_before) > DEATHS_MAX:
                raise Violation(SET_ASIDE, f"{deaths} workers have died", sent)
            return self._unsettled({sent})

        self._expect_none(SET_ASIDE, list_unsettled)
        self.expect_due(SERVED)
        self.ledger.worker_killed()

    # ---- steps of the operator -------------------------------------------------------------------

    def add_client(self, client: str, vhost: str) -> None:
        """Add a client, or give it the right to one more vhost."""
        member = self.directory.members.get(client)
        if member is None and client == NEXSIS:  # the command would make a health client of it
            return
        if vhost in self.directory.vhosts and (member is None or vhost not in member.vhosts):
            self._change(
                self.directory.added(client, vhost),
                "clients",
                "add",
                client,
                "--vhost",
                self.site.name(vhost),
            )
        if member is None and client in FIRST.members and FIRST.members[client].login:
            self.clients.expect_shut_out(client, FIRST.members[client])

    def move_client(self, client: str, to: str, force: bool) -> None:
        member = self.directory.members.get(client)
        if (
            member is None
            or to not in member.vhosts
            or member.receives_in(VHOSTS[to].perimeter) == (to,)
        ):
            return
        command = (
            "clients",
            "move",
            client,
            "--to",
            self.site.name(to),
            *(["--force"] if force else []),
        )
        if force or not (member.blocked or client in self.clients.paused):
            self._change(self.directory.moved(client, to), *command)
        else:
            self._command(*command, expected=REFUSED)

    def receive_on(self, client: str, vhosts: tuple[str, ...]) -> None:
        """Let a client receive on these vhosts of one perimeter, in this order."""
        member = self.directory.members.get(client)
        if (
            member is None
            or {*vhosts} - {*member.vhosts}
            or member.receives_in(VHOSTS[vhosts[0]].perimeter) == vhosts
        ):
            return
        after = self.directory.moved(client, *vhosts)
        self._apply(after, client, receives=[*map(self.site.name, after.members[client].receives)])

    def leave_vhost(self, client: str, vhost: str) -> None:
        """Take away the right to a vhost where the client receives no longer, once it has read all
        there."""
        member = self.directory.members.get(client)
        if (
            member is None
            or vhost not in member.vhosts
            or vhost in member.receives
            or self.hub.process is None
        ):
            return
        self.unblock(client)
        self.resume_reading(client)
        self.expect_due()
        queues = [self.clients.queue(Inbox(client, vhost, kind)) for kind in KINDS]
        self._wait(
            "an inbox can be read",
            lambda: all(self.site.is_empty(vhost, queue) for queue in queues),
        )
        left = tuple(each for each in member.vhosts if each != vhost)
        self._apply(
            self.directory.with_member(client, vhosts=left),
            client,
            vhosts=[*map(self.site.name, left)],
        )

    def block(self, client: str) -> None:
        member = self.directory.members.get(client)
        if member is None or member.blocked:
            return
        self._change(self.directory.with_member(client, blocked=True), "clients", "block", client)
        self.clients.expect_shut_out(client, member)

    def unblock(self, client: str) -> None:
        if client in self.directory.members and self.directory.members[client].blocked:
            self._change(
                self.directory.with_member(client, blocked=False), "clients", "unblock", client
            )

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
                self.clients.expect_shut_out(client, member)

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
            self._apply(
                replace(self.directory, vhosts=vhosts), vhost=[*map(self.site.vhost_table, vhosts)]
            )
            self._wait_until_up()

    def apply_stale_file(self, back: int, take: bool) -> None:
        """Apply clients.toml as it was `back` changes ago. It is refused, or with `take` it changes
        nothing."""
        was, text = next(iter(self._old_files[-back:]), (self.directory, ""))
        if _content(was) == _content(self.directory):
            return
        current = self._file.read_text()
        self._file.write_text(text)
        self._command(
            "topology", "apply", *(["--take"] if take else []), expected=0 if take else REFUSED
        )
        if not take:
            self._file.write_text(current)
        self._follow(self.directory)

    def replay(self) -> None:
        self._sort_out_parking()
        self._command("parked", "replay", "--all")

    def ask_hub(self) -> None:
        """Trace the story's messages. Wait until the hub knows each acknowledgement, who is away
        and what is late."""
        if self.hub.process is None:
            return
        sent = self.ledger.sent.values()

        def is_judged(client: str, member: Member) -> bool:
            verdicts = [each for each in self._verdicts if each.client == client]
            reasons, overdue = (
                {each.reason for each in verdicts},
                sum(each.overdue for each in verdicts),
            )
            if member.blocked or (client in self.clients.absent and member.login != PLATFORM):
                absence = "link_down" if member.speaks_for else "not_connected"
                return reasons == {"blocked" if member.blocked else absence}
            waiting = (
                each.inboxes
                for each in sent
                if each.needs_notice and not (each.parts or each.is_resent)
            )
            if client in self.clients.paused and any(
                {inbox.client for inbox in each} == {client} for each in waiting
            ):
                return (
                    client in self.clients.absent
                    or ("link_down" if member.speaks_for else "not_reading") in reasons
                )
            due = self.words.list_overdue(client, sent)
            return bool(verdicts) and overdue >= len(due) and not (due and reasons == {"served"})

        for client, member in self.directory.members.items():
            self._wait(
                f"the verdict says what is wrong with {client}", partial(is_judged, client, member)
            )
        self._expect_verdicts_up_to_date()
        self._trace("--since", "1h")
        for each in self.words.list_answered(sent)[-TRACED_BY_ID:]:
            self._wait(
                ACKNOWLEDGED, partial(self._is_traced_as_acknowledged, each), partial(list, [each])
            )

    def _is_traced_as_acknowledged(self, sent: Sent) -> bool:
        return self._trace(sent.id).get(sent.id) == "acknowledged"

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

    def kill_watch(self, keeps_file: bool) -> None:
        """Kill the watch, and start it again."""
        self._watch.kill()
        if not keeps_file:
            self._watch.remove_file()
        self._watch.spawn()

    def cut_power(self) -> None:
        """Stop the router and the watch, and let the streams lose their ends. No rule and no
        vehicle is forgotten."""
        was_running = self.hub.process is not None
        self.stop_router()
        self._watch.kill()
        self.site.lose_ends_of_streams(self.directory.vhosts)
        self.ledger.worker_killed()
        self.words.worker_died()
        self._old_files.clear()  # the versions that they were made from are gone
        self._watch.spawn()
        if was_running:
            self.start_router()

    def restore_broker(self) -> None:
        """Lose all that the broker has, and make it again from clients.toml. The router and the
        watch run on."""
        self.ask_hub()  # a watch that has not built its file again cannot tell what is lost
        self._lose_calm()
        self._wipe_broker()
        self.ledger.restored()
        self.words.restored()
        self.clients.ballast.clear()
        self._old_files.clear()
        self._command("topology", "apply")
        self._follow(self.directory)
        self._wait_until_calm()
        self._wait_until_up()
        reading = self.clients.reading
        told = self.ledger.untold_of_loss
        self._expect_none(
            LOSS_TOLD, lambda: [each for each in told() if each.report_inboxes <= reading]
        )


MakeWorld = Callable[..., World]


def _is_own(message: Message) -> bool:
    return not message.is_hostile and not message.about


def _content(directory: Directory) -> object:
    """Return what is equal for equal directories. Of their lists, only the order within a perimeter
    counts."""

    def in_order(member: Member) -> Member:
        receives = sorted(member.receives, key=lambda vhost: VHOSTS[vhost].perimeter)
        return replace(member, vhosts=tuple(sorted(member.vhosts)), receives=tuple(receives))

    return replace(
        directory,
        members={client: in_order(member) for client, member in directory.members.items()},
    )
