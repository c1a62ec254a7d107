"""A forwarder built with FastStream, which validates each message with fastjsonschema.

Each message is validated against the envelope and the schema of the one message type that it names,
without a `oneOf` over all message types.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import fastjsonschema
import orjson
from faststream import AckPolicy
from faststream.rabbit import Channel, RabbitBroker, RabbitExchange, RabbitMessage, RabbitQueue

from bench.generator.jobs import ForwardJob
from bench.micro.rivals import message_schema
from bench.rivals.serving import main, url_of
from router.names import INBOX_EXCHANGE
from validators import load_pack


class Checks:
    """Holds a validator for each message type, compiled at first use (during the warm-up)."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._manifest = load_pack(folder).manifest
        self._cases = {case.root: case for case in self._manifest.use_cases}
        self._checks: dict[str, Any] = {}

    def check(self, body: bytes) -> None:
        """Validate a message. Raises if it is invalid or has no known message type."""
        document = orjson.loads(body)
        message = document["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
        root = next(name for name in message if name in self._cases)
        check = self._checks.get(root)
        if check is None:
            schema = message_schema(self._folder, self._manifest, self._cases[root])
            check = self._checks[root] = fastjsonschema.compile(
                schema, use_default=False, detailed_exceptions=False
            )
        check(document)


@asynccontextmanager
async def forwarding(job: ForwardJob) -> AsyncIterator[Callable[[], str]]:
    """Forward the job's queues while the context is open."""
    checks = Checks(Path(job.pack))
    broker = RabbitBroker(
        url_of(job), logger=None, default_channel=Channel(prefetch_count=job.prefetch)
    )
    inboxes = RabbitExchange(INBOX_EXCHANGE, declare=False)

    async def forward(body: bytes, message: RabbitMessage) -> None:
        checks.check(body)
        raw = message.raw_message
        await broker.publish(
            body,
            exchange=inboxes,
            routing_key=job.inboxes[raw.routing_key or ""],
            persist=True,
            content_type=message.content_type,
            message_id=message.message_id,
        )

    for name in job.queues:
        queue = RabbitQueue(name, declare=False)
        broker.subscriber(queue, ack_policy=AckPolicy.NACK_ON_ERROR, decoder=_body, no_reply=True)(
            forward
        )
    await broker.start()
    try:
        yield lambda: ""
    finally:
        await broker.stop()


async def _body(message: RabbitMessage) -> bytes:
    """Return the raw body, which FastStream would otherwise decode."""
    return bytes(message.body)


if __name__ == "__main__":
    main(forwarding)
