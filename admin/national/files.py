"""Recognises the format of each national file by its content, and collects the files' data.

Invariant: a file sets only the keys that its format has, so it never erases a value that only
another format can express. This module does no I/O.
"""

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from admin.national.entries import (
    VERSIONS,
    Facts,
    WrongValue,
    absent,
    full_id,
    plain,
    read_entry,
    suggestion,
    text,
    use_cases,
    versions_key,
)
from admin.national.findings import ImportFindings
from admin.national.published import GENERATION_NAMES, PERIMETERS
from admin.national.syntax import parse_yaml
from router.settings.saved_text import Unreadable
from validators.spreadsheets import SEPARATORS, NotCsv, Row, from_header, parse_csv

COMMON: Final = "common"
"""The name of the line in `supported.messages.csv` that applies to all vhosts."""
GENERATIONS_KEY: Final = "majorModelVersionPerVhost"
PARTNERS_KEY: Final = "vhostTargetPerHubexPartner"
_TOP_KEYS: Final = {plain(key): key for key in ("clients", GENERATIONS_KEY, PARTNERS_KEY)}
_CHARTS: Final = ("annuaire", "hubsantetopology")
"""The top-level keys under which a file of Helm values lists the clients."""
_NARROW_COLUMNS: Final = ("client_id", "useXML", "directCISU", "editor")
_YAML_START: Final = re.compile(r"(?:\s*#.*)*+\s*(?:---(?![^\r\n#]*[;\t])|\{)")
_CSV_LINE: Final = re.compile(rf"(?:\A\s*|[\r\n])[^\s#{{}}\[\]-][^\r\n:]*[{SEPARATORS}]")
"""A separator before any colon, in a line that is not indented. In YAML such a line is a key."""
_WHOLE_ENTRY: Final = ("useXML", "directCISU", "inhibitedUseCases", *map(versions_key, PERIMETERS))
_HELM_ENTRY: Final = tuple(map(versions_key, ("15-15", "15-nexsis", "15-smur", "15-gps")))


