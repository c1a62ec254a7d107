"""A hub's history of a few days, for the tests of the reports. No broker is needed."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Any, Final

from typer.testing import CliRunner

from cli.app import assemble
from router.core.directory.clients import Client
from router.core.directory.version import Content, completed
from router.core.directory.vhosts import HEALTH, Vhost
from tests.support.history import acknowledged, delivered, expired, fill, refused, served
from tests.support.secret_files import secret_file
from watch.history.calendar import PARIS, day_of, start_of

A: Final = "fr.health.samu500"
B: Final = "fr.health.samu760"
SILENT: Final = "fr.health.samu140"
FORMULA: Final = "=Bêta()"
CONTENT: Final = completed(
    Content(
        (
            Client(
                A, "Acme", vhosts=("new", "old"), phone="02 33 00 00 50", email="si@samu50.example"
            ),
            Client(B, FORMULA, vhosts=("new", "old")),
            Client("fr.health.robot", vhosts=("new",), test=True),
            Client(SILENT, "Acme", vhosts=("new",), phone="+33 2 31 00 00 14"),
        ),
        vhosts=(Vhost("old", "v2", HEALTH), Vhost("new", "v3", HEALTH)),
    ),
    None,
)
FIELD_OF_A: Final = "qualification.whatsHappen.code"
FIELD_OF_B: Final = "location.city.inseeCode"
_TODAY: Final = day_of(time.time())


def day(ago: int) -> date:
    return _TODAY - timedelta(ago)


def noon(ago: int) -> float:
    return start_of(day(ago)) + 12 * 3600


def after_noon(ago: int, seconds: int = 0) -> datetime:
    """Return a moment in Paris. On a day when the clocks change, `noon` is not at 12:00."""
    return datetime.fromtimestamp(noon(ago) + seconds, PARIS).replace(tzinfo=None)


def printed_csv(*arguments: str) -> bytes:
    """Return what `hubex report --csv` prints. It runs in this process, which is quicker."""
    words = ["report", "--csv", *arguments]
    done = CliRunner().invoke(assemble(words), words)
    assert done.exit_code == 0, done.output
    return done.stdout_bytes


@contextmanager
def watch_with_history(folder: Path) -> Iterator[dict[str, Any]]:
    """Serve a history, and yield the section `watch` of a configuration.

    It begins six days ago. The day four days ago is missing, and two hours of the day after. The
    day two days ago was seen, and had no message.
    """
    cases = [delivered(noon(ago) + at, A, B, "new") for ago in (6, 5, 3, 1) for at in range(5)]
    events = [
        *cases,
        acknowledged(noon(6) + 2, cases[0]),
        expired(noon(1) + 600, cases[-1]),
        delivered(noon(5), B, A, "old"),
        *(refused(noon(ago), A, B, "new", faults=((FIELD_OF_A, "required"),)) for ago in (5, 3)),
        refused(noon(1), A, B, "old", faults=((FIELD_OF_A, "required"),)),
        refused(noon(1), A, B, "new", faults=(("other", "unknown"), ("header.sentAt", "format"))),
        refused(noon(3), B, A, "new", faults=((FIELD_OF_B, "pattern"),)),
    ]
    file = folder / "watch.sqlite"
    fill(
        file,
        CONTENT,
        sorted(events, key=lambda event: event.at),
        seen=[(start_of(day(6)), start_of(day(4))), (start_of(day(3)) + 7200, time.time())],
        outages=[(B, "unread", noon(1), noon(1) + 600), (B, "unread", noon(3), noon(3) + 3600)],
        hub_outages=[(noon(2), noon(2) + 150)],
        not_observed=[(noon(2) + 3600, noon(2) + 3840)],
        presence=[
            (noon(1), 90, {A: True, B: True, SILENT: False}),
            (noon(1) + 90, 10, {A: True, B: False}),
            (noon(5), 10, {A: True}),
        ],
        certificates=[(noon(6), A, noon(-20)), (noon(6), B, noon(-10)), (noon(1), B, noon(-400))],
    )
    token_file = Path(secret_file(folder, "the-token-of-these-tests"))
    with served(file, CONTENT, token_file) as settings:
        yield {"host": settings.host, "port": settings.port, "token_file": str(token_file)}
