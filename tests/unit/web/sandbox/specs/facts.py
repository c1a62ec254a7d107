"""The tables of facts about the models, by the path of each field."""

import csv
from functools import cache
from typing import Any

from tests.unit.validators.support import REFERENCE

Facts = dict[str, dict[str, Any]]


def rows(name: str, table: str) -> list[dict[str, str]]:
    with (REFERENCE / "models" / name / table).open(newline="", encoding="utf-8") as file:
        return list(csv.DictReader(file))


@cache
def facts(name: str) -> dict[str, Facts]:
    """Return the reference tables' facts by root element and field path; "" is the model itself."""
    codes: dict[str, list[str]] = {}
    for row in rows(name, "codes.csv"):
        codes.setdefault(row["list"], []).append(row["code"])
    closed = {
        (row["model"], row["class"]): row["unknown_fields"] for row in rows(name, "classes.csv")
    }
    fields: dict[tuple[str, str], list[dict[str, str]]] = {}
    for row in rows(name, "fields.csv"):
        fields.setdefault((row["model"], row["class"]), []).append(row)

    def walk(model: str, inside: str, above: str, found: Facts) -> Facts:
        for row in fields.get((model, inside), ()):
            kind = row["type"].removeprefix("class:")
            is_group = kind != row["type"]
            path = f"{above}.{row['field']}".removeprefix(".")
            found[path] = {
                "type": ("group" if is_group else kind, row["repeats"], row["format"]),
                "required": row["required"],
                "items": (row["min_items"], row["max_items"]),
                "texts": (row["pattern"], frozenset(codes.get(row["codes"], ()))),
                "open": closed.get((model, kind)) if is_group else None,
            }
            if is_group:
                walk(model, kind, path, found)
        return found

    models = {row["root_element"]: row["model"] for row in rows(name, "use_cases.csv")}
    return {
        root: {"": {"open": closed.get((model, "(root)"))}, **walk(model, "(root)", "", {})}
        for root, model in {**models, "distributionElement": "RC-DE"}.items()
    }
