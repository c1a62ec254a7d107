"""Checks codes against nomenclatures, the published code lists that fields refer to.

A code that the schema allows but the nomenclature lacks causes a warning, never a refusal.
"""

import re
from collections.abc import Iterable
from typing import Any, Final

import msgspec

from validators.faults import Fault, field_path
from validators.model import Array, Node, Object, Text

RULE: Final = "nomenclature"
"""The rule name of nomenclature warnings. Their `expected` is the nomenclature's name."""
MAX_WARNINGS: Final = 100
"""The maximum number of warnings for one message. The search stops at this number."""

_BEFORE_THE_FIELD: Final = re.compile(
    r"^\$(\.content\[\d+\]\.jsonContent\.embeddedJsonContent\.message)?\.?|\[\d+\]"
)


class ListedCode(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One code and what it stands for. A published list may have one code under several labels."""

    code: str
    label: str


class Nomenclature(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One file in a pack's `nomenclatures` folder. `version` is "" if the publisher gives none."""

    nomenclature: str
    codes: tuple[ListedCode, ...]
    version: str = ""


class NomenclatureIndex:
    """Finds codes that are not in their code list, visiting only fields that can lead to one."""

    def __init__(self, roots: Iterable[Object]) -> None:
        classes: dict[int, Object] = {}
        for root in roots:
            _gather(root, classes)
        self._fields: dict[int, list[tuple[str, str, Node]]] = {}
        """For each class, the fields that lead to a nomenclature, each with its path segment."""
        before = -1
        while before < len(self._fields):  # classes may contain themselves
            before = len(self._fields)
            for key, found in classes.items():
                leading = [
                    (n, field_path("", n), inner)
                    for n, inner in found.fields.items()
                    if self._leads(inner)
                ]
                if leading:
                    self._fields[key] = leading

    def warnings(self, value: Any, node: Node, path: str, found: list[Fault]) -> None:
        """Add a warning to `found` for each code not in its code list, up to `MAX_WARNINGS`.

        Values of the wrong type are skipped: validation reports them.
        """
        if len(found) >= MAX_WARNINGS:
            return
        if isinstance(node, Text):
            if (
                node.nomenclature_codes is not None
                and isinstance(value, str)
                and value not in node.nomenclature_codes
            ):
                found.append(Fault(path, RULE, node.nomenclature or "", "string"))
        elif isinstance(node, Array):
            for index, item in enumerate(value if isinstance(value, list) else ()):
                self.warnings(item, node.items, f"{path}[{index}]", found)
        elif isinstance(value, dict):
            for name, piece, inner in self._fields.get(id(node), ()):
                if name in value:
                    self.warnings(value[name], inner, path + piece, found)

    def _leads(self, node: Node) -> bool:
        if isinstance(node, Array):
            return self._leads(node.items)
        return id(node) in self._fields if isinstance(node, Object) else _draws(node)


def _draws(node: Node) -> bool:
    return isinstance(node, Text) and node.nomenclature_codes is not None


def _gather(node: Node, classes: dict[int, Object]) -> None:
    if isinstance(node, Array):
        _gather(node.items, classes)
    elif isinstance(node, Object) and id(node) not in classes:
        classes[id(node)] = node
        for inner in node.fields.values():
            _gather(inner, classes)


def field_of(warning: Fault) -> str:
    """Return a warning's path without envelope and indices: `createCase.qualification.code`.

    Warnings are counted by this path.
    """
    return _BEFORE_THE_FIELD.sub("", warning.path)
