"""A page of a server on this machine, whatever proxy the shell names."""

import sqlite3
import urllib.error
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final
from urllib.request import Request

from starlette.routing import Route

from router.status.http import HttpServer
from tests.support.http_client import opener
from tests.support.waiting import PATIENCE_SECONDS

GUEST_SECONDS: Final = 60.0
WATCH_TOKEN: Final = "the-token-of-a-test"


def page(port: int, path: str, token: str = "") -> tuple[int, str]:
    """Status and text of a GET; (0, reason) when nobody answers."""
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    try:
        with opener().open(
            Request(f"http://127.0.0.1:{port}{path}", headers=headers), timeout=PATIENCE_SECONDS
        ) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()
    except OSError as error:
        return 0, str(error)


@contextmanager
def served(routes: Sequence[Route], request_seconds: float = GUEST_SECONDS) -> Iterator[int]:
    """Serve routes on a free port, and yield it."""
    server = HttpServer("127.0.0.1", 0, request_seconds=request_seconds)
    server.serve(routes)
    try:
        yield server.port
    finally:
        server.stop()


class Guest:
    """Whoever enters the test interface by an invitation's link, and asks as the page does, without
    a browser."""

    def __init__(self, link: str) -> None:
        self._address, _, token = link.strip().partition("/#")
        with opener().open(
            Request(f"{self._address}/api/enter", token.encode()), timeout=GUEST_SECONDS
        ) as entered:
            self.cookie: str = entered.headers["Set-Cookie"]

    def ask(self, path: str, body: bytes | None = None) -> bytes:
        """A GET, or a POST of `body`. Raises HTTPError."""
        headers = {"Cookie": self.cookie.partition(";")[0]}
        with opener().open(
            Request(f"{self._address}{path}", body, headers), timeout=GUEST_SECONDS
        ) as answer:
            found: bytes = answer.read()
        return found


def expire_invitations(file: Path) -> None:
    """End every invitation in the database of the pages."""
    with closing(sqlite3.connect(file, isolation_level=None)) as database:
        database.execute("UPDATE invitation SET ends_at = 1")
