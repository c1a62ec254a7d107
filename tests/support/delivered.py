"""Each form that the hub accepts, as the router hands it to a reader of JSON and to a reader of
XML."""

from collections.abc import Iterator
from itertools import product
from typing import NamedTuple

from router.core.directory.clients import Client, Format, Naming
from router.core.protocol.error_codes import Code
from router.core.routing.decide import decide
from router.core.routing.decisions import Forward
from tests.unit.router.core.making import NOW, delivery, rules
from tests.unit.validators.forms import accepted
from tests.unit.validators.support import pack
from validators.documents import judge

SENDER = Client("fr.fire.nexsis.sdis-24", naming=Naming.FLAT, format=Format.JSON, test=True)


class Delivered(NamedTuple):
    """`json` is what the hub itself reads in `body`."""

    name: str
    content_type: str
    body: bytes
    json: bytes


def delivered() -> Iterator[Delivered]:
    """Yield the messages, each with an id of its own. Fail if the hub refuses a form that needs no
    conversion."""
    for number, ((name, form), read_in) in enumerate(product(accepted(), Format)):
        body, written_in = form.replace(b"9b1c0f5e", b"%d" % number), judge(pack(), form).format
        given = delivery(body, SENDER.id, content_type=f"Application/{written_in}; charset=utf-8")
        reader = Client("fr.health.samu240", format=read_in, test=True)
        decision = decide(given, rules(pack(), (SENDER, reader)), NOW)
        if isinstance(decision, Forward):
            read = judge(pack(), decision.body).json
            yield Delivered(f"{name}, as {read_in}", decision.content_type, decision.body, read)
        else:
            assert written_in != read_in and decision.code is Code.MESSAGE_CONVERSION_ERROR, (
                name,
                decision,
            )
