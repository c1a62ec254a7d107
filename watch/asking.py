"""Sends a request to `hubex watch`, and decodes its answer.

This is apart from `watch.api` so that `hubex report` starts without importing the validators.
"""

from typing import Final

import msgspec
from msgspec import Struct

from router import http_client
from router.phrases import Wording
from router.settings.sections import ConfigError, WatchConfig, host_and_port

TIMEOUT_SECONDS: Final = 5.0
TOO_LARGE: Final = 422
"""The HTTP status that stands for `TooLarge`."""


class Unanswered(Wording):
    """Why a watch gives no answer, or an incomplete one."""

    SILENT = (
        "`hubex watch` ne répond pas à {address}",
        "`hubex watch` does not answer at {address} ({reason})",
    )
    OTHER_TOKEN = (
        "`hubex watch` ne répond pas à {address} : watch.token manque ici, ou n'est pas le sien",
        "`hubex watch` does not answer at {address} (it has another watch.token, or none)",
    )
    UNCONFIGURED = (
        "`hubex watch` ne peut pas être interrogé à {address} : « {reason} »",
        "`hubex watch` does not answer at {address} ({reason})",
    )
    TAKEN_OVER = (
        "un autre `hubex watch` a pris le relais à {address} pendant la recherche : relancez-la",
        "another `hubex watch` took over at {address} during the search: search again",
    )
    NOT_HEARING = (
        "`hubex watch` tourne, mais n'est pas à jour",
        "`hubex watch` runs, but is not up to date",
    )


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
            code = Unanswered.OTHER_TOKEN if answer.status == 401 else Unanswered.SILENT
            reason = answer.reason
        except (ConfigError, http_client.HttpError, msgspec.MsgspecError) as error:
            code = Unanswered.UNCONFIGURED if isinstance(error, ConfigError) else Unanswered.SILENT
            reason = str(error)
        raise EventsError(code(address=self._address, reason=reason))