class NationalFiles:
    """The combined data of all files of one import. A contradiction between files is an error."""

    def __init__(self, findings: ImportFindings) -> None:
        self._findings = findings
        self._said: dict[str, Facts] = {}
        self._left_out: dict[str, Facts] = {}
        self.generations: dict[str, str] = {}
        self.partner_vhosts: dict[str, str] = {}
        self.use_cases: dict[str, tuple[str, ...]] = {}
        """The allowed message types of each vhost, and under `COMMON` those of all vhosts."""

    def clients(self) -> dict[str, Facts]:
        """Return each client's settings. A value in one file overrides another file's default."""
        return {
            client_id: self._left_out[client_id] | said for client_id, said in self._said.items()
        }

    def says(self, client_id: str, key: str) -> bool:
        """Return whether any file explicitly sets this key in the client's entry."""
        return key in self._said.get(client_id, ())

    def read(self, file: str, content: str) -> None:
        """Parse one file and add its data. Errors are added to the findings, not raised."""
        try:
            if not content.strip():
                raise Unreadable("is empty")
            if _is_csv(content):
                self._read_csv(file, parse_csv(content, _is_header))
            else:
                self._read_yaml(file, parse_yaml(content))
        except (Unreadable, NotCsv) as error:
            self._fault(file, str(error))

    def _fault(self, file: str, problem: str, *places: str) -> None:
        self._findings.faults.add(f"{file}: {problem}", *places)

    def _put(self, table: dict[str, Any], key: str, value: object, file: str, place: str) -> None:
        if table.setdefault(key, value) != value:
            self._fault(file, f"{key} contradicts what was read before", place)

    # ---- YAML ------------------------------------------------------------------------------------

    def _read_yaml(self, file: str, top: object) -> None:
        tables = list(_keys_of(top))
        if not any(plain(key) in _TOP_KEYS for key, _ in tables):
            raise Unreadable(
                "is no file of the national hub: clients in YAML or CSV, or supported messages"
            )
        for written, value in tables:
            key = _TOP_KEYS.get(plain(written))
            if key == "clients":
                self._read_list(file, value)
            elif key is not None:
                self._read_table(file, key, value)
            elif near := suggestion(written, dict.fromkeys(_TOP_KEYS.values())):
                self._fault(file, f"the key {written}{near} is unknown")
            else:
                self._findings.unapplied.add(
                    f"{file}: the national dispatcher does not read these keys", written
                )

    def _read_list(self, file: str, clients: object) -> None:
        if not isinstance(clients, list) or not all(isinstance(entry, dict) for entry in clients):
            self._fault(file, "clients is not a list of tables")
            return
        keys = {plain(key) for entry in clients for key in entry}
        has_versions = any(key.endswith("perimeterversions") for key in keys)
        implied: tuple[str, ...] = ()
        if "perimeters" in keys:
            implied = _WHOLE_ENTRY
        elif has_versions:
            implied = _HELM_ENTRY
        self._read_entries(
            file, {f"client {at}": entry for at, entry in enumerate(clients, 1)}, implied
        )

    def _read_table(self, file: str, key: str, table: object) -> None:
        if not isinstance(table, dict) or not all(
            isinstance(each, str) for pair in table.items() for each in pair
        ):
            self._fault(file, f"{key} is not a table of texts")
            return
        for name, value in table.items():
            if key == PARTNERS_KEY and name.lower() == "fire":
                self._put(self.partner_vhosts, "fire", value, file, key)
            elif key == PARTNERS_KEY:
                self._fault(file, f"{key} names a partner other than fire", name)
            elif generation := GENERATION_NAMES.get(value.lower()):
                self._put(self.generations, name, generation, file, key)
            else:
                self._fault(
                    file,
                    f"{key} has {value!r}, which is none of {', '.join(GENERATION_NAMES)}",
                    name,
                )

    # ---- CSV -------------------------------------------------------------------------------------

    def _read_csv(self, file: str, rows: Sequence[Row]) -> None:
        if table := from_header(rows, _is_header):
            header = [*map(plain, table[0][1])]
            if "clientid" in header:
                self._read_rows(file, table[0][1], table[1:])
            else:
                self._read_use_cases(file, table[1:], header.index("vhost"))
            return
        while _begins_with_title(rows):
            self._findings.unapplied.add(f"{file}: line {rows[0][0]} is taken for a title")
            rows = rows[1:]
        first = rows[0][1] if rows else [""]
        if first[0].lower() == COMMON or (len(first) < len(_NARROW_COLUMNS) and "_v" in first[0]):
            self._read_use_cases(file, rows)
        else:
            self._read_rows(file, _NARROW_COLUMNS, rows)

    def _read_rows(self, file: str, header: Sequence[str], rows: Iterable[Row]) -> None:
        columns = {at: name for at, name in enumerate(header) if name}
        if twice := [name for name, count in Counter(columns.values()).items() if count > 1]:
            raise Unreadable(f"the column {twice[0]} is there twice")
        entries = {}
        for number, cells in rows:
            if len(cells) <= max(columns) or any(
                cell for at, cell in enumerate(cells) if at not in columns
            ):
                self._fault(
                    file, f"the cells do not fit the columns {';'.join(header)}", f"line {number}"
                )
            elif len(columns) > 1 and _is_caption(cells):
                problem = "one word or title stands alone, and is no client: delete that line"
                self._fault(file, problem, f"line {number}")
            else:
                entries[f"line {number}"] = {name: cells[at] for at, name in columns.items()}
        self._read_entries(file, entries, ())

    def _read_use_cases(self, file: str, rows: Iterable[Row], vhost_at: int = 0) -> None:
        for number, row in rows:
            vhost = row[vhost_at] if vhost_at < len(row) else ""
            cells = row[:vhost_at] + row[vhost_at + 1 :]
            try:
                if not vhost or not cells or any(cells[1:]):
                    raise WrongValue("is not a vhost, and one cell of classes with commas")
                name = COMMON if vhost.lower() == COMMON else vhost
                self._put(self.use_cases, name, use_cases(cells[0]), file, f"line {number}")
            except WrongValue as error:
                self._fault(file, f"line {number} {error}")

    # ---- clients, of any form --------------------------------------------------------------------

    def _read_entries(
        self, file: str, entries: Mapping[str, Mapping[Any, object]], implied: Iterable[str]
    ) -> None:
        """Add the clients of one file.

        If an entry lacks a key that another entry of the file has, or a key in `implied`, that key
        gets its empty value.
        """
        by_client: dict[str, Facts] = {}
        for place, entry in entries.items():
            client_id = next(
                (value for key, value in entry.items() if plain(key) == "clientid"), None
            )
            if not isinstance(client_id, str) or not (client_id := text(client_id)):
                self._fault(file, "client_id is missing", place)
                continue
            facts = read_entry(entry, file, client_id, self._findings)
            facts.pop("client_id", None)
            if client_id != full_id(client_id) == facts.get("common_name"):
                self._findings.rules.add(
                    "An id of one word gets the prefix that its common_name has", client_id
                )
                client_id = full_id(client_id)
            if by_client.setdefault(client_id, facts) is not facts:
                self._fault(file, "a client is listed twice", client_id)
        keys = {*implied, *(key for facts in by_client.values() for key in facts)}
        for client_id, facts in by_client.items():
            # An entry that names a login also defines all that login's additional permissions.
            # Otherwise a permission that was deleted from the file would stay.
            own = keys | {"additional_permissions"} if "common_name" in facts else keys
            self._left_out.setdefault(client_id, {}).update(
                {key: absent(key) for key in sorted(own)}
            )
            explicit = self._said.setdefault(client_id, {})
            for key, value in facts.items():
                if value != "":
                    self._put(explicit, key, value, file, client_id)


