"""A site's code maps: how the codes of a case's qualification change between the fire service and the health force.

A site writes them as CSV; a pack keeps them in `code_maps.json` (docs/conversions.md#a-sites-nomenclature).
"""

import csv
import io
from collections.abc import Mapping
from typing import Final

from validators.explain import is_valid_text
from validators.model import Array, Object, Text

CODE_MAPS: Final = "code_maps.json"
COLUMNS: Final = ("from", "to", "to_label")
_FIELDS: Final = {
    "whats_happen": "whatsHappen",
    "health_motive": "healthMotive",
    "risk_threat": "riskThreat",
    "location_kind": "locationKind",
}
TARGETS: Final[Mapping[str, tuple[str, str]]] = {
    f"{direction}_{name}": (root, field)
    for direction, root in (("from_cisu_to_rs", "createCaseHealth"), ("from_rs_to_cisu", "createCase"))
    for name, field in _FIELDS.items()
}
"""A map's name -> the use case and the field that take its codes."""
CodeMaps = dict[str, dict[str, tuple[str, str]]]
"""A map's name -> code -> new code and its label. An empty new code removes the code."""


def read_csv(content: bytes, faults: list[str]) -> dict[str, tuple[str, str]]:
    """Read the rows of one map, separated by commas or semicolons. Append each mistake to `faults`."""
    try:
        text = content.decode("utf-8-sig")
        delimiter = ";" if ";" in text.partition("\n")[0] else ","
        header, *lines = list(csv.reader(io.StringIO(text), delimiter=delimiter)) or [[]]
    except (csv.Error, UnicodeDecodeError) as error:
        faults.append(f"cannot be read: save it as CSV in UTF-8 ({error})")
        return {}
    if tuple(cell.strip() for cell in header) != COLUMNS:
        faults.append(f"line 1 must be {','.join(COLUMNS)}")
        return {}
    rows: dict[str, tuple[str, str]] = {}
    for number, line in enumerate(lines, 2):
        cells = [cell.strip() for cell in line]
        if not any(cells):
            continue
        if len(cells) != len(COLUMNS) or not cells[0]:
            faults.append(f"line {number} must have a code, a new code and its label")
        elif rows.setdefault(cells[0], (cells[1], cells[2]))[0] != cells[1]:
            faults.append(f"line {number} gives {cells[0]} a second new code: keep one")
    return rows


def find_faults(maps: CodeMaps, use_cases: Mapping[str, Object]) -> list[str]:
    """Check the code maps against the models. Return a line for each unknown map and each invalid target code."""
    faults = [f"{name} is none of {', '.join(TARGETS)}" for name in maps if name not in TARGETS]
    for name, (root, field) in TARGETS.items():
        if name not in maps:
            continue
        node = _find_code(use_cases.get(root), ("qualification", field, "code"))
        if node is None:
            faults.append(f"{name}: the pack has no {root}.qualification.{field}")
            continue
        for code, (new, _) in maps[name].items():
            if new and not is_valid_text(new, node):
                faults.append(f"{name}: {code} becomes {new}, which the models refuse")
    return faults


def _find_code(node: object, way: tuple[str, ...]) -> Text | None:
    for name in way:
        node = node.fields.get(name) if isinstance(node, Object) else None
        node = node.items if isinstance(node, Array) else node
    return node if isinstance(node, Text) else None
