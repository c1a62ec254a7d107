"""Builds the lists of docs/reference/shared-fields.md from the rules that the hub applies.

That page lists the fields of health messages that the hub passes on to the fire service.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from admin.models.fields import ModelField, Models
from docs.tables.conversions.pack_building import SCHEMAS, rules
from router.conversions.convert import TO_FIRE
from router.conversions.crossing import BY_ROOT, CROSSING, HEADER
from router.conversions.ids import KINDS
from router.conversions.rules import walk
from router.conversions.whitelist import Shape

MODELS = Models(SCHEMAS / "v3")
SHAPES: Mapping[str, Shape | None] = {
    **{root: crossing.fields for root, crossing in BY_ROOT.items()},
    "createCaseHealth": CROSSING["RC-EDA"].fields,
    "resourcesInfo": CROSSING["RC-RI"].fields,
    "resourcesStatus": None,
}
"""The fields that the hub passes on when a health service writes to a fire or other service.

There is one entry for each message type that may be sent that way.
"""
REPEATED = {
    "newAlert": "initialAlert",
    "initialAlert.location": "location",
    "initialAlert.qualification": "qualification",
}
"""The groups that have the same fields as another group, which are listed only there."""
REPEATED_PREFIXES = tuple(f"{name}." for name in REPEATED)
FREE_TEXT = "free text"


def passes(shape: Shape | None, path: tuple[str, ...]) -> bool:
    for name in path:
        if shape is None:
            return True
        if name not in shape:
            return False
        shape = shape[name]
    return True


def describe(field: ModelField) -> str:
    if field.kind != "text":
        return field.kind
    if field.is_date:
        return "time"
    if field.codes:
        return "code"
    if field.path[-1] in KINDS:
        return "id"
    return "fixed form" if field.pattern else FREE_TEXT


def find_changes(root: str) -> dict[str, str]:
    """Return the fields that reach the fire service in a changed form, each with that form."""
    case = rules().steps[TO_FIRE].get(root)
    found = {}
    for before, line in walk(case.rules if case else ()):
        verb, path = next(iter(line.items()))
        if verb == "note":
            found[before + path] = f"as text in `{line['into']}`"
        elif verb == "flag":
            found[before + path] = f"only through `{line['to']}`, or that flag as text"
    return found


def find_leaving(
    model: str, shape: Shape | None, changes: Mapping[str, str]
) -> Iterator[tuple[ModelField, str]]:
    """Yield each field that leaves, with the form in which it does."""
    for name, field in MODELS.by_name[model].items():
        if name in changes:
            yield field, changes[name]
        elif not name or name.startswith(REPEATED_PREFIXES) or not passes(shape, field.path):
            continue
        elif name in REPEATED:
            yield field, f"the same fields as `{REPEATED[name]}`"
        elif field.kind != "group":
            yield field, describe(field)


def list_fields(model: str, shape: Shape | None, changes: Mapping[str, str]) -> Iterator[str]:
    """Yield a table with one row for each group of fields, and then the fields that stay."""
    groups: dict[str, tuple[list[str], list[str]]] = defaultdict(lambda: ([], []))
    for field, form in find_leaving(model, shape, changes):
        *parents, name = field.path
        texts, others = groups[f"`{'.'.join(parents)}`" if parents else "top"]
        if form == FREE_TEXT:
            texts.append(f"`{name}` {field.french}")
        else:
            others.append(f"`{name}` {field.french} ({form})")
    yield from ("| in | free text | other fields |", "|---|---|---|")
    for group, (texts, others) in groups.items():
        yield f"| {group} | {'; '.join(texts)} | {'; '.join(others)} |"

    stays = [
        f"`{name}`"
        for name, field in MODELS.by_name[model].items()
        if name not in changes
        and not name.startswith(REPEATED_PREFIXES)
        and not passes(shape, field.path)
        and passes(shape, field.path[:-1])
    ]
    if stays:
        yield from ("", f"These stay in the health force: {', '.join(stays)}.")


def list_older_texts() -> Iterator[str]:
    """Yield a table of the older models' fields that reach the fire service as free text.

    The conversion from model version 1 or 2 writes these fields into a text, which is then passed
    on. A medical note is never passed on.
    """
    yield from ("| version | use case | field | as text in |", "|---|---|---|---|")
    for step in ("v1_v2", "v2_v3"):
        for root, case in rules().steps[step].items():
            for before, line in walk(case.rules if root in SHAPES else ()):
                if "into" in line:
                    field = before + next(iter(line.values()))
                    yield (
                        f"| {step[:2]} | {MODELS.entries[root].model} | `{field}` | "
                        f"`{line['into'].strip('/[]')}` |"
                    )


def build_lists() -> str:
    lines = ["", "## The header of each message", "", *list_fields("RC-DE", HEADER, {})]
    order = ("createCaseHealth", "resourcesInfo", "resourcesStatus", *BY_ROOT)
    whole = []
    for root in (
        root for root in order if root in MODELS.entries and root != "distributionElement"
    ):
        model = MODELS.entries[root].model
        if root == "customContent" or model.startswith("TECHNICAL"):
            whole.append(model)
        else:
            lines += ["", f"## {model}", "", *list_fields(model, SHAPES[root], find_changes(root))]
    lines += ["", f"## {', '.join(whole)}", ""]
    lines.append("These leave whole, and may hold **free text**. They are for tests, not cases.")
    lines += ["", "## From older versions", "", *list_older_texts()]
    lines += ["", "RS-INFO, which only v1 and v2 have, is one **free text**."]
    return "\n".join(lines) + "\n"
