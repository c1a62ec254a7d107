"""What a command asks of the directory, and the plan or the refusal that it gets. No I/O."""

from collections.abc import Callable, Mapping

from msgspec import Struct, field

from admin.topology.departures import (
    KeptClient,
    Membership,
)
from admin.topology.diff import Plan
from admin.topology.password_record import PasswordRecord
from router.core.directory.version import (
    Content,
    Version,
    changes,
    content_of,
)
from router.directory.file import DirectoryFile
from router.observe.audit import AuditFact
from router.settings.pack_cache import PackCache
from router.settings.strict import SettingsError

Say = Callable[[str], None]
"""A function that shows one line of text to the operator."""
Edit = Callable[[Version | None], Content]
"""A function that computes the directory's next content from the version in force.

Its argument is None if the directory has no version yet. It may raise to refuse the change.
"""


class TopologyRefused(SettingsError):
    """The configuration cannot be applied to the broker. Usually nothing was changed.

    `faults` lists every reason. A refusal can also come after some steps have run: see `apply`.
    """


class Planned(Struct, frozen=True):
    """The next version of the directory, and the operations that make the broker match it.

    `wanted` is the content that the edit asked for. `version` may still contain two kinds of
    clients that `wanted` takes off a vhost: `kept` clients have unread messages there, and
    `leaving` clients lose their routes now and their permissions in a second version.
    """

    before: Version | None
    wanted: Content
    version: Version
    plan: Plan
    kept: tuple[KeptClient, ...]
    leaving: tuple[Membership, ...]
    routes: tuple[str, ...]
    """One line of text for each route that changes."""
    notes: tuple[str, ...]
    """Remarks for the operator, one on a line.

    They say where `wanted` differs from the file or from the edit, that the directory was lost,
    that a vhost carries models which may not leave the health services, that a limit is nearly
    reached, that the sharing policy has a slip, or that a password's file is old.
    """
    can_delay: bool
    """Whether the broker delays nacked messages."""
    password_records: Mapping[str, PasswordRecord] = {}
    """The records of the hub's own passwords that must be written, by the user's name."""
    begun_blocks: frozenset[str] = frozenset()
    """The ids whose notes of a block this version settles (see `broker_notes`)."""
    test_logins: frozenset[str] = frozenset()
    """The logins that the broker's notes call former test logins."""

    @property
    def is_new(self) -> bool:
        """Whether the plan writes a new version of the directory."""
        return self.version is not self.before

    @property
    def changes(self) -> tuple[str, ...]:
        """The new version's changes as lines of text; empty if there is no new version."""
        if not self.is_new:
            return ()
        return changes(content_of(self.before), self.version.content) or ("the clients as before",)


class ChangeOptions(Struct, frozen=True):
    """The options with which a command changes the directory.

    - `action` and `facts` are written to the audit log.
    - `force` removes a client even if its inboxes hold messages, which are reported to their
      senders as undelivered. Without it, such a client is kept.
    - `urgent` goes ahead even if the audit log cannot be written, if foreign policies overrule the
      hub's, or if the broker's version is one that the hub refuses.
    - `read_packs` checks this machine's model packs, and stores their digests in the version. The
      first version always does so. `packs` has those that the caller has loaded already.
    - `members` first creates the missing members (replicas) of quorum queues and streams.
    - `file` is the directory file being applied. An outdated file cannot unblock a client.
    - `unblocks` names a client to let in even though the directory is lost and the broker's
      permissions show the client as blocked.
    - `progress(text, share)` displays the progress of a long list of operations, which are then
      summarised instead of listed.
    - `counts_rights` counts the permissions that are set, and leaves out their patterns.
    - `review` sees the plan before any of it is carried out, and may raise to refuse it.
    """

    action: str = "topology apply"
    facts: Mapping[str, AuditFact] = field(default_factory=dict)
    force: bool = False
    urgent: bool = False
    read_packs: bool = False
    packs: PackCache | None = None
    members: bool = False
    file: DirectoryFile | None = None
    unblocks: str = ""
    progress: Callable[[str, float], None] | None = None
    counts_rights: bool = False
    review: Callable[[Planned], None] | None = None
