"""Messages and conversions for the tests of this folder."""

from collections.abc import Sequence
from functools import cache

from docs.tables.conversions.messages import SAMU_A as SAMU_A
from docs.tables.conversions.messages import SAMU_B as SAMU_B
from docs.tables.conversions.messages import SDIS as SDIS
from docs.tables.conversions.messages import SENT as SENT
from docs.tables.conversions.messages import message_in as message_in
from docs.tables.conversions.messages import use_case_in as use_case_in
from docs.tables.conversions.messages import whole as whole
from docs.tables.conversions.pack_building import SCHEMAS as SCHEMAS
from docs.tables.conversions.pack_building import pack as pack
from docs.tables.conversions.pack_building import rules as rules
from router.conversions.convert import GENERATIONS, Conversion, Converted, Side
from router.conversions.refusals import NotConvertible
from router.conversions.vehicles import Fleet


@cache
def conversion(source: Side, target: Side) -> Conversion:
    known = target.generation in GENERATIONS
    return Conversion(
        rules(), source, target, pack(target.generation if known else "v3"), pack(source.generation)
    )


def after(way: Conversion, history: Sequence[bytes], message: bytes) -> Converted:
    """Convert `message` after the messages in `history`, some of which may be refused."""
    fleet: Fleet | None = None
    for earlier in history:
        try:
            fleet = way.convert(earlier, fleet).fleet or fleet
        except NotConvertible:
            pass
    return way.convert(message, fleet)
