"""Generates the documentation table of each value that a conversion fills or changes.

`probing` finds what happens to a code or a field. A rule that relates two fields is described from
its TOML line.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache, cached_property
from typing import Any, NamedTuple

import orjson

from admin.models.fields import ModelField, Models
from docs.tables.conversions.messages import FIRE
from docs.tables.conversions.pack_building import SCHEMAS, pack, rules
from docs.tables.conversions.paths import as_path, find_node
from docs.tables.conversions.probing import (
    ProbeResult,
    list_fields,
    locate,
    make_distinct,
    make_least,
    probe,
)
from router.conversions.context import FieldPath
from router.conversions.convert import PIVOT, TO_FIRE, TO_HEALTH, Conversion, Side
from router.conversions.crossing import BY_ROOT
from router.conversions.rules import Line, walk
from validators import Pack
from validators.model import Node, Text

LISTED_MAX = 6
"""The most codes that a table cell lists. A longer list is summarised by code families."""
REPEATED = re.compile(r"newAlert\.(?!id\.)|initialAlert\.(location|qualification)\.").match
"""The parts of an RC-EDA that repeat the fields of its case and of its first call."""
UNLISTED = {
    "near": "a new code of a known family",
    "far": "a code of a new family",
    "free": "any other text",
}
"""The values to try in a field that also accepts values outside its code list."""
ONLY_CODE = "text, if the list has another code; otherwise the hub refuses the message"
"""The fate of a code that the target lacks, in a required list. A probe has only that one code, and
fitting leaves it there."""
A_NOTE = "a value that becomes a medical note"
FILLED_FROM = {"medicalNote.": A_NOTE, "errorCode.": "any text", "errorCause.": "any text"}
"""The table's text for what the sender wrote in a filled field; the default is "nothing"."""
FILLED_WITH = {
    "owner.": "the recipient",
    "location.locID.": "an id of the hub",
    "initialAlert.id.": "an id of the hub",
    "medicalNote.medicalNoteId.": "an id of the hub",
    "errorCode.statusString.": "the name of the error's code, such as `INVALID_MESSAGE`",
}
"""The table's text for what the recipient reads, where that is not a fixed value."""
SHAPES = {
    "first": ("several", "the first"),
    "number": ("a text", "its number, or nothing if it is none"),
}
"""The forms of the verb `shape` that may lose something."""
EXPLAINING = ("differ", "join", "shape")
"""The verbs whose table row fully describes what happens to their field."""
Labels = Mapping[str, Sequence[str]]


class Row(NamedTuple):
    """One row of the table.

    `becomes` maps each code to its result, or to None. A row without it is about the whole field.
    """

    root: str
    path: str
    sent: str
    read: str
    told: str
    becomes: Mapping[Any, Any] | None = None


@cache
def models(generation: str) -> Models:
    return Models(SCHEMAS / generation)


@cache
def find_fields(generation: str, root: str) -> dict[str, ModelField]:
    """Return the fields of a shipped model by their paths."""
    fields = models(generation).by_name[models(generation).entries[root].model]
    return {locate(root, as_path(name)): field for name, field in fields.items() if name}


@cache
def read_labels(generation: str, nomenclature: str) -> Labels:
    """Return the French labels of each code: v1 has some codes twice."""
    file, labels = (
        SCHEMAS / generation / "nomenclatures" / f"{nomenclature}.json",
        defaultdict(list),
    )
    for each in orjson.loads(file.read_bytes())["codes"] if nomenclature else ():
        labels[each["code"].strip()].append(" ".join(each["label"].split()))
    return dict(labels)


def name_code(code: str, labels: Labels) -> str:
    if code in UNLISTED:
        return UNLISTED[code]
    word = code.strip(" ,")
    own = [label for label in labels.get(word, ()) if label.casefold() != word.casefold()]
    return f"`{word}` {' or '.join(own)}".strip()


def name_in_order(codes: Iterable[str], labels: Labels) -> str:
    names = [name_code(code, labels) for code in codes]
    return f"in this order: {'; '.join(names)}" if len(names) > 1 else names[0]


def name_codes(codes: Sequence[Any], labels: Labels) -> str:
    """Spell out codes with their labels; shorten a long list to its families or first codes."""
    families = defaultdict(list)
    for code in codes:
        families[code.partition(".")[0]].append(code)
    if len(families) > 3 * LISTED_MAX:
        return f"{len(codes)} codes: {name_codes(codes[:2], labels)} …"
    names = []
    for family, members in families.items():
        if len(codes) > LISTED_MAX and len(members) > 2 and family in labels:
            name, kinds = name_code(family, labels), len(set(members) - {family})
            names.append(
                f"{name} and its {kinds} kinds"
                if family in members
                else f"the {kinds} kinds of {name}"
            )
        else:
            names += (name_code(each, labels) for each in members)
    return "; ".join(names)


