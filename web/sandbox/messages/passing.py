"""Asks the router whether the hub passes messages, for the pages on which one waits."""

import asyncio
import time
from typing import Final

from admin.health import fetch_health
from router.phrases import Translated
from router.settings.sections import HttpConfig
from router.status.health import Health

FRESH_SECONDS: Final = 2.0


class RouterHealthCache:
    """Shares one answer of the router among all pages. Use it only on the event loop's thread."""

    def __init__(self) -> None:
        self._asking = asyncio.Lock()
        self._answered_at = float("-inf")
        self._why: Translated | None = None

    async def why_not(self, router: HttpConfig) -> Translated | None:
        """Return why the hub passes no message, or None if it passes them."""
        async with self._asking:
            if time.monotonic() - self._answered_at > FRESH_SECONDS:
                report = await asyncio.to_thread(fetch_health, router)
                reasons = (part.translated for part in report.parts if part.health is Health.DOWN)
                self._why = next(reasons, None) if report.health is Health.DOWN else None
                self._answered_at = time.monotonic()
            return self._why
