"""Chooses the vhosts and clients of a throw-away hub, to suit the vendor's own client."""

from typing import Final

from msgspec.structs import replace

from clientlib.connect import ClientError
from demo.files import EDITOR, ROBOTS, STORY_VHOST, VHOSTS
from demo.hub import ALONE, Site
from demo.play import SAMU, SDIS
from router.core.directory.clients import USUAL_IDS, Client, Format, faults_of
from router.core.directory.vhosts import FIRE, HEALTH, Vhost
from router.settings.pack_folders import shipped_packs
from validators.manifest import MANIFEST

NAME: Final = "demo-serve"
"""The name of the hub's folder. The ordinary demo keeps its data, so it has another."""
DEFAULT_PACK: Final = "v3"
_PEERS_VHOSTS: Final = (STORY_VHOST, VHOSTS[0])
PEERS: Final = (
    replace(EDITOR, id=SAMU, vhosts=(STORY_VHOST.name,)),
    replace(EDITOR, id=SDIS, format=Format.JSON, vhosts=(VHOSTS[0].name,)),
)
"""The clients as which a test writes to the vendor's. Each vhost more would delay the start."""


def vendor_site(client_id: str | None, wire_format: Format | None, pack: str | None) -> Site:
    """Describe a hub whose first client is the vendor's. None means the default.

    The hub has one worker, because it shares the machine with the vendor's tests. Raises
    ClientError if the id or the pack cannot be used.
    """
    own = replace(EDITOR, id=EDITOR.id if client_id is None else client_id, format=wire_format)
    own_vhosts = _vhosts_for(own, DEFAULT_PACK if pack is None else pack)
    robots = _robots_for(own_vhosts[0])
    _check_id(own, robots)
    own = replace(own, vhosts=tuple(vhost.name for vhost in own_vhosts))
    peers = (each for each in PEERS if each.id != own.id)
    # `hubex send` and the API take the hub's first vhost on which the client receives.
    vhosts = tuple(dict.fromkeys((*own_vhosts, *_PEERS_VHOSTS)))
    return Site(NAME, clients=(own, *peers, *robots), vhosts=vhosts, workers=1, robots=robots)


def vendor_clients(site: Site) -> list[Client]:
    """Return the clients that the vendor may act as, his own first."""
    return [client for client in site.clients if client not in site.robots]


def _robots_for(vhost: Vhost) -> tuple[Client, ...]:
    """Return the robots of the peers' vhosts, and one on `vhost`, where the book is played."""
    names = {each.name for each in _PEERS_VHOSTS}
    robots = tuple(robot for robot in ROBOTS if names.issuperset(robot.vhosts))
    if vhost in _PEERS_VHOSTS:
        return robots
    return *robots, replace(robots[0], id=f"{robots[0].id}-{vhost.pack}", vhosts=(vhost.name,))


def _check_id(client: Client, robots: tuple[Client, ...]) -> None:
    if any(robot.id == client.id for robot in robots):
        raise ClientError(f"{client.id} is a robot of the demo: give --client another id")
    if faults := faults_of([client], USUAL_IDS):
        raise ClientError(f"--client: {faults[0]}")


def _vhosts_for(client: Client, pack: str) -> list[Vhost]:
    """Return the demo's vhosts that serve the client in this pack, its own force's first.

    If there is none, return a new one.
    """
    known = sorted(manifest.parent.name for manifest in shipped_packs().glob(f"*/{MANIFEST}"))
    if pack not in known:
        raise ClientError(f"there is no pack {pack!r}: give --pack one of {', '.join(known)}")
    perimeters = (HEALTH, FIRE) if client.is_health else (FIRE,)
    fitting = [
        each
        for perimeter in perimeters
        for each in ALONE.vhosts
        if (each.pack, each.perimeter) == (pack, perimeter)
    ]
    return fitting or [Vhost(f"{perimeters[0]}_{pack}", pack, perimeters[0])]
