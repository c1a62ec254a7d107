"""Builds the routing rules of each vhost from a version of the directory and the model packs."""

from collections.abc import Mapping
from functools import cache, lru_cache

from router.broker.queues import queue_limits
from router.conversions.convert import Conversion, Side
from router.conversions.rules import load_rules
from router.core.directory.sharing import Sharing
from router.core.directory.version import Version
from router.core.message.trial import Trial
from router.core.routing.decisions import OtherVhost, Rules
from router.names import KEPT_MAX_MS, TRACE_HEADERS
from router.settings.config import Config
from router.settings.pack_cache import PackCache
from router.settings.pack_folders import shipped_packs
from validators import Pack


def rules_of_all_vhosts(config: Config, version: Version, files: PackCache) -> dict[str, Rules]:
    """Load each vhost's pack, and return `rules_of` them. Raises PacksError or DirectoryError."""
    packs = {each.name: files.load(each.pack)[1] for each in version.content.vhosts}
    return rules_of(config, version, packs)


def rules_of(
    config: Config, version: Version, packs: Mapping[str, Pack], trials: Mapping[str, Trial] = {}
) -> dict[str, Rules]:
    """Return the routing rules of each vhost whose schemas are loaded. Raises DirectoryError.

    `packs`, `trials` and the result are keyed by the name of the vhost.
    """
    content = version.content
    directories = version.directories(config.hub.id)
    usable = {vhost.name: packs[vhost.name] for vhost in content.vhosts if vhost.name in packs}
    sides = {
        name: Side(pack.manifest.generation, directories[name].perimeter.name)
        for name, pack in usable.items()
    }
    # The sharing policy checks a removed client's messages by the groups that it had, and all other
    # messages by the clients' current groups.
    clients = {
        client.id: client
        for client in (*(each.client for each in version.former), *content.clients)
    }
    sharing = Sharing(content.sharing, clients.values())

    def other_vhosts(source: str) -> dict[str, OtherVhost]:
        return {
            name: OtherVhost(
                name,
                directories[name],
                pack,
                _conversion(sides[source], sides[name], pack, usable[source]),
            )
            for name, pack in usable.items()
            if name != source
        }

    return {
        name: Rules(
            vhost=name,
            directory=directories[name],
            pack=pack,
            max_message_bytes=config.delivery.max_message_bytes,
            inbox_ttl_ms=KEPT_MAX_MS,
            sharing=sharing,
            other_vhosts=other_vhosts(name),
            forwarded_headers=tuple(
                dict.fromkeys((*TRACE_HEADERS, *config.delivery.forwarded_headers))
            ),
            deadlines=content.deadlines,
            limits=queue_limits(config, len(content.vhosts)),
            trial=trials.get(name),
        )
        for name, pack in usable.items()
    }


_conversion_rules = cache(load_rules)


@lru_cache(maxsize=256)
def _conversion(source: Side, target: Side, pack: Pack, source_pack: Pack) -> Conversion:
    return Conversion(_conversion_rules(shipped_packs()), source, target, pack, source_pack)
