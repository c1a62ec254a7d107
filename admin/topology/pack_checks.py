"""Checks the model packs that a directory names, and computes their digests.

A vhost's `pack` must load. Its `trial_pack` is checked only when it is set or changed, because a
trial must never stop a hub from starting (docs/how-to/install-models.md).
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from msgspec import Struct

from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from router.directory.release import RouterRelease
from router.settings.pack_cache import PackCache, PacksError
from validators.manifest import Manifest

TRIAL_FORMAT: Final = 7
"""The first format of the directory that has `trial_pack` (see `router.directory.release`)."""


class CheckedPacks(Struct, frozen=True):
    """The packs of a directory. `manifests` leaves out those that are only on trial."""

    digests: Mapping[str, str]
    manifests: Mapping[str, Manifest] = {}
    faults: tuple[object, ...] = ()
    warnings: tuple[str, ...] = ()


def check_packs(
    packs: PackCache, wanted: Content, stored: Content, applied_digests: Mapping[str, str]
) -> CheckedPacks:
    """Load each pack that `wanted` names.

    `stored` is the directory in force, or the one that is being restored.
    """
    digests = dict[str, str]()
    manifests = dict[str, Manifest]()
    errors = dict[str, PacksError]()
    used = dict.fromkeys(vhost.pack for vhost in wanted.vhosts)
    on_trial = [vhost for vhost in wanted.vhosts if vhost.is_on_trial]
    for name in dict.fromkeys((*used, *(vhost.trial_pack for vhost in on_trial))):
        try:
            digests[name], pack = packs.load(name, applied_digests.get(name, ""))
        except PacksError as error:
            errors[name] = error
            if name in applied_digests:
                digests[name] = applied_digests[name]
        else:
            manifests[name] = pack.manifest

    faults: list[object] = [
        fault for name in used if name in errors for fault in errors[name].faults
    ]
    warnings = []
    for vhost in on_trial:
        before = stored.vhost(vhost.name)
        is_new = before is None or before.trial_pack != vhost.trial_pack
        has_new_pack = before is None or before.pack != vhost.pack
        if vhost.trial_pack in errors:
            problem = f"does not load on this machine: {errors[vhost.trial_pack]}"
            is_refused = is_new
        else:
            problem = _other_generation(vhost, manifests)
            is_refused = is_new or has_new_pack
        text = f"vhost {vhost.name}: its trial_pack {problem}"
        if problem and is_refused:
            faults.append(text)
        elif problem:
            warnings.append(f"warning: {text}")
    in_use = {name: manifests[name] for name in used if name in manifests}
    return CheckedPacks(digests, in_use, tuple(faults), tuple(warnings))


def _other_generation(vhost: Vhost, manifests: Mapping[str, Manifest]) -> str:
    """Return how the generations of a vhost's two packs differ, or "" if they do not."""
    if vhost.pack not in manifests:
        return ""
    own = manifests[vhost.pack].generation
    tried = manifests[vhost.trial_pack].generation
    if own == tried:
        return ""
    return (
        f"{vhost.trial_pack!r} is of the generation {tried or 'none'}, and its pack "
        f"{vhost.pack!r} of {own or 'none'}: remove the key, or name a pack of the same generation"
    )


def new_trials(wanted: Content, in_force: Content) -> list[Vhost]:
    """Return the vhosts whose `trial_pack` is set or changed."""
    known = {(vhost.name, vhost.trial_pack) for vhost in in_force.vhosts}
    return [
        vhost
        for vhost in wanted.vhosts
        if vhost.trial_pack and (vhost.name, vhost.trial_pack) not in known
    ]


def old_router_faults(trials: Iterable[Vhost], routers: Iterable[RouterRelease]) -> Iterator[str]:
    """Yield an error for each of these vhosts, if a running router cannot read `trial_pack`."""
    if any(router.format < TRIAL_FORMAT for router in routers):
        for vhost in trials:
            yield (
                f"vhost {vhost.name}: a running router is too old to read a directory with a "
                "trial_pack: finish the upgrade first, or remove the key"
            )
