"""What one session needs of other vhosts: a link to publish in each, and what recipients there know of vehicles.

Nothing is connected before the first message needs it.
"""

import asyncio
import ssl
from collections.abc import Callable, Iterable

from yarl import URL

from router.broker.cases_link import CasesLink
from router.broker.connection import cancelled
from router.broker.relay_link import Answered, RelayLink
from router.core.fleets import Fleets
from router.core.outcomes import Outcome
from router.core.outputs import Output


class OtherVhosts:
    """`answered` is set by the session; it gets what became of each output."""

    def __init__(
        self,
        vhost: str,
        others: Iterable[str],
        url: Callable[[str, str], URL],
        tls: Callable[[], ssl.SSLContext | None],
        max_body_bytes: int,
        confirm_timeout_seconds: float,
        failed: Callable[[str], None],
    ) -> None:
        """`url(vhost, role)`; `failed(why)` when another vhost, or what is known of vehicles, cannot be reached."""
        self.answered: Answered = _unheard
        self.fleets = Fleets()
        self._links = {
            other: RelayLink(
                lambda role, other=other: url(other, role),  # type: ignore[misc]
                tls,
                max_body_bytes,
                confirm_timeout_seconds,
                lambda answers: self.answered(answers),
                lambda why, other=other: failed(f"vhost {other}: {why}"),  # type: ignore[misc]
            )
            for other in others
        }
        self._cases = CasesLink(url(vhost, "cases"), tls, self.fleets, failed)
        self._reading: asyncio.Task[None] | None = None

    def relay(self, outputs: list[Output]) -> None:
        """Publish each in its vhost, in their order. A vhost that is not configured any more counts as a nack."""
        for vhost in {output.vhost for output in outputs}:
            batch = [output for output in outputs if output.vhost == vhost]
            if vhost in self._links:
                self._links[vhost].publish(batch)
            else:
                asyncio.get_running_loop().call_soon(self.answered, [(output, Outcome.NACKED) for output in batch])

    async def catch_up(self, timeout_seconds: float) -> bool:
        """Read all that is known of vehicles. False when that was not possible in time."""
        if self._reading is None:
            self._reading = asyncio.get_running_loop().create_task(self._cases.run())
        return await self._cases.catch_up(timeout_seconds)

    async def close(self) -> None:
        """All outputs are answered, or nobody waits for them any more."""
        if self._reading is not None:
            await cancelled(self._reading)
        await asyncio.gather(*[link.close() for link in self._links.values()])


def _unheard(_: object) -> None:
    """Before the session is there."""
