"""Fills the `@NAME@` placeholders of the example programs in `examples/` for one client."""

import re
from collections.abc import Mapping
from importlib.resources import files
from typing import Final

from clientlib.send import publish_key
from router import names
from router.core.directory.clients import Client

NAMES: Final = ("client.py", "client.js", "Client.java", "pom.xml")
OLDEST: Final = {
    "PIKA": "1.2.0",
    "AMQPLIB": "1.0.3",
    "XMLDOM": "0.8.10",
    "AMQP_CLIENT": "5.7.3",
    "GSON": "2.8.9",
}
"""The oldest version of each library with which the example programs pass their tests."""
_FACT: Final = re.compile("@([A-Z_]+)@")


def template(name: str) -> str:
    """Return an example program's source, with only the versions of its libraries filled in."""
    source = (files("examples") / name).read_text("utf-8")
    return _FACT.sub(lambda found: OLDEST.get(found[1], found[0]), source)


def filled(name: str, facts: Mapping[str, str]) -> str:
    """Return an example program's source, with every placeholder filled in from `facts`."""
    return _FACT.sub(lambda found: facts[found[1]], template(name))


def facts(
    client: Client, has_step: Mapping[str, bool], address: str, sample: str, max_bytes: int
) -> dict[str, str]:
    """Return the value of each placeholder in the example programs, for one client.

    `address` is `host:port`, and `sample` is the first file to send. The keys of `has_step` are the
    vhosts to read, and the client sends on the first of them. Its values say whether
    acknowledgements (RC-REF) on that vhost have the field `step`.
    """
    host, _, port = address.rpartition(":")
    return {
        "HOST": host.strip("[]"),
        "PORT": port,
        "VHOST": next(iter(has_step)),
        "VHOSTS": ", ".join(has_step),
        "VHOSTS_WITH_STEP": ", ".join(vhost for vhost in has_step if has_step[vhost]),
        "CLIENT": client.id,
        "SAMPLE": sample,
        "MAX_BYTES": str(max_bytes),
        **{f"KEY_{kind.upper()}": publish_key(client, kind) for kind in names.KINDS},
        **{f"QUEUE_{kind.upper()}": client.inbox(kind) for kind in names.KINDS},
    }
