"""Generates a nation's clients, as the national hub's files and as a directory."""

import csv
import io
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from router.core.directory.clients import Client, Format
from router.core.directory.listing import Listing
from router.core.directory.version import Content, completed
from router.core.directory.vhosts import FIRE, HEALTH, Vhost
from router.directory.file import DirectoryFile, write_directory_file

SIZES: Final = (300, 3000)
"""The usual number of clients, and ten times that."""
VHOSTS: Final = (
    Vhost("15-15_v2.1", "v3", HEALTH),
    Vhost("15-15_v2.0", "v2", HEALTH),
    Vhost("15-nexsis_v1.9", "v3", FIRE),
)
VHOST: Final = VHOSTS[0].name
GUEST: Final = "fr.health.guest"
ROBOT: Final = "fr.health.robot"


def client_ids(count: int) -> list[str]:
    return [f"fr.health.samu{number:03}" for number in range(count)]


def national_yaml(count: int) -> str:
    """Return a `clients.yaml` of the national hub."""
    return "clients:\n" + "".join(
        f"""\
  # Control room {number}
  - client_id: {client_id}
    editor: vendor{number % 10}
    useXML: {"true" if number % 7 == 0 else "false"}
    perimeters:
      - name: 15-15
        versions: ["2.{number % 2}"]
      - name: 15-nexsis
        versions: ["1.9"]
"""
        for number, client_id in enumerate(client_ids(count))
    )


def national_csv(count: int) -> str:
    """Return the clients of `national_yaml` as a spreadsheet."""
    text = io.StringIO()
    table = csv.writer(text, delimiter=";")
    table.writerow(("client_id", "editor", "useXML", "15-15", "15-nexsis"))
    for number, client_id in enumerate(client_ids(count)):
        table.writerow((client_id, f"vendor{number % 10}", number % 7 == 0, f"2.{number % 2}", 1.9))
    return text.getvalue()


def content(count: int) -> Content:
    """Return a directory of `count` clients, a guest of the sandbox and its robot."""
    ids = client_ids(count)
    clients = [
        Client(
            client_id,
            f"vendor{number % 10}",
            format=Format.JSON if number % 7 else Format.XML,
            vhosts=(VHOSTS[number % 2].name, VHOSTS[2].name)[: 1 if number % 5 else 2],
        )
        for number, client_id in enumerate(ids)
    ]
    clients += (Client(each, test=True, vhosts=(VHOST,)) for each in (GUEST, ROBOT))
    listings = tuple(Listing(each, name=each.upper(), perimeters=("15-15",)) for each in ids[::3])
    return completed(Content(tuple(clients), vhosts=VHOSTS, listings=listings), None)


def write_clients(file: Path, count: int) -> None:
    write_directory_file(file, DirectoryFile(content=content(count)))


@contextmanager
def absent_hub() -> Iterator[str]:
    """Yield the settings of a broker and a router that refuse every connection."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        port = reserved.getsockname()[1]
        yield (
            f'[broker]\nhost = "127.0.0.1"\nport = {port}\n'
            f'[management]\nurl = "http://127.0.0.1:{port}"\n'
            f"[http]\nport = {port}\n"
        )
