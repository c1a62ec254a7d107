"""A worker or a watch whose connections are cut while they open, each kind at many points.

When all cuts of a kind are made, the process creates a file with that name in the test's folder.
"""

import os
import sys
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

import aiormq
from yarl import URL

from router.broker.backoff import Backoff
from router.process.worker import main
from tests.support.cut_openings import OpeningCutter

FOLDER_VARIABLE = "CUT_CONNECTIONS_FOLDER"
ROUNDS_VARIABLE = "CUT_CONNECTIONS_ROUNDS"
TLS_PACKETS = 4
POINTS = {
    "consume": 24,
    "publish": 20,
    "directory": 30,
    "events": 14,
    "sandbox": 10,
    "relay": 12,
    "cases": 32,
    "watch directory": 30,
    "watch events": 30,
    "watch announcements": 16,
    "watch notices": 12,
}
"""About how many packets each kind of connection exchanges until it does its job."""
_WATCH_KINDS = {
    "_listen_forever": "watch events",
    "_announce_forever": "watch announcements",
    "publish_in": "watch notices",
}


def kind_in_worker(url: URL) -> str:
    role = url.query["name"].split(" ", 3)[3]
    # One session is enough, and a cutter serves one connection at a time.
    is_second_session = role in ("consume", "publish") and url.path.endswith("15-18")
    return "" if is_second_session else role


def kind_in_watch(_: URL) -> str:
    """Tell the watch's connections apart by their callers, because they have the same name."""
    for frame, _line in traceback.walk_stack(sys._getframe()):
        if frame.f_code.co_name in _WATCH_KINDS:
            return _WATCH_KINDS[frame.f_code.co_name]
    return "watch directory"


def install(kind_of: Callable[[URL], str]) -> None:
    folder = Path(os.environ[FOLDER_VARIABLE])
    cutters: dict[str, OpeningCutter] = {}
    connect = aiormq.Connection.connect

    async def connect_through_cutter(connection: Any) -> Any:
        url = connection.url
        kind = kind_of(url)
        # A cut of either connection ends the session, so the two take turns.
        must_wait = kind == "publish" and not (folder / "consume").exists()
        if kind in POINTS and not must_wait:
            if kind not in cutters:
                points = POINTS[kind] + TLS_PACKETS * (url.scheme == "amqps")
                rounds = int(os.environ[ROUNDS_VARIABLE])
                cutters[kind] = OpeningCutter(url.host, url.port, points, rounds)
            connection.url = url.with_port(cutters[kind].connects())
            if connection.url == url:
                (folder / kind).touch()
        return await connect(connection)

    aiormq.Connection.connect = connect_through_cutter
    Backoff.seconds = lambda _: 0.02


if __name__ == "__main__":
    install(kind_in_worker)
    sys.exit(main())
