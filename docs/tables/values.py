"""Builds the tables of docs/reference/converted-values.md.

The tables list the values that the hub changes when it converts a message. `test_changes.py` checks
that their rows are complete.
"""

from collections import defaultdict
from collections.abc import Iterator

from docs.tables.conversions.changes import A_NOTE, ConversionStep, Row, models, step
from docs.tables.conversions.pack_building import RELEASES, like_release
from docs.tables.conversions.paths import as_path
from docs.tables.conversions.probing import locate
from router.conversions.convert import TO_FIRE, TO_HEALTH

STEPS = (TO_FIRE, TO_HEALTH, "v3_v2", "v2_v1", "v1_v2", "v2_v3")
HEAD = (
    "| model and field | the sender wrote | the recipient reads | told as |",
    "|---|---|---|---|",
)
IDS = "| Identifiants | an id that the target would refuse | the folded id | lost |"


def name_fields(own: ConversionStep, rows: list[Row]) -> str:
    """Format the table cell that names the fields of rows which are otherwise equal.

    Each line of the cell has the names of some models, then the French labels of their fields.
    """
    holders: dict[str, dict[str, None]] = defaultdict(dict)
    for row in rows:
        field = own.list_fields(row.root)[row.path]
        way = field.path[:-1] if field.path[-1] == "code" and len(field.path) > 1 else field.path
        french = own.list_fields(row.root)[locate(row.root, as_path(".".join(way)))].french
        short = way if way[:2] == ("initialAlert", "location") else way[-2:]
        holders[f"{french} (`{'.'.join(short)}`)"][
            models(own.source.generation).entries[row.root].model
        ] = None
    fields = defaultdict(list)
    for name, found in holders.items():
        fields[", ".join(found)].append(name)
    return "<br>".join(f"{found}: {', '.join(names)}" for found, names in fields.items())


def write_rows(own: ConversionStep, rows: list[Row], condition: str = "") -> Iterator[str]:
    equal = defaultdict(list)
    for row in rows:
        if row.sent != A_NOTE:
            equal[row.sent, row.read, row.told].append(row)
    for (sent, read, told), same in equal.items():
        yield f"| {condition}{name_fields(own, same)} | {sent} | {read} | {told or '–'} |"


def build_table() -> str:
    lines: list[str] = []
    for name in STEPS:
        way = name.replace("_", " → ").replace("15-15", "SAMU").replace("15-18", "fire")
        lines += ["", f"## {way}", "", *HEAD, *write_rows(step(name), step(name).rows)]
        said = {
            (row.root, *pair) for row in step(name).rows for pair in (row.becomes or {}).items()
        }
        for release in RELEASES if name in (TO_FIRE, TO_HEALTH) else ():
            own = ConversionStep(name, like_release(release))
            rows = [
                row
                for row in own.rows
                if {(row.root, *pair) for pair in (row.becomes or {}).items()} - said
            ]
            lines += write_rows(own, rows, f"With the fire models {release}:<br>")
    lines += ["", "## Every step", "", *HEAD]
    all_rows = [row for name in STEPS for row in step(name).rows]
    notes = {(row.path, row.read): None for row in all_rows if row.sent == A_NOTE}
    for path, read in notes:
        field = name_fields(step(TO_FIRE), [Row("createCaseHealth", path, "", "", "")])
        field = field.replace("RS-EDA", "RS-EDA, RS-EDA-MAJ")
        lines.append(f"| {field} | {A_NOTE} | {read} | filled |")
    return "\n".join(("", *lines, IDS, "", ""))
