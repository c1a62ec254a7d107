"""Writes parked and delayed messages with every header, and what the release does with each."""

from collections.abc import Callable
from functools import partial
from pathlib import Path

import msgspec

from router import names
from router.core.routing.delivery import Delivery, Role
from tests.stored.messages.copies import PARTNER, Copy, delayed, expiry, listing, parked, replay
from tests.stored.values import save
from tests.unit.router.core.making import FLAT, NOW, SAMU, SAMU2, SDIS, body, delivery, error


def _inputs() -> dict[str, Callable[[], Delivery]]:
    """Return a maker of each kind of delivery that gives its copy other headers."""
    key = SAMU.publish_keys[0]
    trace = {"traceparent": f"00-{'1' * 32}-{'2' * 16}-01", "vendor-note": "à relire"}
    inbox = SDIS.inbox("message")
    inputs = {
        "usual": partial(
            delivery, body(), message_id="m-1", correlation_id="c-1", priority=3, headers=trace
        ),
        "flat key": partial(delivery, body(FLAT, SAMU2), FLAT.id),
        "transient with copies": partial(
            delivery, body(), delivery_mode=1, headers={"CC": [SAMU2.publish_keys[0]]}
        ),
        "report of a partner": partial(
            delivery,
            body("fr.cisu.sdis76", SAMU, distributionKind="Error", content=[error()]),
            PARTNER.id,
            headers={names.HEADER_NOT_FINAL: True},
        ),
        "dead in an inbox": partial(
            delivery,
            body(),
            inbox,
            role=Role.DEAD_INBOX,
            queue=names.DEAD_INBOX,
            exchange=names.DEAD_INBOX,
            headers={
                names.HEADER_CLIENT: SAMU.id,
                names.HEADER_FIRST_SEEN: int(NOW - 600) * 1000,
                names.HEADER_VHOST: "there",
                "x-death": [{"reason": "rejected", "queue": inbox}],
            },
        ),
        "dead in a dispatch queue": partial(
            delivery,
            body(),
            role=Role.DEAD_SHARD,
            queue=names.DEAD_SHARD,
            exchange=names.DEAD_SHARD,
            headers={"x-death": [{"reason": "expired", "queue": SAMU.dispatch_queue}]},
        ),
    }
    if hasattr(names, "PUBLISHED_LINE_FEED"):
        inputs["key with a line feed"] = partial(delivery, body(), f"{key}\n")
    return inputs


def copies() -> dict[str, Copy]:
    made = {}
    for name, make in _inputs().items():
        made[f"parked: {name}"] = parked(make(), names.REASON_NACKED, NOW)
        made[f"delayed: {name}"] = delayed(make(), names.REASON_NACKED, NOW)

    if hasattr(names, "HEADER_WAITED"):
        for name, make_copy in (("parked", parked), ("delayed", delayed)):
            late = delivery(body())
            late.waited_ms = 40_000
            made[f"{name}: after a wait"] = make_copy(late, names.REASON_NACKED, NOW)

    in_order = delivery(body())
    in_order.sequence = SAMU.id
    made["delayed: in order"] = delayed(in_order, names.REASON_NACKED, NOW)
    twice = delayed(made["delayed: usual"].expired(), names.REASON_NACKED, NOW + 1)
    made["delayed: twice"] = twice
    made["parked: after its retries"] = parked(twice.expired(), names.REASON_NACKED, NOW + 11)
    replayed = made["parked: usual"].replayed().delivered()
    made["parked: after a replay"] = parked(replayed, names.REASON_POISON, NOW + 30)
    expired = made["parked: usual"].expired()
    made["delayed: dead in parking"] = delayed(expired, names.REASON_REPORT_FAILED, NOW + 60)
    malformed = delivery(body(), raw=b"\xff")
    made["parked: malformed properties"] = parked(malformed, names.REASON_BUG, NOW)
    return made


def write(folder: Path) -> None:
    made = copies()
    values = {}
    for name, copy in made.items():
        values[name] = {"properties": copy.decoded(), "expiry": expiry(copy)}
        if copy.exchange == names.PARKED:
            values[name] |= {"listing": listing(copy), "replay": replay(copy)}
    save(folder / "messages.json", msgspec.to_builtins(made))
    save(folder / "values.json", values)
