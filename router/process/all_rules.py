"""The rules of all vhosts of a worker, each with the way to the clients of the others (docs/conversions.md).

A vhost begins when the directories of all are read: before that, a client of another one would seem to be on none.
"""

from functools import lru_cache
from typing import Final

from msgspec import structs

from router.conversions.convert import GENERATIONS, Conversion, Side
from router.conversions.rules import load_rules
from router.core.decisions import OtherVhost, Rules
from router.core.sharing import Sharing
from router.core.version import Version
from router.names import TRACE_HEADERS
from router.settings.config import Config
from router.settings.pack_folders import shipped_packs
from validators import Pack

ATTEMPTS: Final = 3
"""To read a directory, some seconds in all. Then the other vhosts begin without its clients."""


def rules_of(config: Config, vhost: str, version: Version, pack: Pack) -> Rules:
    """The rules of a vhost by this version of the directory. Raises DirectoryError."""
    directory = version.directory(vhost, config.hub.id)
    return Rules(
        vhost,
        directory,
        version.shards,
        pack,
        config.delivery.max_message_bytes,
        int(config.delivery.inbox_ttl_seconds * 1000),
        Sharing(version.sharing, directory.senders),
        forwarded_headers=tuple(dict.fromkeys((*TRACE_HEADERS, *config.delivery.forwarded_headers))),
    )


class AllRules:
    """`put` and `failed` say what became of a vhost's directory; then `ready` tells whose rules are to be replaced."""

    def __init__(self, config: Config) -> None:
        self._perimeters = {vhost.name: vhost.perimeter for vhost in config.vhosts}
        self._attempts = dict.fromkeys(self._perimeters, 0)
        self._own: dict[str, Rules] = {}
        conversions = load_rules(shipped_packs()) if len(config.vhosts) > 1 else None

        @lru_cache(maxsize=64)
        def conversion(source: Side, target: Side, pack: Pack) -> Conversion:
            assert conversions is not None
            return Conversion(conversions, source, target, pack)

        self._conversion = conversion

    def put(self, vhost: str, rules: Rules) -> None:
        """The vhost's own, from its directory."""
        self._own[vhost] = rules

    def failed(self, vhost: str, for_good: bool = False) -> None:
        """Its directory could not be read, or not be used."""
        self._attempts[vhost] += ATTEMPTS if for_good else 1

    def ready(self) -> dict[str, Rules]:
        """The rules of all vhosts; {} while a directory may still be read."""
        if any(vhost not in self._own and attempts < ATTEMPTS for vhost, attempts in self._attempts.items()):
            return {}
        return {vhost: self._joined(vhost, rules) for vhost, rules in self._own.items()}

    def _joined(self, vhost: str, rules: Rules) -> Rules:
        """The newest models of its own perimeter first, then those of the other."""
        if len(self._own) == 1:
            return rules
        side = self._side(vhost)
        others = [
            OtherVhost(name, own.directory, own.pack, self._conversion(side, self._side(name), own.pack))
            for name, own in self._own.items()
            if name != vhost
        ]

        def preference(other: OtherVhost) -> tuple[bool, int]:
            target = other.conversion.target
            generation = GENERATIONS.index(target.generation) if target.generation in GENERATIONS else -1
            return target.perimeter != side.perimeter, -generation

        clients = {client.id: client for other in others for client in other.directory.senders}
        clients |= {client.id: client for client in rules.directory.senders}
        sharing = Sharing(rules.sharing.policy, clients.values())
        return structs.replace(rules, sharing=sharing, other_vhosts=tuple(sorted(others, key=preference)))

    def _side(self, vhost: str) -> Side:
        return Side(self._own[vhost].pack.manifest.generation, self._perimeters[vhost])