def name_synonyms(
    codes: list[str], results: list[str], sent: Labels, read: Labels
) -> tuple[str, str]:
    """Sum up the codes that only change their spelling, and spell out the others."""
    pairs = list(zip(codes, results, strict=True))
    if all(code.strip(" ,") == result.strip(" ,") for code, result in pairs):
        return "a code", "the same; v2 has a stray blank or comma in it"
    names = "; ".join(name_code(code, sent) for code in codes)
    if not all({*sent.get(code, ())} & {*read.get(result, ())} for code, result in pairs):
        return names, name_in_order(results, read)
    if len(codes) > LISTED_MAX:
        first = f"{len(codes)} codes, such as {name_code(codes[0], sent)}"
        is_twice = len(read[results[0]]) > 1
        return (
            first,
            f"the code with the same label, here {name_code(results[0], read if is_twice else {})}",
        )
    return names, f"the same, {name_in_order(results, {})}"


class ConversionStep:
    """One conversion step between two shipped packs.

    With `fire`, the step converts vehicles between the health force and that pack.
    """

    def __init__(self, name: str, fire: Pack | None = None) -> None:
        self.name, self._has_only_vehicles = name, fire is not None
        crossings = {TO_FIRE: (Side(PIVOT), FIRE), TO_HEALTH: (FIRE, Side(PIVOT))}
        self.source, self.target = crossings.get(name) or map(Side, name.split("_"))
        sent, read = (
            fire if fire and side.is_fire else pack(side.generation)
            for side in (self.source, self.target)
        )
        self.conversion = Conversion(rules(), self.source, self.target, read, sent)
        self.sent_models, self.read_models, self.cases = (
            sent.classes()[2],
            read.classes()[2],
            rules().steps[name],
        )

    def rename(self, root: str) -> str:
        """Return the root element that a use case has after this step."""
        return (self.cases[root].becomes if root in self.cases else "") or root

    def list_fields(self, root: str) -> dict[str, ModelField]:
        """Return the fields of both sides by path, preferring the sender's definition."""
        return find_fields(self.target.generation, self.rename(root)) | find_fields(
            self.source.generation, root
        )

    @cached_property
    def rows(self) -> list[Row]:
        roots = [
            root
            for root in self.sent_models
            if root in {*BY_ROOT, *self.cases} and self.rename(root) in self.read_models
        ]
        wanted = (
            root
            for root in roots
            if root.startswith("resourcesInfo") or not self._has_only_vehicles
        )
        return [row for root in wanted for row in _UseCase(self, root).list_rows()]


