"""Fills in the clients of `examples/`. `@NAME@` in them is a fact of one client (`facts`)."""

import re
from collections.abc import Mapping
from importlib.resources import files
from typing import Final

from clientlib.acknowledge import RECEIVED
from clientlib.send import publish_key
from router import names
from router.core.clients import Client

NAMES: Final = ("client.py", "client.js", "Client.java", "pom.xml")
OLDEST: Final = {"PIKA": "1.2.0", "AMQPLIB": "0.10.7", "XMLDOM": "0.8.10", "AMQP_CLIENT": "5.7.3", "GSON": "2.8.9"}
"""The oldest version of each library with which the clients pass their conformance test."""
_FACT: Final = re.compile("@([A-Z_]+)@")


def template(name: str) -> str:
    """Return a client's source, with the versions of its libraries filled in."""
    source = (files("examples") / name).read_text("utf-8")
    return _FACT.sub(lambda found: OLDEST.get(found[1], found[0]), source)


def filled(name: str, facts: Mapping[str, str]) -> str:
    return _FACT.sub(lambda found: facts[found[1]], template(name))


def facts(client: Client, vhost: str, address: str, sample: str, *, has_steps: bool, max_bytes: int) -> dict[str, str]:
    """Return the values for a client's templates. `address` is `host:port`; `sample` is the first file to send."""
    host, _, port = address.rpartition(":")
    return {
        "HOST": host.strip("[]"),
        "PORT": port,
        "VHOST": vhost,
        "CLIENT": client.id,
        "SAMPLE": sample,
        "MAX_BYTES": str(max_bytes),
        "STEP": RECEIVED if has_steps else "",
        **{f"KEY_{kind.upper()}": publish_key(client, kind) for kind in names.KINDS},
        **{f"QUEUE_{kind.upper()}": client.inbox(kind) for kind in names.KINDS},
    }
