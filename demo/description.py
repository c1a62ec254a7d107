"""Writes hub.json, from which a vendor's CI learns all about a throw-away hub.

Invariant: the file appears whole, once the hub is ready, and is removed before the hub stops. Its
keys are a promise to vendors (docs/reference/throw-away-hub.md#the-file).
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import orjson

from demo.hub import Site, lock_folder
from demo.throwaway import ThrowawayHub
from demo.vendor import vendor_clients
from router.core.directory.clients import Client
from router.settings.files import write_atomically

FILE: Final = "hub.json"


def remove_stale_description(folder: Path) -> None:
    """Remove the file of a demo that was killed. Raises ClientError if a demo runs in `folder`."""
    with lock_folder(folder):
        (folder / FILE).unlink(missing_ok=True)


@contextmanager
def described(
    hub: ThrowawayHub, site: Site, kits: Mapping[str, Path], token: str
) -> Iterator[Path]:
    """Keep the file in the hub's folder for the duration of the block, and yield its path.

    `kits` has each client's kit by the client's id. `token` is the invitation's.
    """
    file = hub.folder / FILE
    options = orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE
    content = orjson.dumps(_description(hub, site, kits, token), option=options)
    try:
        write_atomically(file, content, 0o600)
        yield file
    finally:
        file.unlink(missing_ok=True)


def _description(
    hub: ThrowawayHub, site: Site, kits: Mapping[str, Path], token: str
) -> dict[str, Any]:
    config = hub.config
    return {
        "amqp": {
            "host": hub.entrance.host,
            "port": hub.entrance.port,
            "tls": hub.cluster.layout.tls,
            "ca_file": config.broker.ca_file or None,
            "password": None if hub.cluster.layout.tls else hub.cluster.clients_password,
        },
        "pages": config.ihm.address,
        "invitation": f"{config.ihm.address}/#{token}",
        "token": token,
        "vhosts": [
            {"name": vhost.name, "pack": vhost.pack, "perimeter": vhost.perimeter}
            for vhost in site.vhosts
        ],
        "clients": [
            _client(client) | {"kit": str(kits[client.id])} for client in vendor_clients(site)
        ],
        "robots": [_client(robot) for robot in site.robots],
        "config": str(hub.config_path),
        "log": str(hub.log_path),
        "pid": os.getpid(),
    }


def _client(client: Client) -> dict[str, Any]:
    return {"id": client.id, "format": client.wire_format, "vhosts": client.vhosts}
