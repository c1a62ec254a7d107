"""Sends server-sent events to a guest until the guest's invitation ends or loses a client."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Final

from starlette.requests import Request
from starlette.responses import StreamingResponse
from starlette.types import Send

from web.shared.requests import find_guest, guest_of

CHECK_SECONDS: Final = 1.0


class ServerSentEvents(StreamingResponse):
    """A response that streams `events` for as long as the guest's access stays unchanged."""

    media_type = "text/event-stream"

    def __init__(self, request: Request, events: AsyncGenerator[bytes]) -> None:
        super().__init__(events, headers={"X-Accel-Buffering": "no"})  # or nginx holds events back
        self._request = request
        self._events = events
        self._guest = guest_of(request)

    async def stream_response(self, send: Send) -> None:
        await send(
            {"type": "http.response.start", "status": self.status_code, "headers": self.raw_headers}
        )
        async with aclosing(self._events), asyncio.TaskGroup() as tasks:
            sending = tasks.create_task(self._send_events(send))
            # Poll, because another process revokes. An idle stream, or one that nobody reads, must
            # end too: it keeps the client's inboxes open.
            while find_guest(self._request) == self._guest:  # noqa: ASYNC110
                await asyncio.sleep(CHECK_SECONDS)
            sending.cancel()
        await send({"type": "http.response.body"})

    async def _send_events(self, send: Send) -> None:
        async for event in self._events:
            if find_guest(self._request) != self._guest:
                return
            await send({"type": "http.response.body", "body": event, "more_body": True})
