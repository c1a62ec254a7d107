"""Prepares the benchmark of a conversion, including validation against the target's models."""

from collections.abc import Callable

from bench.messages.bodies import Bodies
from router.conversions.convert import Conversion, Side
from router.conversions.rules import load_rules
from router.core.message.envelope import ValidMessage, read_json
from router.settings.pack_folders import shipped_packs
from validators import load_pack

V3 = Side("v3")


def conversion(source: Side, target: Side, count: int) -> Callable[[], object]:
    """Return a function that converts `count` different messages and validates the results.

    Each message describes an emergency case in the health services' model, RS-EDA.
    """
    rules = load_rules(shipped_packs())
    pack = load_pack(shipped_packs() / target.generation)
    bodies = Bodies(seed=1, started=1.791e9, mix={"rs-eda": 1.0}, count=count)
    texts = [
        bodies.message(0, "fr.health.samu050", "fr.fire.nexsis.sdis-50", n).body
        for n in range(count)
    ]
    source_pack = load_pack(shipped_packs() / source.generation)
    if source != V3:
        older = Conversion(
            rules, V3, source, source_pack, load_pack(shipped_packs() / V3.generation)
        )
        texts = [older.convert(text).messages[0] for text in texts]
    convert = Conversion(rules, source, target, pack, source_pack).convert

    def work() -> list[object]:
        return [read_json(convert(text).messages[0], pack) for text in texts]

    assert all(isinstance(made, ValidMessage) for made in work())
    return work
