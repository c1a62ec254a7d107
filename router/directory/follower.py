"""Applies each new version of the directory in a worker: loads its packs and builds its rules.

A new version takes effect at once, with the packs that are already loaded. A vhost whose pack is
missing is reported by `faults`. It keeps its previous pack if it had one. Otherwise it is left out,
and messages for its clients are retried (docs/delivery/workers.md#the-directory). A pack on trial
that cannot be used is only reported.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping

from router.core.directory.clients import DirectoryError
from router.core.directory.slips import stored_slips
from router.core.directory.version import Version, changes, content_of
from router.core.directory.vhosts import Vhost
from router.core.message.trial import Trial, TrialResult
from router.core.routing.decisions import Rules
from router.directory.rules import rules_of
from router.observe.events import Level
from router.settings.config import Config
from router.settings.pack_cache import PackCache, PacksError
from validators import Pack


class DirectoryFollower:
    """Keeps a worker's rules up to date. Use it on the event loop's thread only.

    It calls `replace(rules)` with the rules of all vhosts that the worker can serve, `changed()`
    when `version` or `faults` may have changed, and `notice(level, name, text)` for the log.
    """

    def __init__(
        self,
        config: Config,
        replace: Callable[[dict[str, Rules]], None],
        changed: Callable[[], None],
        notice: Callable[[Level, str, str], None],
    ) -> None:
        self._config = config
        self._replace = replace
        self._changed = changed
        self._notice = notice
        self._files = PackCache(config.packs.folder)
        self._packs: dict[str, Pack] = {}
        self._serving: dict[str, Pack] = {}
        """The pack that each vhost currently uses, by the vhost's name."""
        self._digests: dict[str, str] = {}
        """For each pack, the directory's digest when its files were last read."""
        self._pack_faults: dict[str, str] = {}
        self._trial_errors: dict[str, str] = {}
        """The type of the first error of each pack's trial, since its files were read."""
        self._newest: Version | None = None
        self._read_error = self._version_error = ""
        self._due = asyncio.Event()
        self.version: Version | None = None
        """The version of the directory that the worker routes by; None before the first."""
        self.slips: tuple[str, ...] = ()
        """The slips of typing in that version, by which a message may escape a sharing rule."""

    def faults(self) -> Iterable[str]:
        """Yield the reasons why the worker does not fully serve the newest directory."""
        yield from filter(None, (self._read_error, self._version_error))
        for vhost in content_of(self.version).vhosts:
            if vhost.pack not in self._packs:
                yield (
                    f"vhost {vhost.name} lacks its pack: "
                    f"{self._pack_faults.get(vhost.pack, 'it is loading')}"
                )
            if vhost.is_on_trial and (fault := self._trial_fault(vhost)):
                yield f"vhost {vhost.name} routes, but its trial of {vhost.trial_pack} {fault}"

    def _trial_fault(self, vhost: Vhost) -> str:
        tried, own = self._packs.get(vhost.trial_pack), self._serving.get(vhost.name)
        if tried is None:
            fault = self._pack_faults.get(vhost.trial_pack)
            return f"checks nothing: {fault}" if fault else ""
        if own is not None and not _same_generation(tried, own):
            return f"checks nothing: that pack is not of the generation of {own.name}"
        if error := self._trial_errors.get(vhost.trial_pack):
            return f"has left messages unchecked: internal error: {error}"
        return ""

    def trial_failed(self, result: TrialResult) -> None:
        """Note that a pack on trial has raised an error. Only its first one is logged."""
        if result.pack not in self._trial_errors:
            self._trial_errors[result.pack] = result.error
            text = f"the trial of {result.pack} leaves a message unchecked: {result.error}"
            self._notice("error", "trial_failed", text)
            self._changed()

    def take(self, version: Version) -> None:
        """Put a version of the directory in force.

        The very first version waits until `run` has loaded the schemas that it needs.
        """
        self._newest = version
        self._read_error = ""
        if self.version is not None and version != self.version:
            self._use(version)
        self._due.set()
        self._changed()

    def failed(self, reason: str) -> None:
        """Note that newer versions cannot be read, and log the reason if it has changed."""
        if reason != self._read_error:
            stays = "; the last version stays in force" if self.version else ""
            self._notice("warning", "directory_unread", f"{reason}{stays}")
        self._read_error = reason
        self._changed()

    def read_packs(self) -> None:
        """Make `run` read the files of all model packs again."""
        self._digests.clear()
        self._due.set()

    async def run(self) -> None:
        """Load the schemas that each version of the directory needs, until cancelled."""
        while True:
            await self._due.wait()
            self._due.clear()
            if (version := self._newest) is None:
                continue
            vhosts = version.content.vhosts
            in_use = [each.pack for each in vhosts]
            on_trial = [each.trial_pack for each in vhosts if each.is_on_trial]
            wanted = {name: version.pack_digests.get(name, "") for name in (*in_use, *on_trial)}
            due = {
                name: digest for name, digest in wanted.items() if self._digests.get(name) != digest
            }
            for name, digest in due.items():
                await self._load(name, digest)
            if (due or self.version is None) and self._newest is not None:
                self._use(self._newest)
                self._changed()

    async def _load(self, name: str, applied_digest: str) -> None:
        """Load a pack in a thread, because that takes about 0.3 s.

        If the pack is unusable, log that and keep any earlier copy. If its digest is not
        `applied_digest`, the one in the directory, use the pack but log a warning.
        """
        self._digests[name] = applied_digest
        self._trial_errors.pop(name, None)
        try:
            digest, self._packs[name] = await asyncio.to_thread(
                self._files.load, name, applied_digest
            )
        except Exception as error:  # anything but PacksError is our bug
            reason = (
                str(error)
                if isinstance(error, PacksError)
                else f"model pack {name!r}: internal error: {type(error).__name__}"
            )
            self._pack_faults[name] = f"{reason}; install it, then send SIGHUP"
            self._notice("error", "directory_refused", reason)
            return
        if digest != applied_digest:
            text = f"model pack {name!r} differs from the one that was applied"
            self._notice(
                "warning",
                "pack_differs",
                f"{text}: install the same, or run `hubex topology apply`",
            )

    def _use(self, version: Version) -> None:
        """Replace the rules. If the version cannot be used, the old rules stay."""
        # A vhost that is assigned another pack keeps its old pack until the new one is loaded.
        packs = self._serving | {
            each.name: self._packs[each.pack]
            for each in version.content.vhosts
            if each.pack in self._packs
        }
        try:
            rules = rules_of(self._config, version, packs, self._trials(version, packs))
        except Exception as error:  # anything but DirectoryError is our bug
            reason = (
                str(error)
                if isinstance(error, DirectoryError)
                else f"internal error: {type(error).__name__}"
            )
            self._version_error = f"version {version.number} cannot be used: {reason}"
            self._notice("error", "directory_refused", reason)
            return
        before = self.version
        self.version = version
        self.slips = tuple(map(str, stored_slips(version.content, self._config.hub.id)))
        self._version_error = ""
        self._serving = {name: each.pack for name, each in rules.items()}
        self._replace(rules)
        changed = ", ".join(changes(content_of(before), version.content)) or "the model packs"
        self._notice(
            "info",
            "directory_used",
            f"version {version.number} of the directory, by {version.by}: {changed}",
        )

    def _trials(self, version: Version, packs: Mapping[str, Pack]) -> dict[str, Trial]:
        """Return each vhost's trial. A new one begins once its pack was read, or found missing."""
        trials = {}
        for vhost in version.content.vhosts:
            name = vhost.trial_pack
            tried, own = self._packs.get(name), packs.get(vhost.name)
            if vhost.is_on_trial and own and (tried or name in self._pack_faults):
                trials[vhost.name] = Trial(
                    name, tried if tried and _same_generation(tried, own) else None
                )
        return trials


def _same_generation(one: Pack, other: Pack) -> bool:
    return one.manifest.generation == other.manifest.generation
