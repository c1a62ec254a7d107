"""Gives an imported pack its nomenclatures, and tells which ones a pack lacks.

A release publishes them as CSV files. Not every release's schemas name them, so a field that names
none gets that of the same field in the generation's shipped pack. A list that the release lacks is
taken from that pack too (docs/reference/model-packs.md#importing-a-release).
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from validators.model import Node, Object, Text, item_of
from validators.nomenclatures import ListedCode
from validators.packs import Pack
from validators.schema import NOMENCLATURE
from validators.spreadsheets import NotCsv, from_header, parse_csv, plain_title

Lists = Mapping[str, tuple[ListedCode, ...]]
"""Nomenclatures by name."""
_CODE: Final = "code"
_IS_LABEL: Final = re.compile(r"labeln\d+").fullmatch


def read_list(text: str) -> tuple[ListedCode, ...]:
    """Parse a nomenclature as a release publishes it. Raises NotCsv.

    A code's label is that of its deepest level, among the columns `label_n1`, `label_n2` …
    """
    rows = from_header(parse_csv(text, _is_header), _is_header)
    if not rows:
        raise NotCsv("has no line with the columns code and label_n1")
    titles = [plain_title(cell) for cell in rows[0][1]]
    if titles.count(_CODE) > 1:
        raise NotCsv(f"line {rows[0][0]}: has the column code twice")
    codes = []
    for _, cells in rows[1:]:
        row = dict(zip(titles, cells, strict=False))
        labels = [row[title] for title in sorted(row) if _IS_LABEL(title) and row[title]]
        if row.get(_CODE):
            codes.append(ListedCode(row[_CODE], labels[-1] if labels else ""))
    if not codes:
        raise NotCsv("has no code")
    return tuple(codes)


def _is_header(cells: list[str]) -> bool:
    return {_CODE, "labeln1"} <= set(map(plain_title, cells))


class PublishedLists:
    """Chooses the nomenclatures of a new pack, from those of the release and of a shipped pack."""

    def __init__(self, of_release: Lists, shipped: Pack) -> None:
        self._of_release = of_release
        self._shipped = shipped
        # The schemas leave out the blank in the name of the file `ISO 3166-…`.
        self._names = {plain_title(name): name for name in (*shipped.nomenclatures, *of_release)}
        self._used: set[str] = set()
        self._unknown: set[str] = set()

    def link(self, schema: dict[str, Any], like: Text | None) -> None:
        """Make the published schema of a text field name its nomenclature, as the pack will.

        `like` is the same field in the shipped pack.
        """
        named = schema.pop(NOMENCLATURE, None) or self._inherited(schema.get("enum"), like)
        if name := self._names.get(plain_title(str(named or ""))):
            schema[NOMENCLATURE] = name
            self._used.add(name)
        elif named:
            self._unknown.add(str(named))

    def _inherited(self, codes: Any, like: Text | None) -> str | None:
        """Return the nomenclature of the shipped field, unless it lacks a new code of this one.

        A sender would else be warned of a code that the release's own schema lists.
        """
        if like is None or like.nomenclature is None:
            return None
        name = like.nomenclature
        listed = self._of_release.get(name) or self._shipped.nomenclatures[name]
        known = [*(each.code for each in listed), *(like.codes or ())]
        return None if isinstance(codes, list) and any(c not in known for c in codes) else name

    def chosen(self) -> Lists:
        """Return the lists of the release, and those of the shipped pack that it needs too."""
        borrowed = {name: self._shipped.nomenclatures[name] for name in self._borrowed()}
        return {**borrowed, **self._of_release}

    def sources(self) -> Iterator[str]:
        """Yield the lines that say where the lists come from."""
        if self._of_release:
            yield f"{len(self._of_release)} nomenclatures, from the release"
        if borrowed := self._borrowed():
            lacks = f"lacks {', '.join(borrowed)}" if self._of_release else "has none"
            yield (
                f"{len(borrowed)} nomenclatures, from the shipped pack {self._shipped.name}: "
                f"the release {lacks}"
            )
        if self._unknown:
            yield f"no nomenclature found for {', '.join(sorted(self._unknown))}"

    def _borrowed(self) -> list[str]:
        wanted = self._used if self._of_release else self._shipped.nomenclatures.keys()
        return sorted(wanted - self._of_release.keys())


def find_lacking(pack: Pack, shipped: Pack) -> list[str]:
    """Return the nomenclatures that a pack lacks for the fields that it shares with `shipped`."""
    used = {
        name
        for root, model in pack.classes()[2].items()
        for name in _find_unlinked(model, shipped.class_of(root))
    }
    return sorted(used - pack.nomenclatures.keys())


def _find_unlinked(node: Node | None, like: Node | None) -> Iterator[str]:
    match item_of(node), item_of(like):
        case Object() as group, Object() as shipped:
            for name, inner in shipped.fields.items():
                yield from _find_unlinked(group.fields.get(name), inner)
        case Text(nomenclature=None), Text(nomenclature=str() as name):
            yield name
