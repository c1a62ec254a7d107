"""Reads a vhost's code maps, which translate its local codes in the cases it sends and receives.

An operator writes the maps as CSV, or uses the national file. A model pack stores them in
`code_maps.json` (docs/how-to/map-a-sites-codes.md).
"""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct

from validators.explain import is_valid_text
from validators.model import Object, Text, find_node
from validators.spreadsheets import NotCsv, Row, from_header, parse_csv, plain_title

CODE_MAPS: Final = "code_maps.json"
COLUMNS: Final = ("from", "to", "to_label")
FIELDS: Final = {
    "whatsHappen": "whats_happen",
    "healthMotive": "health_motive",
    "riskThreat": "risk_threat",
    "locationKind": "location_kind",
}
LEAVING: Final = {field: f"from_cisu_to_rs_{name}" for field, name in FIELDS.items()}
ENTERING: Final = {field: f"from_rs_to_cisu_{name}" for field, name in FIELDS.items()}
"""The name of each field's code map. The names are those of the national converter."""
_FIELD_OF: Final = {name: field for names in (LEAVING, ENTERING) for field, name in names.items()}
_Columns = Sequence[tuple[str, ...]]
"""The columns that are read. Each has one of several titles, in order of preference."""
_ONE_MAP: Final[_Columns] = [(title,) for title in COLUMNS]
_NATIONAL: Final[_Columns] = (
    ("Balise",),
    ("Version code reçu",),
    ("Code reçu",),
    ("Version code transmis", "Version code à transmettre"),
    ("Code à transmettre", "Code transmis", "Code"),
    ("Libellé à transmettre", "Libellé transmis", "Libellé"),
)
Rows = dict[str, tuple[str, str]]
"""One code map: the new code and label for each code. An empty new code drops the code."""
CodeMaps = dict[str, Rows]


class ParsedCodeMap(Struct):
    """The result of reading one CSV file.

    `remarks` say how unusual lines were handled; `faults` list the lines that must be corrected.
    """

    maps: CodeMaps = {}
    remarks: list[str] = []
    faults: list[str] = []


def read_csv(name: str, text: str) -> ParsedCodeMap:
    """Parse a CSV file that holds either the single map `name` or all national maps.

    An unreadable file or a wrong line raises nothing, and is listed in the result's `faults`.
    """
    try:
        rows = from_header(parse_csv(text, _is_header), _is_header)
        if not rows:
            raise NotCsv(
                f"has no header: it needs the columns {','.join(COLUMNS)}, or those of the "
                f"national file: {', '.join(titles[0] for titles in _NATIONAL)}"
            )
        if _has_most(_ONE_MAP, rows[0][1]):
            return _read_one_map(name, rows)
        return _read_national(rows)
    except NotCsv as error:
        return ParsedCodeMap(faults=[str(error)])


def _is_header(cells: list[str]) -> bool:
    return _has_most(_ONE_MAP, cells) or _has_most(_NATIONAL, cells)


def _has_most(columns: _Columns, cells: list[str]) -> bool:
    written = set(map(plain_title, cells))
    found = [titles for titles in columns if not written.isdisjoint(map(plain_title, titles))]
    return 2 * len(found) > len(columns)


def _positions(columns: _Columns, header: Row) -> list[int]:
    """Return where each column is. Raises NotCsv if one is missing, or is there twice."""
    number, cells = header
    written = [*map(plain_title, cells)]
    positions = []
    for titles in columns:
        title = next((each for each in titles if plain_title(each) in written), None)
        if title is None:
            raise NotCsv(f"the header in line {number} lacks the column {titles[0]}")
        if written.count(plain_title(title)) > 1:
            raise NotCsv(f"the header in line {number} has the column {title} twice: keep one")
        positions.append(written.index(plain_title(title)))
    return positions


def _read_one_map(name: str, table: Sequence[Row]) -> ParsedCodeMap:
    positions = _positions(_ONE_MAP, table[0])
    titled = {at for at, title in enumerate(table[0][1]) if title}
    rows: Rows = {}
    faults = []
    for number, cells in table[1:]:
        has_stray_cell = any(cell for at, cell in enumerate(cells) if at not in titled)
        if len(cells) <= max(positions) or has_stray_cell or not cells[positions[0]]:
            faults.append(f"line {number} must have a code, a new code and its label")
            continue
        code, new, label = (cells[at] for at in positions)
        if " " in code and not (new or label):
            faults.append(f"line {number} is a title and no code: delete it")
        elif rows.setdefault(code, (new, label))[0] != new:
            faults.append(f"line {number} gives {code} a second new code: keep one")
    return ParsedCodeMap({name: rows}, faults=faults)


