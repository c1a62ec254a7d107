"""A history whose lists are longer than the report shows at first, and whose counts are large."""

from contextlib import closing
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from bench.micro import history as generator
from storage.database import transaction
from tests.support.reported_hub import day, noon
from watch.history import days
from watch.process.store import Store

CLIENTS: Final = 30
OUTAGES: Final = 25
FORMULA: Final = '=1+1;"<b>é'
"""The vendor of the first client."""
_PLAIN: Final = generator.directory_of(CLIENTS)
CONTENT: Final = replace(
    _PLAIN, clients=(replace(_PLAIN.clients[0], editor=FORMULA), *_PLAIN.clients[1:])
)
PERIOD: Final = f"since={day(3)}&until={day(1)}"


def fill_large(file: Path) -> None:
    """Write the bench's history. Yesterday, it gets 20 refusals, and outages of a room."""
    generator.fill(file, day(0), 4, CONTENT)
    sender, reader = (client.id for client in CONTENT.clients[1:3])
    route = sender, sender, reader, reader, "RS-EDA", "v3", "", "refused", "", ""
    with closing(Store(file)) as store, transaction(store.database):
        tally = store.tally()
        tally.history.put(day(1), days.MESSAGES, route, 20)
        for number in range(OUTAGES):
            since = noon(1) + 600 * number
            tally.history.add_period(days.OUTAGES, since, since + 150, (sender, "unread"))
        store.add(tally, generator.ORIGIN)
        store.history.fold()
