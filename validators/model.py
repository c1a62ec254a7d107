"""A model as a tree of nodes, built once from its JSON Schema by `schema.py`.

Fields keep the schema's order. A class that occurs in several places is one shared node.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from validators.limits import Limit


@dataclass(frozen=True, eq=False)
class Text:
    """A string field. `codes` is set if the field is an enum."""

    codes: tuple[str, ...] | None = None
    pattern: str | None = None
    date_time: bool = False
    nomenclature: str | None = None
    """The name of the nomenclature (published code list) that the field uses."""
    nomenclature_codes: frozenset[str] | None = None
    """The nomenclature's codes, set only if the schema also allows other codes.

    Any other code causes a warning. None disables the warning.
    """
    date: bool = False
    """Whether the string is a date without a time."""
    limits: tuple[Limit, ...] = ()

    @property
    def listed_codes(self) -> frozenset[str]:
        """The codes of the field's enum, or else of its nomenclature; empty if it has neither."""
        return frozenset(self.codes or self.nomenclature_codes or ())

    @property
    def is_restricted(self) -> bool:
        """Whether the field has a pattern, a format or a limit."""
        return self.pattern is not None or self.date_time or self.date or bool(self.limits)


@dataclass(frozen=True, eq=False)
class Number:
    """A number field. If `integer` is set, the value must be whole (1.0 counts as whole)."""

    integer: bool = False
    limits: tuple[Limit, ...] = ()


@dataclass(frozen=True, eq=False)
class Boolean:
    """A boolean field."""


@dataclass(frozen=True, eq=False)
class Array:
    """A repeated field."""

    items: Node
    min_items: int = 0
    max_items: int | None = None


@dataclass(eq=False)
class Object:
    """A JSON object, also called a class. If `closed` is set, unlisted fields are refused."""

    name: str
    fields: dict[str, Node] = field(default_factory=dict)
    required: frozenset[str] = frozenset()
    closed: bool = True

    @property
    def is_free(self) -> bool:
        """Whether the class takes any content. In XML, no other class takes unlisted fields."""
        return not self.fields and not self.closed


Node = Text | Number | Boolean | Array | Object


def item_of(node: Node | None) -> Node | None:
    """Return the node of a list's items, or the node itself if it is no list."""
    return node.items if isinstance(node, Array) else node


def list_field_names(models: Iterable[Node]) -> set[str]:
    """Return the names of the fields of these models, at any depth."""
    names: set[str] = set()
    seen: set[Object] = set()
    waiting = list(models)
    while waiting:
        node = waiting.pop()
        if isinstance(node, Array):
            waiting.append(node.items)
        elif isinstance(node, Object) and node not in seen:
            seen.add(node)
            names |= node.fields.keys()
            waiting += node.fields.values()
    return names


def find_node(model: Node | None, path: str) -> Node | None:
    """Return the node at a dotted path (for a list, its items' node), or None if there is none."""
    for name in path.split("."):
        model = item_of(model.fields.get(name)) if isinstance(model, Object) else None
    return model