class _UseCase:
    """The rows of one use case in one step."""

    def __init__(self, step: ConversionStep, root: str) -> None:
        self._step, self._root, self._model = step, root, step.sent_models[root]
        case = step.cases.get(root)
        self._lines = list(walk(step.cases[case.like or root].rules if case else ()))
        self._is_gathered = case is not None and case.vehicles == "gather"

    def list_rows(self) -> Iterator[Row]:
        by_rule = [row for before, line in self._lines for row in self._explain_rule(before, line)]
        verbs = ((before, line) for before, line in self._lines if line.get("as") != "list")
        explained = tuple(
            as_path(before + line[verb])
            for before, line in verbs
            for verb in EXPLAINING
            if verb in line
        )
        derived = {as_path(before + line["to"]) for before, line in self._lines if "derive" in line}
        fills: dict[str, Row] = {}
        for way, node in list_fields(self._model):
            path = locate(self._root, as_path(".".join(way)))
            if REPEATED(path):
                continue
            values = self._list_values(path, way, node)
            probes = {
                name: probe(
                    self._step.conversion,
                    self._root,
                    make_least(self._model, self._root, way, value),
                )
                for name, value in values.items()
            }
            if not path.startswith(explained):
                yield from self._explain_field(path, values, probes)
            for each in probes.values():
                for own in set(map(as_path, each.filled)) - {path, *fills, *derived}:
                    fills[own] = self._explain_fill(own, each)
            yield from self._explain_flag(path, way)
        yield from sorted(fills.values(), key=lambda row: row.path)
        yield from (row for row in by_rule if row.path in self._step.list_fields(self._root))
        if self._is_gathered:
            path = "resource.state." if self._root == "resourcesInfo" else "state."
            read = (
                "the newest one of this engagement "
                "([Vehicles](../concepts/conversions.md#vehicles))"
            )
            yield Row(
                self._root, path, "several statuses, or one that is not the newest", read, "lost"
            )

    def _find_labels(self, path: str) -> tuple[Labels, Labels]:
        """Return the labels of a field's codes at the source and at the target."""
        step = self._step
        ends = (
            (step.source.generation, self._root),
            (step.target.generation, step.rename(self._root)),
        )
        fields = (
            (generation, find_fields(generation, root).get(path)) for generation, root in ends
        )
        sent, read = (
            read_labels(generation, field.nomenclature if field else "")
            for generation, field in fields
        )
        return sent, read

    def _list_values(self, path: str, way: FieldPath, node: Node) -> dict[Any, Any]:
        """Return the values to try, each under its code or under a word of `UNLISTED`."""
        if isinstance(node, Text) and node.codes:
            return {code: code for code in node.codes}
        if isinstance(node, Text) and node.nomenclature_codes and node.pattern:
            codes = sorted(node.nomenclature_codes)
            unlisted = {
                "near": re.sub(r"\d\d$", "99", codes[0]),
                "far": re.sub(r"\d", "9", codes[0]),
            }
            return {code: code for code in codes} | unlisted
        maps = (
            line["by"]
            for before, line in self._lines
            if as_path(before + line.get("codes", "")) == path
        )
        return {code: code for name in maps for code in rules().codes[name]} | {
            "free": make_distinct(node, way[-1])
        }

    def _explain_field(
        self, path: str, values: dict[Any, Any], probes: dict[Any, ProbeResult]
    ) -> Iterator[Row]:
        common = (
            set.intersection(*(each.lines for each in probes.values()))
            if len(probes) > 1
            else set()
        )
        groups: dict[tuple[Any, str, str], dict[Any, Any]] = defaultdict(dict)
        for name, each in probes.items():
            result = next(iter(each.find(path)), None)
            if result == values[name] and self._is_refused_code(each.root, path, result):
                groups[None, ONLY_CODE, "lost"][name] = None
                continue
            if result == values[name] or (result is not None and list(probes) == ["free"]):
                continue
            word = "oui" if values[name] is True else str(values[name]).strip()
            has_text = any(word in line for line in each.lines - common)
            fate = self._name_fate(path, each, result, has_text)
            told = each.tell(path) or ("" if each.root else "lost")
            is_parent = result is not None and name.startswith(f"{result.removesuffix('.00')}.")
            change = result if told else "same"
            groups["parent" if is_parent else change, fate, told][name] = result
        for (kind, fate, told), becomes in groups.items():
            if kind is None and len(becomes) == len(probes):
                yield self._explain_loss(path, next(iter(probes.values())), fate, told)
            else:
                yield Row(
                    self._root, path, *self._name_change(path, kind, becomes, fate), told, becomes
                )

    def _is_refused_code(self, root: str, path: str, code: Any) -> bool:
        node = find_node(self._step.read_models[root], path)
        return isinstance(node, Text) and node.codes is not None and code not in node.codes

    def _name_fate(self, path: str, made: ProbeResult, result: Any, has_text: bool) -> str:
        if not made.root:
            return "no such vehicle; the sender gets a report"
        if result is None:
            return "text" if has_text else "nothing"
        return ", and the sender's code as text" if has_text else ""

    def _explain_loss(self, path: str, made: ProbeResult, fate: str, told: str) -> Row:
        """Return the row of a field that does not arrive, under the name that `lost` gives it."""
        whole = min((lost for lost in made.lost if path.startswith(lost)), key=len, default=path)
        if self._step.name == TO_FIRE:
            fate = "nothing: it stays in the health force" if fate == "nothing" else fate
        elif whole != path and made.lines:  # the text of an object lacks its technical fields
            fate = "text"
        has_field = find_node(self._step.read_models[made.root], path) is not None
        is_refused = has_field and not self._step.conversion.changes_perimeter
        return Row(
            self._root,
            whole,
            "a value that the target refuses" if is_refused else "any value",
            fate,
            told,
        )

    def _name_change(
        self, path: str, kind: Any, becomes: dict[Any, Any], fate: str
    ) -> tuple[str, str]:
        """Describe what is sent and what is received, for codes that change in the same way."""
        (sent, read), codes, results = (
            self._find_labels(path),
            list(becomes),
            list(becomes.values()),
        )
        if kind == "same":
            return name_synonyms(codes, results, sent, read)
        names = name_codes(codes, sent)
        if any(
            "beside" in line and as_path(before + line["codes"]) == path
            for before, line in self._lines
        ):
            names += ", with a label that is neither"
        if kind is None:
            return names, fate
        is_family = (kind == "parent" and len(set(results)) > 1) or (
            codes == ["near"] and results[0].endswith(".00")
        )
        return names, (
            "its family" if is_family else name_code(results[0], {**sent, **read})
        ) + fate

    def _explain_fill(self, path: str, made: ProbeResult) -> Row:
        sent = next(
            (words for start, words in FILLED_FROM.items() if path.startswith(start)), "nothing"
        )
        fill = rules().meanings.find_fill((made.root, *path.split(".")[:-1]))
        if fill and fill.like:
            read = (
                "that of the case; "
                "the least committal one if the notes say that the first call differed"
            )
            return Row(self._root, path, sent, read, "filled")
        names = (
            FILLED_WITH.get(own)
            or (f'"{value}"' if " " in value else name_code(value, self._find_labels(own)[1]))
            for own, value in made.leaves
            if own.startswith(path) and not own.endswith(".label.")
        )
        return Row(
            self._root, path, sent, ", ".join(dict.fromkeys(names)) or "an empty one", "filled"
        )

    def _explain_flag(self, path: str, way: FieldPath) -> Iterator[Row]:
        flag, target = (
            rules().meanings.flags.get(way[-1]),
            self._step.read_models[self._step.rename(self._root)],
        )
        if flag and find_node(target, path) is None:
            codes = name_codes(
                list(map(str, rules().meanings.vital[way[-1]])), self._find_labels(path)[0]
            )
            yield Row(
                self._root,
                as_path(".".join((*way[:-1], flag))),
                f"`{way[-1]}` {codes}",
                "`true`",
                "lost",
            )

    def _explain_rule(self, before: str, line: Line) -> Iterator[Row]:
        verb, name = next(iter(line.items()))
        path, to = as_path(before + name), as_path(before + line.get("to", name))
        rows, (sent, read) = rules().codes.get(line.get("by", ""), {}), self._find_labels(path)
        if verb == "derive":
            codes = "; ".join(name_code(code, {}) if code else "any other" for code in rows)
            results = name_in_order(rows.values(), self._find_labels(to)[1])
            yield Row(
                self._root, to, f"nothing, but a `{name}` of the family {codes}", results, "filled"
            )
        elif verb == "flag":
            for raised in dict.fromkeys(rows.values()):
                codes = name_codes([code for code in rows if rows[code] == raised], sent)
                results = (
                    f'`{raised}`; in a case without a call, the text "{line["label"]} : {raised}"'
                )
                yield Row(
                    self._root, to, f"the {name.rpartition('.')[2]} {codes}", results, "filled"
                )
        elif "beside" in line:
            pairs = {key: code for key, code in rows.items() if " " in key}
            codes = "; ".join("`{}` with the label {}".format(*key.split(" ", 1)) for key in pairs)
            yield Row(self._root, path, codes, name_in_order(pairs.values(), read), "", pairs)
        elif words := _say_rule(verb, line):
            yield Row(self._root, path, *words)


