"""Compares the packs of a change of the directory, and asks the watch who has used its vhosts.

Invariant: a missing watch or a missing old pack is no error. `Impact.unknown` then says so.
"""

import time
from collections.abc import Iterator
from functools import cache

from admin.models.changes import FieldChange
from admin.models.compare import compare
from admin.models.fields import Models
from admin.topology.command import Planned
from admin.topology.impact.gaps import DAY_SECONDS, history_gaps
from admin.topology.impact.matching import (
    PackChange,
    changed_packs,
    leaving_clients,
    lost_vhost,
    pack_impact,
)
from admin.topology.impact.results import DAYS, Impact
from router.core.directory.clients import Client
from router.core.directory.version import Content, Version
from router.settings.config import Config
from router.settings.pack_cache import PacksError, checked_digest
from router.settings.pack_folders import pack_folder, shipped_packs
from watch.asking import EventsError
from watch.history.api import HistoryAnswer, HistoryClient, HistoryQuery
from watch.history.calendar import day_of


def read_impact(config: Config, planned: Planned, *, packs_only: bool = False) -> Impact:
    """Return whom a plan breaks. A plan that writes the first version breaks nobody.

    The watch is asked only if a vhost changes its pack or, unless `packs_only`, loses a client.
    """
    before = planned.before
    if before is None:
        return Impact()
    current = before.content
    wanted = planned.wanted
    changes, unknown = _pack_changes(config, before, wanted)
    unknown += _overwritten_packs(config, before, planned.version)
    leaving = [] if packs_only else leaving_clients(current, wanted)
    if not (changes or leaving):
        return Impact(unknown=tuple(unknown))

    def has_vendor(client: Client) -> bool:
        """Return False for the clients that hubex plays itself, in the vhost's pack of the day."""
        return not (client.is_bench or (client.test and client.id in config.ihm.robots))

    history, gaps = _read_history(config)
    clients = list(filter(has_vendor, wanted.clients))
    losses = (
        lost_vhost(vhost, filter(has_vendor, gone), current, history) for vhost, gone in leaving
    )
    return Impact(
        tuple(pack_impact(change, clients, current, history) for change in changes),
        tuple(loss for loss in losses if loss.clients),
        (*unknown, *gaps),
    )


def _pack_changes(
    config: Config, before: Version, wanted: Content
) -> tuple[list[PackChange], list[str]]:
    """Return the change of each vhost's pack, and the reasons to doubt the comparisons."""
    doubts = []

    @cache
    def compared(old_pack: str, new_pack: str) -> tuple[list[FieldChange] | None, set[str]]:
        applied = before.pack_digests.get(old_pack, "")
        try:
            digest = checked_digest(old_pack, config.packs.folder, applied)
        except PacksError:
            doubts.append(
                f"the pack {old_pack} does not load on this machine, so it cannot be compared "
                f"with {new_pack}"
            )
            return None, set()
        if applied not in ("", digest):
            doubts.append(f"the pack {old_pack} on this machine is not the one that was applied")
        old, new = (Models(pack_folder(name, config.packs.folder)) for name in (old_pack, new_pack))
        return compare(old, new), {new.manifest.envelope.model, new.manifest.header.model}

    changes = [
        PackChange(vhost, new_pack, *compared(vhost.pack, new_pack))
        for vhost, new_pack in changed_packs(before.content, wanted)
    ]
    return changes, doubts


def _overwritten_packs(config: Config, before: Version, after: Version) -> Iterator[str]:
    """Yield a sentence for each imported pack that stays in use, but with other files.

    A shipped pack changes only with hubex, whose changelog says how.
    """
    old, new = ({vhost.pack for vhost in each.content.vhosts} for each in (before, after))
    for name in sorted(old & new):
        is_shipped = pack_folder(name, config.packs.folder).parent == shipped_packs()
        if not is_shipped and before.pack_digests.get(name) not in (None, after.pack_digests[name]):
            yield f"the pack {name} has changed under the same name, and its old files are not here"


def _read_history(config: Config) -> tuple[HistoryAnswer, list[str]]:
    """Return the history of the last days, which is empty without a watch, and what it lacks."""
    now = time.time()
    since = now - DAYS * DAY_SECONDS
    query = HistoryQuery(day_of(since), day_of(now), topics=("vhosts", "trial"))
    try:
        history = HistoryClient(config.watch).history(query)
    except EventsError as error:
        return HistoryAnswer(), [f"the history cannot be read: {error}"]
    return history, list(history_gaps(history, since))