def _read_national(written: Sequence[Row]) -> ParsedCodeMap:
    """Read the national CSV file of code translations as the national hub's converter does.

    A line has the field's path, the version and code as received, then the version, code and label
    as forwarded. The older of the file's two versions is the vhost's own.
    """
    positions = _positions(_NATIONAL, written[0])
    table = {
        number: [cells[at] if at < len(cells) else "" for at in positions]
        for number, cells in written[1:]
    }
    pairs = Counter(frozenset((cells[1], cells[3])) - {""} for cells in table.values())
    versions = next((pair for pair, _ in pairs.most_common() if len(pair) == 2), None)
    if versions is None:
        return ParsedCodeMap(
            faults=["no line has two versions, one as received and one as forwarded"]
        )
    own, other = sorted(
        versions, key=lambda version: ([*map(int, re.findall(r"\d{1,9}", version))], version)
    )
    directions = {(own, other): LEAVING, (other, own): ENTERING}
    parsed = ParsedCodeMap(remarks=[f"the vhost has the code lists {own}, the others have {other}"])
    for number, (path, version, code, new_version, new, label) in table.items():
        name = directions.get((version, new_version), {}).get(path.rpartition(".")[2])
        if name is None or not code:
            if not code:
                lacks = "no code"
            elif (version, new_version) in directions:
                lacks = "another field"
            else:
                lacks = "other versions"
            parsed.remarks.append(f"line {number} is left out: it has {lacks}")
            continue
        rows = parsed.maps.setdefault(name, {})
        row = (new, label) if new and label else ("", "")
        if rows.get(code, row) != row:
            parsed.remarks.append(f"line {number} replaces an earlier line for {code}")
        if not row[0]:
            parsed.remarks.append(
                f"line {number} has no new {'label' if new else 'code'}: {code} becomes text"
            )
        rows[code] = row
    if not parsed.maps:
        parsed.faults.append(f"no line has a code and, under Balise, one of {', '.join(FIELDS)}")
    return parsed


def find_faults(maps: CodeMaps, use_cases: Mapping[str, Object]) -> list[str]:
    """Return an error line for each code map that cannot be used.

    Such a map has an unknown name, is for a field that the pack lacks, or gives invalid codes.
    """
    faults = []
    for name, rows in maps.items():
        if name not in _FIELD_OF:
            faults.append(f"{name} is none of {', '.join(_FIELD_OF)}")
            continue
        path = f"qualification.{_FIELD_OF[name]}.code"
        node = find_node(use_cases.get("createCase") or use_cases.get("createCaseHealth"), path)
        if not isinstance(node, Text):
            faults.append(f"{name}: the pack has no case with {path}")
        elif refused := [
            (code, new) for code, (new, _) in rows.items() if new and not is_valid_text(new, node)
        ]:
            (code, new) = refused[0]
            more = f", like {len(refused) - 1} more" if refused[1:] else ""
            faults.append(f"{name}: {code} becomes {new}, which the models refuse{more}")
    return faults


def find_unlisted_targets(maps: CodeMaps, national: Mapping[str, Object]) -> list[str]:
    """Return a warning for each map that gives codes which the published code lists lack.

    `national` has the use cases of the published models. Only the maps for cases that leave the
    vhost are checked, because the others lead to the vhost's own codes.
    """
    warnings = []
    for field, name in LEAVING.items():
        node = find_node(national.get("createCaseHealth"), f"qualification.{field}.code")
        if not isinstance(node, Text):
            continue
        published = node.codes or node.nomenclature_codes
        targets = {new for new, _ in maps.get(name, {}).values() if new}
        if published and (unlisted := sorted(targets.difference(published))):
            warnings.append(
                f"{len(unlisted)} of the {len(targets)} new codes for {field} are not in the "
                f"published list {node.nomenclature or field}, such as {', '.join(unlisted[:3])}"
            )
    return warnings
