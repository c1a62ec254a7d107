"""The hub of the model test with its watch and its clients, and the means of which steps are made:
a wait during which clients read, a command, a change of the directory.
"""

import itertools
import json
import re
import time
import tomllib
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import Any

import tomlkit

from tests.support.hub import Hub
from tests.support.model.clients import Clients
from tests.support.model.hub_log import HubLog
from tests.support.model.ledger import Ledger, Sent, Violation
from tests.support.model.oracle import FIRST, LOG, Directory
from tests.support.model.site import WORKERS, Site
from tests.support.model.words import VERDICT, Words
from tests.support.shell import Shell
from tests.support.watch import Watch
from watch.api import ClientStatus

REFUSED = 2
"""The exit code of a command that refuses."""
PATIENCE_SECONDS = 180.0
"""For every wait."""
_IDENTIFIER = re.compile(rb"[\w.]+_S\d+-\d+")
_POLL_SECONDS, _POLL_MAX_SECONDS = 0.01, 0.25
_VERDICTS_SECONDS = 0.5
_Verdict = tuple[str, tuple[str, ...], str, int]
"""A client, its vhosts, the reason, and how many messages are overdue."""


class Stage:
    """One hub, on which one story after the other is played. `sabotage` names the router's workers,
    and `watch_sabotage` a fault of the watch.
    """

    def __init__(self, hub: Hub, shell: Shell, sabotage: str, watch_sabotage: str = "") -> None:
        self.hub, self._shell, self._sabotage = hub, shell, sabotage
        self.ledger, self.words = Ledger(FIRST), Words()
        self.outcomes: Counter[str] = Counter()
        """What clients have read and the hub has recorded in all stories: it shows what a run has
        tried."""
        self.site = Site(hub)
        self.clients = Clients(self.site, self.ledger, self.words, self.outcomes)
        self._log = HubLog(hub.log, self.outcomes)
        self._file = hub.folder / "clients.toml"
        self._watch = Watch(hub, sabotage=watch_sabotage)
        self._verdicts: list[ClientStatus] = []
        self._asked_at = self._answered_at = 0.0
        """When the watch was last asked for its verdicts, and the last such time that it had any.
        """
        self._new_after: dict[_Verdict, float] = {}
        """For each of its last verdicts, when the watch was last seen to say something else."""
        self._read_at = 0.0
        """When the clients last began to read."""
        self._stories = itertools.count(1)
        self._old_files: list[tuple[Directory, str]] = []
        self._remembered: set[str] = set()
        """The ids that were sent since the workers last shared out the queues."""
        self._is_calm = False
        self._is_broken = True
        """Whether the hub is in an unknown state: a command has failed, or something never
        happened."""

    @property
    def directory(self) -> Directory:
        return self.ledger.directory

    def begin(self) -> None:
        """Bring the hub to the first directory, with every client reading."""
        is_new = self._is_broken or self.directory.vhosts != FIRST.vhosts
        is_changed = self.directory != FIRST or bool(self.ledger.open())
        # Of a story that failed.
        for inbox in () if is_new else self.ledger.full | self.clients.ignored:
            self.site.admin(inbox.vhost).call("queue_purge", queue=self.clients.queue(inbox))
        if not is_new and any(sent.message.is_hostile for sent in self.ledger.sent.values()):
            self.stop_router()
        self._is_broken = True
        self.ledger = Ledger(FIRST)
        self.words = Words() if is_new else self.words
        self.clients.begin(f"S{next(self._stories)}", self.ledger, self.words)
        self._old_files.clear()
        if is_new:
            self.close()
        if is_new or is_changed:
            self.clients.disconnect()
            self.site.disconnect()
            self._file.write_text(tomlkit.dumps(self.site.first_file()))
            self._command("topology", "apply", "--replace", "--force")
        if is_new:
            self._watch.spawn()
        self.start_router()
        self._follow(FIRST)
        self._is_broken = False

    def close(self) -> None:
        """End the router and the watch, and delete all that they have."""
        self.hub.kill()
        self._watch.kill()
        self._watch.remove_file()
        self._wipe_broker()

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

    def _wipe_broker(self) -> None:
        """Delete the hub's vhosts and clients."""
        self.clients.disconnect()
        self.site.wipe()

    # ---- commands and clients.toml ---------------------------------------------------------------

    def _command(self, *arguments: str, expected: int = 0) -> None:
        code, out, err = self._shell(*arguments, "--config", str(self.hub.config))
        if code != expected:
            self._is_broken = True
            said = "\n".join((*out[-10:], err))
            raise Violation(
                "a command does as documented",
                f"{' '.join(arguments)}: exit {code}, not {expected}\n{said}",
            )

    def _change(self, after: Directory, *command: str, text: str = "") -> None:
        """Run a command that makes this directory, after writing `text` into the file. A wrong one
        must be refused."""
        before = self._file.read_text()
        self._file.write_text(text or before)
        if not after.is_valid:
            self._command(*command, expected=REFUSED)
            self._file.write_text(before)
            return
        self.clients.hang_up_before(after)
        self.clients.removed |= after.members.keys() ^ self.directory.members.keys()
        self._old_files.append((self.directory, before))
        self._command(*command)
        self._follow(after)

    def _apply(self, after: Directory, client: str = "", **keys: Any) -> None:
        """Set keys in clients.toml, those of a client or at its top, and apply it."""
        file = tomllib.loads(self._file.read_text())
        next((table for table in file["client"] if table["id"] == client), file).update(keys)
        self._change(after, "topology", "apply", text=tomlkit.dumps(file))

    def _follow(self, directory: Directory) -> None:
        """Tell the ledger of a directory, wait until every worker has it, and connect its
        clients."""
        self.ledger.changed(directory)
        self.clients.note_presence()
        if self.hub.process is not None:
            version = str(tomllib.loads(self._file.read_text())["version"])
            self._wait(
                "workers follow the directory",
                lambda: len(self._log.workers_by_version[version]) == WORKERS,
            )
        self._connect()

    def _connect(self) -> None:
        """Connect the clients, and wait until those that read have made room in their full
        inboxes."""
        self.clients.connect()
        filled = self.clients.reading & self.ledger.full
        self._wait(
            "an inbox can be read",
            lambda: all(self.clients.ballast[inbox] <= 0 for inbox in filled),
        )
        self.ledger.full -= filled

    def _sort_out_parking(self) -> int:
        """Take poison and refused error reports out of parking, and return how many other messages
        stay there."""
        staying = 0
        for reports, others in map(self.site.sort_out_parking, self.directory.vhosts):
            staying += others
            for body in reports:
                if (
                    sent := self.ledger.sent.get(_IDENTIFIER.findall(body)[0].decode())
                ) is not None:
                    self.outcomes["refused report parked"] += 1
                    self.ledger.parked_as_refused(sent)
        return staying

    # ---- the hub's words -------------------------------------------------------------------------

    def _trace(self, *arguments: str) -> dict[str, str]:
        """Judge what `hubex trace` says, and return the outcome of each message."""
        _, lines, _ = self._shell("trace", *arguments, "--json", "--config", str(self.hub.config))
        traced = [*map(json.loads, lines)]
        for each in traced:
            self.outcomes[f"traced as {each['outcome']}"] += 1
            self.words.check_trace(each)
        return {each["distribution_id"]: each["outcome"] for each in traced}

    def _read_verdicts(self) -> None:
        if time.time() < self._asked_at + _VERDICTS_SECONDS:
            return
        self._asked_at = time.time()
        self._verdicts = self._watch.verdicts()
        if not self._verdicts:
            return
        before, self._new_after = self._new_after, {}
        for each in self._verdicts:
            self.outcomes[f"judged {each.reason}"] += 1
            vhosts = tuple(map(self.site.vhost_of, each.vhosts))
            verdict = each.client, vhosts, each.reason, each.overdue
            self._new_after[verdict] = before.get(verdict, self._answered_at)
            self.words.check_verdict(*verdict, self._new_after[verdict])
        self._answered_at = self._asked_at

    def _expect_verdicts_up_to_date(self) -> None:
        """Wait until no verdict is about the past: a client that is back, or an acknowledged
        message."""

        def list_outdated() -> list[_Verdict]:
            is_up_to_date = partial(self.words.is_up_to_date, at=self._read_at)
            return [each for each in self._new_after if not is_up_to_date(*each)]

        self._read_all()
        self._wait(VERDICT, lambda: bool(self._verdicts) and not list_outdated())

    # ---- waiting ---------------------------------------------------------------------------------

    def expect_due(self, invariant: str = "messages pass") -> None:
        """Read and acknowledge until all has come that no full or unread inbox holds up."""

        def list_due() -> list[Sent]:
            self.clients.acknowledge()
            return self.ledger.due({*self.clients.reading, LOG})

        if self.hub.process is not None:
            self._expect_none(invariant, list_due)

    def _expect_none(self, invariant: str, missing: Callable[[], list[Sent]]) -> None:
        self._wait(invariant, lambda: not missing(), missing)

    def _lose_calm(self) -> None:
        self._is_calm = False
        self._remembered.clear()

    def _wait_until_calm(self) -> None:
        """Wait until the workers have shared out the dispatch queues: a worker that gets one knows
        no earlier ids."""
        if not self._is_calm and self.hub.process is not None:
            self._wait_until_up()
            self._wait(
                "workers share the queues",
                lambda: all(map(self.site.is_shared_out, self.directory.vhosts)),
            )
            self._is_calm = True

    def _wait_until_up(self) -> None:
        """Wait until health says UP of the router. From then on messages must pass."""
        if self.hub.process is not None:
            self._wait("the router comes UP", lambda: self.site.health() == "UP")

    def _wait(
        self,
        invariant: str,
        holds: Callable[[], bool],
        missing: Callable[[], list[Sent]] = list,
    ) -> None:
        """Let the clients read until a condition holds. Raises Violation when the patience is
        over."""
        began = time.monotonic()
        while not holds():
            waited_seconds = time.monotonic() - began
            if waited_seconds > PATIENCE_SECONDS:
                self._is_broken = True
                why = f"not within {PATIENCE_SECONDS:.0f} s; health says {self.site.health()}"
                raise Violation(invariant, why, *missing())
            time.sleep(min(_POLL_SECONDS + waited_seconds / 10, _POLL_MAX_SECONDS))
            self._read_all()

    def _read_all(self) -> None:
        self._read_at = time.time()
        self.clients.read()
        self._log.read(self.ledger, self.words)
        self._read_verdicts()
