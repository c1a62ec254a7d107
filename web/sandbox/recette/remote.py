"""The blocking HTTP client of the acceptance API, with the loop of `hubex recette run`."""

import time
from collections.abc import Callable
from typing import Any, Final
from urllib.parse import quote, urlsplit

import msgspec
import orjson

from clientlib.language import locale_language
from router import http_client
from web.sandbox.recette.view import View

ANSWER_SECONDS: Final = 40.0
AWAY_SECONDS: Final = 300.0
"""How long a command keeps retrying while the hub is unavailable."""
AGAIN_SECONDS: Final = 1.0


class ServerRefused(Exception):
    """The web server refused a request, or has never answered. The text is for the user."""


class HubAway(Exception):
    """The web server or the hub behind it has been unavailable for `AWAY_SECONDS`."""


class Remote:
    """Calls the acceptance API for one client, authenticated by an invitation's link.

    `tell` is called with a line of text for the user whenever a call has to wait.
    """

    def __init__(self, link: str, client: str, tell: Callable[[str], None]) -> None:
        parts = urlsplit(link.strip())
        if (
            parts.scheme not in ("http", "https")
            or not parts.fragment.isascii()
            or not parts.fragment
        ):
            raise ServerRefused("an invitation is a link such as https://hub.example/#TOKEN")
        self.address = f"{parts.scheme}://{parts.netloc}"
        self._token = parts.fragment
        self._tell = tell
        self._prefix = f"{self.address}/api/c/{quote(client, safe='@')}"
        self._has_answered = False

    def ask(self, path: str, body: object = None) -> Any:
        """GET a path, or POST `body` to it, and decode the answer.

        Raises ServerRefused or HubAway.
        """
        try:
            return orjson.loads(self.fetch(path, body))
        except orjson.JSONDecodeError:
            raise ServerRefused(f"what answers at {self.address} is not `hubex ihm`") from None

    def fetch(self, path: str, body: object = None) -> bytes:
        separator = "&" if "?" in path else "?"
        address = f"/recette{path}{separator}lang={locale_language()}"
        return self._call(address, None if body is None else msgspec.json.encode(body))

    def take_from_page(self) -> None:
        """Make the client's web page stop consuming, so that software can read the inboxes."""
        self._call("/player", b"software")

    def _call(self, path: str, data: bytes | None) -> bytes:
        away_since = None
        while True:
            try:
                answer = http_client.request(
                    "GET" if data is None else "POST",
                    self._prefix + path,
                    headers={"Authorization": f"Bearer {self._token}"},
                    body=data,
                    timeout_seconds=ANSWER_SECONDS,
                )
            except http_client.HttpError as error:
                reason = f"`hubex ihm` does not answer at {self.address} ({error})"
                if not self._has_answered:
                    raise ServerRefused(reason) from None
            else:
                if answer.is_success:
                    self._has_answered = True
                    return answer.body
                reason = _reason(answer)
                if answer.status < 500:
                    raise ServerRefused(reason)
            if away_since is None:
                away_since = time.monotonic()
                self._tell(f"waiting: {reason}")
            elif time.monotonic() - away_since > AWAY_SECONDS:
                raise HubAway(reason)
            time.sleep(AGAIN_SECONDS)

    def wait_for_software(self, vhost: str, seconds: float) -> bool:
        """Wait up to `seconds` for the client's software to connect to a vhost.

        Return False on timeout. Return True if the software is connected, or if the hub cannot
        tell.
        """
        until = time.monotonic() + seconds
        has_notified = False
        while (
            connected := self.ask("/software")["connected"]
        ) is not None and vhost not in connected:
            if time.monotonic() > until:
                return False
            if not has_notified:
                self._tell(
                    f"your software is not connected to {vhost}: waiting up to {seconds:g} s"
                )
                has_notified = True
            time.sleep(AGAIN_SECONDS)
        return True

    def follow(self, run: View, show: Callable[[View], None]) -> View:
        """Poll a run until it ends, and return its final state. Raises ServerRefused or HubAway.

        `show` is called for each step once the step is judged, and again if its verdict changes.
        """
        shown: dict[int, str] = {}
        away_since = None
        while True:
            for at, step in enumerate(run["steps"]):
                if (at < run["at"] or run["is_closed"]) and shown.get(at) != step["verdict"]:
                    shown[at] = step["verdict"]
                    show(step)
            if run["is_closed"]:
                return run
            run = self.ask(f"/runs/{run['id']}?after={run['changed_at']!r}")
            if not run["hub_away"]:
                away_since = None
            elif away_since is None:
                away_since = time.monotonic()
                self._tell(f"waiting for the hub: {run['hub_away']}")
            elif time.monotonic() - away_since > AWAY_SECONDS:
                raise HubAway(run["hub_away"])


def _reason(refusal: http_client.Response) -> str:
    try:
        return str(orjson.loads(refusal.body)["error"]["en"])
    except ValueError, LookupError, TypeError:
        return f"the test interface answers {refusal.status}"