def _is_csv(content: str) -> bool:
    if _YAML_START.match(content):
        return False
    # An empty first column, or blanks before each line, leave no line that `_CSV_LINE` finds.
    has_header = re.search(rf"(?im)^[ \t]+\"?client_id\"? *[{SEPARATORS}]", content)
    return bool(has_header or _CSV_LINE.search(content))


def _is_header(cells: list[str]) -> bool:
    return any(plain(cell) in ("clientid", "vhost") for cell in cells)


def _is_caption(cells: list[str]) -> bool:
    """Return whether a row is a subtitle or a footer: it fills one cell, and not with an id."""
    filled = [*filter(None, cells)]
    return len(filled) == 1 and "." not in filled[0]


def _begins_with_title(rows: Sequence[Row]) -> bool:
    """Return whether the first row of a table without a header is a title.

    A title fills one cell, with several words, or with one that is unlike the last row's name.
    """
    if len(rows) < 2:
        return False
    first, *others = rows[0][1]
    last = rows[-1][1][0]
    if any(others) or first.lower() == COMMON:
        return False
    return " " in first or ("." not in first and "_v" not in first and "." in last)


def _keys_of(top: object) -> Iterable[tuple[str, object]]:
    """Yield a file's top-level keys and values, replacing a Helm chart's table by its content."""
    for key, value in top.items() if isinstance(top, dict) else ():
        if plain(key) in _CHARTS and isinstance(value, dict):
            yield from ((str(inner), each) for inner, each in value.items())
        else:
            yield str(key), value


def versions_of(facts: Facts) -> dict[str, tuple[str, ...]]:
    """Return the model versions that a client uses in each perimeter that the files cover."""
    return {
        key.removeprefix(VERSIONS): value
        for key, value in facts.items()
        if key.startswith(VERSIONS)
    }
