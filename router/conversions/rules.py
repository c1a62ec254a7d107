"""Read the rules of `schemas/conversions/` and compile them into functions (docs/conversions.md#rules)."""

import re
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, Literal

import msgspec
from msgspec import Struct

from router.conversions import verbs
from router.conversions.context import Rule, Way
from router.conversions.verbs import CodeMap, Field, Note
from validators.nomenclatures import Nomenclature

CODES: Final = "codes.toml"
Line = Mapping[str, Any]
"""One rule as it is written: a verb with a path, then the verb's options."""
SiteMaps = Mapping[str, Mapping[str, tuple[str, str]]]
"""A site's code maps by name: code -> new code, new label."""


class UseCaseRules(Struct, frozen=True, forbid_unknown_fields=True):
    """The rules of one use case in one step."""

    like: str = ""
    """Take the `rules` of this other use case."""
    becomes: str = ""
    """The root element after the step."""
    vehicles: Literal["", "gather", "spread"] = ""
    rules: tuple[dict[str, Any], ...] = ()
    also_in: tuple[str, ...] = ()
    """Apply the `rules` to the objects in these fields too: an RC-EDA's alerts repeat the fields of the case."""
    complete: tuple[dict[str, Any], ...] = ()
    """Rules that add what the target requires. Towards another force they run after the white-list."""


class Step(Struct, frozen=True):
    """One file of rules: from one version or force to the next."""

    use_cases: Mapping[str, UseCaseRules]
    families: Mapping[str, Mapping[str, tuple[str, ...]]]


class Rules(Struct, frozen=True):
    """All steps, and the tables that they name."""

    steps: Mapping[str, Step]
    codes: Mapping[str, Mapping[str, str]]
    lists: Mapping[str, frozenset[str]]
    """Closed lists of codes."""
    names: Mapping[str, Mapping[str, str]]
    """The French names of the codes of a nomenclature."""


def load_rules(schemas: Path) -> Rules:
    """Load the rules that ship with the model packs of this folder. Raises OSError, ValueError."""
    folder = schemas / "conversions"
    texts = {path.name: tomllib.loads(path.read_text("utf-8")) for path in sorted(folder.glob("*.toml"))}
    codes = msgspec.convert(texts.pop(CODES), dict[str, dict[str, str]])
    steps = {name.removesuffix(".toml"): _read_step(text) for name, text in texts.items()}
    lines = [line for step in steps.values() for case in step.use_cases.values() for _, line in walk(case.rules)]
    lists = {line["list"]: _read_list(schemas, line["list"]) for line in lines if "list" in line}
    names = {line["names"]: _read_names(schemas, line["names"]) for line in lines if "names" in line}
    return Rules(steps, codes, lists, names)


def walk(lines: Sequence[Line], before: str = "") -> Iterator[tuple[str, Line]]:
    """Yield each rule, also those inside `each`, with the path of the element that it changes."""
    for line in lines:
        if "each" in line:
            yield from walk(line["rules"], f"{before}{line['each']}.")
        else:
            yield before, line


def _read_step(text: dict[str, Any]) -> Step:
    families = msgspec.convert(text.pop("families", {}), dict[str, dict[str, tuple[str, ...]]])
    return Step(msgspec.convert(text, dict[str, UseCaseRules]), families)


def _read_list(schemas: Path, name: str) -> frozenset[str]:
    pack, _, codes = name.partition("/")
    return frozenset(msgspec.json.decode((schemas / pack / "codes" / f"{codes}.json").read_bytes())["enum"])


def _read_names(schemas: Path, name: str) -> dict[str, str]:
    text = (schemas / "v3" / "nomenclatures" / f"HubSante.{name}.json").read_bytes()
    return {each.code: each.label for each in msgspec.json.decode(text, type=Nomenclature).codes}


class _Options:
    """The options of one rule. The compiler pops each one that it uses, so those that remain are mistakes."""

    def __init__(self, line: Line, before: str) -> None:
        self.rest = dict(line)
        self.pop = self.rest.pop
        self.verb = next(iter(line))
        self._before = before
        self.field = self.pop_field(self.verb)
        self.way = self.field.way

    def pop_field(self, option: str) -> Field:
        path = self.pop(option)
        return Field(tuple(path.split(".")), f"{self._before}{path}")

    def pop_way(self, option: str) -> Way:
        return self.pop_field(option).way


