"""Defines the demo's vhosts and clients, and writes the files needed to try a local cluster."""

import shutil
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from clientlib.compose import sample_case
from clientlib.send import with_recipient
from demo.play import SAMU, SDIS
from demo.script import ControlRoom
from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from router.core.directory.vhosts import FIRE, HEALTH, Vhost
from router.directory.file import write_directory
from router.settings.sections import MIB

MESSAGE: Final = "message.json"
DIRECTORY: Final = "clients.toml"
"""The name of the directory file, which is the default of the setting `directory.file`."""
VHOSTS: Final = (Vhost("15-nexsis_v1.9", "v3", FIRE), Vhost("15-15", "v2", HEALTH))
"""The demo's two main vhosts.

The first is for exchanges between ambulance services and fire services, and the second for
exchanges among ambulance services.

Each has the models that it uses in production. The demo's ten steps run in the first.
"""
_KEPT_FREE: Final = 256 * MIB
"""The disk space that the local broker keeps free: its `disk_free_limit`."""


def small_topology(folder: Path) -> dict[str, int]:
    """Return the configuration section `topology` for a small broker with its data in `folder`."""
    # Measure the disk here, so that the budget does not depend on the broker's disk monitor.
    budget = max(1, (shutil.disk_usage(folder).free - _KEPT_FREE) // 2)
    return {"inbox_max_bytes": 64 * MIB, "disk_budget_bytes": min(budget, 4096 * MIB)}


_BOTH: Final = tuple(vhost.name for vhost in VHOSTS)
PAIR: Final = tuple(
    Client(each, "hubex demo", format=Format.JSON, test=True, vhosts=_BOTH) for each in (SDIS, SAMU)
)
"""The two test clients of the demo's first scenario: a fire service and an ambulance service."""
SAMPLE_SAMU: Final = "fr.health.hub.samu050"
"""The recipient of the sample message, which the documents' example commands also use.

This client exists only on a local hub.
"""
STORY_VHOST: Final = Vhost("15-15_v3", "v3", HEALTH)
CAST: Final = {
    ControlRoom.FIRE: Client(
        "fr.fire.sdis-14", "hubex demo", format=Format.XML, test=True, vhosts=(VHOSTS[0].name,)
    ),
    ControlRoom.SAMU: Client(
        "fr.health.samu140", "hubex demo", test=True, vhosts=(STORY_VHOST.name,)
    ),
    ControlRoom.SECOND_SAMU: Client(
        "fr.health.samu610", "hubex demo", test=True, vhosts=(VHOSTS[1].name,)
    ),
}
"""The clients of the demo's rescue scenario (`demo.story`).

No two share a vhost, so every message is converted.
"""
_IN_V3: Final = (VHOSTS[0].name, STORY_VHOST.name)
EDITOR: Final = Client("fr.health.samu940", "hubex demo", test=True, vhosts=_IN_V3)
"""The client with which a software vendor tries the sandbox: an ambulance service, SAMU 94.

It uses the v3 models in every vhost, as the shipped acceptance tests do.
"""
ROBOTS: Final = tuple(
    Client(each, "hubex demo", format=form, test=True, vhosts=vhosts, notices=False)
    for each, form, vhosts in (
        ("fr.health.robot", None, _IN_V3),
        ("fr.fire.robot", Format.JSON, _IN_V3[:1]),
        ("fr.health.robot-v2", None, (VHOSTS[1].name,)),
    )
)
"""The test clients that answer automatically.

They are an ambulance service and a fire service on version 3 of the models, and an ambulance
service on version 2.

A client receives in one version of a perimeter, so v2 needs a separate robot.
"""


def write_message(folder: Path, recipient: str = SAMPLE_SAMU) -> Path:
    """Write a fire service's sample emergency case, unless its file exists; return the path."""
    file = folder / MESSAGE
    if not file.exists():
        file.write_bytes(
            sample_case() if recipient == SAMPLE_SAMU else with_recipient(sample_case(), recipient)
        )
    return file


def furnish(cluster: LocalCluster) -> None:
    """Write a configuration, two clients, their certificates and a message into a cluster's folder.

    Existing files are kept. A cluster without TLS gets no certificates.
    """
    config = cluster.folder / "hubex.toml"
    if not config.exists():
        # Log to a file, so that `hubex trace` can find messages there.
        cluster.write_config(
            config,
            ihm={"vhosts": _BOTH},
            topology=small_topology(cluster.folder),
            log={"target": "hub.log"},
        )
    if not (cluster.folder / DIRECTORY).exists():
        sdis, samu = PAIR
        write_directory(
            cluster.folder / DIRECTORY, (sdis, replace(samu, id=SAMPLE_SAMU)), vhosts=VHOSTS
        )
    write_message(cluster.folder)
    if cluster.certificates:
        for client_id in (SDIS, SAMPLE_SAMU):
            cluster.certificates.client(client_id)
