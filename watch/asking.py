"""Sends a request to `hubex watch`, and decodes its answer.

This is apart from `watch.api` so that `hubex report` starts without importing the validators.
"""

from typing import Final

import msgspec
from msgspec import Struct

from router import http_client
from router.settings.sections import ConfigError, WatchConfig, host_and_port

TIMEOUT_SECONDS: Final = 5.0
TOO_LARGE: Final = 422
"""The HTTP status that stands for `TooLarge`."""


class EventsError(Exception):
    """Events cannot be read from the watch or from a log file. The error text is one line."""


class TooLarge(EventsError):
    """The watch has refused a question, because the answer would take too much of its memory."""


class WatchHttp:
    """What all clients of the watch share. Requests block, and are thread-safe."""

    def __init__(self, watch: WatchConfig, timeout_seconds: float = TIMEOUT_SECONDS) -> None:
        self._watch = watch
        self._address = host_and_port(watch.host, watch.port)
        self._timeout_seconds = timeout_seconds

    def _get[Answer: Struct](
        self, page: str, shape: type[Answer], wait_seconds: float = 0.0
    ) -> Answer:
        try:
            answer = http_client.request(
                "GET",
                f"http://{self._address}/{page}",
                headers={"Authorization": f"Bearer {self._watch.pages_secret()}"},
                timeout_seconds=self._timeout_seconds + wait_seconds,
            )
            if answer.is_success:
                return msgspec.json.decode(answer.body, type=shape)
            if answer.status == TOO_LARGE:
                raise TooLarge("the answer has too many rows")
            is_unauthorized = answer.status == 401
            reason = "it has another watch.token, or none" if is_unauthorized else answer.reason
        except (ConfigError, http_client.HttpError, msgspec.MsgspecError) as error:
            reason = str(error)
        raise EventsError(f"`hubex watch` does not answer at {self._address} ({reason})")