class Compiler:
    """Compiles the rules of one step. `vehicle_types` are the codes that the target pack has, by use case."""

    def __init__(
        self, rules: Rules, step: Step, vehicle_types: Mapping[str, frozenset[str]], site_maps: SiteMaps
    ) -> None:
        self._rules, self._step, self._vehicle_types, self._site_maps = rules, step, vehicle_types, site_maps

    def compile(self, lines: Sequence[Line], before: str = "") -> tuple[Rule, ...]:
        """Compile rules for the element at the path `before`. Raises ValueError, KeyError."""
        compiled = []
        for line in lines:
            options = _Options(line, before)
            rule = _VERBS[options.verb](self, options)
            if options.rest:
                raise ValueError(f"conversion rule {options.verb} {options.field.name}: unknown {list(options.rest)}")
            if rule is not None:
                compiled.append(rule)
        return tuple(compiled)

    def _note(self, options: _Options) -> Note:
        names = self._rules.names[options.pop("names")] if "names" in options.rest else {}
        return Note(options.pop("label"), options.pop("into", ""), names)

    def _optional_note(self, options: _Options) -> Note | None:
        return self._note(options) if "label" in options.rest else None

    def _codes(self, options: _Options) -> Rule:
        rows = self._rules.codes[options.pop("by")]
        back: dict[str, str] = {}
        for code, becomes in rows.items():
            back.setdefault(becomes, code)
        coarser = frozenset(code for code, becomes in rows.items() if back[becomes] != code)
        closed = options.pop("closed", False)
        codes = CodeMap(back, closed=closed) if options.pop("back", False) else CodeMap(rows, coarser, closed)
        return verbs.map_code(options.field, codes, self._optional_note(options), options.pop("beside", None))

    def _check(self, options: _Options) -> Rule:
        is_known: Callable[[str], object]
        if "pattern" in options.rest:
            is_known = re.compile(options.pop("pattern"), re.ASCII).fullmatch
        else:
            is_known = self._rules.lists[options.pop("list")].__contains__
        key, instead = options.pop("field", "code"), options.pop("instead", None)
        return verbs.check(options.field, key, is_known, self._note(options), instead)

    def _translate(self, options: _Options) -> Rule | None:
        rows, note = self._site_maps.get(options.pop("by")), self._note(options)
        return verbs.translate(options.field, rows, note) if rows else None

    def _family(self, options: _Options) -> Rule:
        families, known = self._step.families[options.pop("by")], self._vehicle_types.get(options.pop("of"))
        return verbs.map_family(options.field, families, known, self._note(options))

    def _derive(self, options: _Options) -> Rule:
        return verbs.derive(options.way, options.pop_field("to"), self._rules.codes[options.pop("by")])

    def _to_text(self, options: _Options) -> Rule:
        unless, one_each = options.pop("unless", None), options.pop("one_each", False)
        return verbs.to_text(options.field, self._note(options), unless, one_each)


_VERBS: Final[Mapping[str, Callable[[Compiler, _Options], Rule | None]]] = {
    "codes": Compiler._codes,
    "check": Compiler._check,
    "translate": Compiler._translate,
    "family": Compiler._family,
    "derive": Compiler._derive,
    "note": Compiler._to_text,
    "differ": lambda own, rule: verbs.differ(rule.field, rule.pop_way("from"), own._note(rule)),
    "move": lambda own, rule: verbs.move(rule.field, rule.pop_field("to"), own._optional_note(rule)),
    "each": lambda own, rule: verbs.each(rule.way, own.compile(rule.pop("rules"), f"{rule.field.name}.")),
    "copy": lambda _, rule: verbs.copy(rule.way, rule.pop_way("to")),
    "drop": lambda _, rule: verbs.drop(rule.field),
    "default": lambda _, rule: verbs.default(rule.field, rule.pop("value")),
    "count": lambda _, rule: verbs.count(rule.way, rule.pop_field("to"), rule.pop("as")),
    "entry": lambda _, rule: verbs.add_entry(rule.way, rule.pop("key"), rule.pop("label")),
    "join": lambda _, rule: verbs.join(rule.field),
    "own": lambda _, rule: verbs.restore_id(rule.way),
    "shape": lambda _, rule: verbs.reshape(rule.field, rule.pop("as")),
}
