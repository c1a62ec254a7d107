"""Refuses a version of the directory of clients that a running router could not read. No I/O."""

from collections.abc import Iterable, Iterator, Mapping

from router.core.directory.version import Version
from router.directory.release import MAY_LEAVE_HEALTH_FORMAT, OTHER_HOSTS_FORMAT, RouterRelease
from router.settings.strict import SettingsFault
from validators.manifest import Manifest


def new_format(before: Version | None, version: Version, manifests: Mapping[str, Manifest]) -> int:
    """Return the directory format that routers must be able to read for `version`, or 0.

    The result is 0, which every router reads, unless `version` follows `before` and brings the
    first link with `other_hosts`, or a new or changed pack that sets `may_leave_health`.
    """
    if before is None:
        return 0
    if _has_other_hosts(version) and not _has_other_hosts(before):
        return OTHER_HOSTS_FORMAT
    changed_packs = (
        manifest
        for name, manifest in manifests.items()
        if version.pack_digests.get(name) != before.pack_digests.get(name)
    )
    if any(manifest.may_leave_health for manifest in changed_packs):
        return MAY_LEAVE_HEALTH_FORMAT
    return 0


def _has_other_hosts(version: Version) -> bool:
    return any(link.other_hosts for link in version.content.links)


def old_router_faults(
    needed_format: int, routers: Iterable[RouterRelease]
) -> Iterator[SettingsFault]:
    """Yield an error if one of the running routers does not read this format."""
    if any(router.format < needed_format for router in routers):
        yield SettingsFault(
            "routers",
            "a router of an older release runs, and cannot read what this command would write",
            "this command when all routers are upgraded",
        )
