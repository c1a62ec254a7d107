"""Imports clients from the national hub's directories: the CSV, and the newer `clients.yaml`."""

import csv
import io
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from router.core.clients import USUAL_IDS, Client, Format, IdRules, Naming, faults_of
from router.core.routes import first_of_each_perimeter
from router.core.vhosts import FIRE
from router.names import HEALTH_PREFIX
from router.settings.directory_file import DirectoryFileError
from router.settings.strict import SettingsFault

CSV_COLUMNS: Final = ("client_id", "useXML", "directCISU", "editor")
_FLAGS: Final = {
    **dict.fromkeys(("true", "1", "yes", "oui"), True),
    **dict.fromkeys(("false", "0", "no", "non"), False),
}


def import_deployed_csv(
    text: str, vhosts: tuple[str, ...], ids: IdRules = USUAL_IDS, fire_vhosts: tuple[str, ...] = ()
) -> tuple[Client, ...]:
    """Parse the national hub's CSV (`client_id;useXML;directCISU;editor`) into `flat` clients on `vhosts`.

    Clients with `directCISU`, which speak the fire service's models themselves, are also on `fire_vhosts`.

    The file may have a header line with the columns in any order. Raises DirectoryFileError with every wrong line.
    """
    lines, faults = _csv_lines(text)
    columns: Sequence[str] = CSV_COLUMNS
    clients: dict[int, Client] = {}
    for index, (number, cells) in enumerate(lines):
        if index == 0 and "client_id" in (cell.lower() for cell in cells):
            columns = _header(number, cells, faults)
        elif client := _csv_client(number, columns, cells, faults, vhosts, fire_vhosts):
            clients[number] = client
    if not faults:
        faults.extend(_wrong_ids(clients, ids))
    if faults:
        raise DirectoryFileError(*faults)
    return tuple(clients.values())


def merge_imported(
    clients: Sequence[Client], imported: Sequence[Client], ids: IdRules = USUAL_IDS
) -> tuple[Client, ...]:
    """Update `clients` from imported ones and append the new ones. No client is removed.

    Existing clients keep their naming, vhosts and test mark. Raises DirectoryFileError if the result is invalid.
    """
    told = {client.id: client for client in imported}
    merged = [_updated(client, told.pop(client.id, client)) for client in clients]
    merged.extend(told.values())
    if faults := faults_of(merged, ids):
        raise DirectoryFileError(*faults)
    return tuple(merged)


def _updated(client: Client, told: Client) -> Client:
    form = client.format if client.wire_format is told.wire_format else told.format
    return replace(client, editor=told.editor, format=form)


def _csv_lines(text: str) -> tuple[list[tuple[int, list[str]]], list[SettingsFault]]:
    reader = csv.reader(io.StringIO(text.removeprefix("\ufeff"), newline=""), delimiter=";", strict=True)
    lines: list[tuple[int, list[str]]] = []
    try:
        for row in reader:
            cells = [cell.strip() for cell in row]
            if any(cells):
                lines.append((reader.line_num, cells))
    except csv.Error as error:
        return lines, [SettingsFault(f"line {reader.line_num}", f"is not CSV ({error})", ";".join(CSV_COLUMNS))]
    return lines, []


def _header(number: int, cells: list[str], faults: list[SettingsFault]) -> Sequence[str]:
    known = {column.lower(): column for column in CSV_COLUMNS}
    columns = [known.get(cell.lower(), cell) for cell in cells]
    if sorted(columns) != sorted(CSV_COLUMNS):
        faults.append(SettingsFault(f"line {number}", "is not the expected header", ";".join(CSV_COLUMNS)))
        return CSV_COLUMNS
    return columns


def _csv_client(
    number: int,
    columns: Sequence[str],
    cells: list[str],
    faults: list[SettingsFault],
    vhosts: tuple[str, ...],
    fire_vhosts: tuple[str, ...],
) -> Client | None:
    if len(cells) != len(columns):
        faults.append(
            SettingsFault(f"line {number}", f"has {len(cells)} fields", f"{len(columns)}: {';'.join(columns)}")
        )
        return None
    row = dict(zip(columns, cells, strict=True))
    flags = {column: _FLAGS.get(row[column].lower()) for column in ("useXML", "directCISU")}
    wrong = [column for column, flag in flags.items() if flag is None]
    if wrong:
        problem = f"{' and '.join(wrong)} cannot be read"
        faults.append(SettingsFault(f"line {number}", problem, ", ".join(_FLAGS)))
        return None
    return Client(
        id=row["client_id"],
        editor=row["editor"],
        naming=Naming.FLAT,
        notices=False,  # its software was made for a hub that sends none
        format=Format.XML if flags["useXML"] else Format.JSON,
        vhosts=tuple(dict.fromkeys((*vhosts, *fire_vhosts))) if flags["directCISU"] else vhosts,
    )


def _wrong_ids(clients: dict[int, Client], ids: IdRules) -> Iterable[SettingsFault]:
    line = {client.id: number for number, client in clients.items()}
    for fault in faults_of(clients.values(), ids):
        yield SettingsFault(f"line {line[fault.client_id]}", str(fault), "ids that differ and keep to the rules")


# ---- clients.yaml --------------------------------------------------------------------------------


class _Perimeter(Struct):
    name: str
    versions: list[str | float]


class _Client(Struct):
    client_id: str
    perimeters: list[_Perimeter]
    editor: str = ""
    use_xml: bool = field(default=False, name="useXML")
    direct_cisu: bool = field(default=False, name="directCISU")
    direct_cisu_too: bool = field(default=False, name="directCisu")
    """Both spellings are in use."""


class _Clients(Struct):
    clients: list[_Client]


def import_clients_yaml(text: str, perimeters: Mapping[str, str], ids: IdRules = USUAL_IDS) -> tuple[Client, ...]:
    """Parse the national hub's `clients.yaml`, placing each client on its vhosts `<perimeter>_v<version>`.

    `perimeters` maps the directory's vhosts to their perimeters.

    A health client is on vhosts of the fire service only if it speaks their models itself (`directCISU`): the hub
    converts for all others. Of several versions it receives in the newest, as on the national hub. Raises
    DirectoryFileError.
    """
    try:
        found = msgspec.yaml.decode(text, type=_Clients, strict=False).clients
    except (msgspec.MsgspecError, ValueError) as error:
        raise DirectoryFileError(SettingsFault("clients", f"cannot be read ({error})", "a clients.yaml")) from None
    clients: list[Client] = []
    faults: list[SettingsFault] = []
    for told in found:
        named = [f"{each.name}_v{version}" for each in told.perimeters for version in each.versions]
        vhosts = [name for name in named if name in perimeters]
        if told.client_id.startswith(HEALTH_PREFIX) and not (told.direct_cisu or told.direct_cisu_too):
            vhosts = [name for name in vhosts if perimeters[name] != FIRE] or vhosts
        if not vhosts:
            faults.append(SettingsFault(told.client_id, "is on no vhost of the directory", ", ".join(perimeters)))
        form = Format.XML if told.use_xml else Format.JSON
        newest_first = sorted(vhosts, key=lambda name: [*map(int, re.findall("[0-9]+", name.rpartition("_v")[2]))])[
            ::-1
        ]
        receives = first_of_each_perimeter(newest_first, perimeters)
        clients.append(
            Client(
                told.client_id, told.editor, Naming.FLAT, form, vhosts=tuple(vhosts), receives=receives, notices=False
            )
        )
    if wrong := (*faults, *faults_of(clients, ids)):
        raise DirectoryFileError(*wrong)
    return tuple(clients)
