"""A whole client of the hub in three languages, with the libraries that editors use. `@NAME@` in them is a fact of one
client (`facts`)."""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from client.acknowledge import RECEIVED
from client.send import publish_key
from router import names
from router.core.clients import Client

NAMES: Final = ("client.py", "client.js", "Client.java")


def template(name: str) -> str:
    return (Path(__file__).parent / name).read_text("utf-8")


def filled(name: str, facts: Mapping[str, str]) -> str:
    return re.sub("@([A-Z_]+)@", lambda found: facts[found[1]], template(name))


def facts(client: Client, vhost: str, address: str, sample: str, *, has_steps: bool) -> dict[str, str]:
    """Return the values for a client's templates. `address` is `host:port`; `sample` is the first file to send."""
    host, _, port = address.rpartition(":")
    return {
        "HOST": host.strip("[]"),
        "PORT": port,
        "VHOST": vhost,
        "CLIENT": client.id,
        "SAMPLE": sample,
        "STEP": RECEIVED if has_steps else "",
        **{f"KEY_{kind.upper()}": publish_key(client, kind) for kind in names.KINDS},
        **{f"QUEUE_{kind.upper()}": client.inbox(kind) for kind in names.KINDS},
    }