def _say_rule(verb: str, line: Line) -> tuple[str, str, str] | None:
    """Describe a verb without codes: what is sent, what is received, and how that is reported."""
    match verb:
        case "read" if "mark" in line:
            sent = f'the hub\'s mark `[#{line["mark"]}=…]`, or its line "{line["label"]} : …"'
            return sent, "the value in that mark or line", "filled"
        case "read":
            return f'the hub\'s line "{line["label"]} : …"', "the value in that line", "filled"
        case "erase":
            return f'"{line["label"]} : " and its id', "nothing", "lost"
        case "differ":
            return (
                "any value",
                f"text, unless it {'follows from' if 'by' in line else 'repeats'} `{line['from']}`",
                "lost",
            )
        case "move" if "label" in line:
            return (
                f"both this and `{line['to']}`",
                f"this as `{line['to']}`, the other as text",
                "lost",
            )
        case "entry":
            return "any value", "also an entry of `customMap`", ""
        case "join":
            return "several", "one, with a line and the time of each", "lost"
        case "own":
            return "an id that ends with `:hub-2` or the like", "the id that the recipient gave", ""
        case "shape" if line["as"] in SHAPES:
            return *SHAPES[line["as"]], "lost"
    return None


@cache
def step(name: str) -> ConversionStep:
    return ConversionStep(name)
