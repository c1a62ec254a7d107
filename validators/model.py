"""A model as a tree of nodes, built once from its JSON Schema by `schema.py`.

Fields keep the schema's order. A class that occurs in several places is one shared node.
"""

from dataclasses import dataclass, field

from validators.limits import Limit


@dataclass(frozen=True, eq=False)
class Text:
    """A string; `codes` when it is drawn from a closed list."""

    codes: tuple[str, ...] | None = None
    pattern: str | None = None
    date_time: bool = False
    nomenclature: str | None = None
    """The nomenclature that the field draws on."""
    nomenclature_codes: frozenset[str] | None = None
    """The nomenclature's codes, if the schema also allows others: those cause a warning. None
    disables the warning."""
    date: bool = False
    """Whether it is a day without a time."""
    limits: tuple[Limit, ...] = ()


@dataclass(frozen=True, eq=False)
class Number:
    """A number, `integer` when it must be whole (1.0 is whole)."""

    integer: bool = False
    limits: tuple[Limit, ...] = ()


@dataclass(frozen=True, eq=False)
class Boolean:
    """true or false."""


@dataclass(frozen=True, eq=False)
class Array:
    """A repeated field."""

    items: "Node"
    min_items: int = 0
    max_items: int | None = None


@dataclass(eq=False)
class Object:
    """A class. `closed`: fields that it does not list are refused."""

    name: str
    fields: dict[str, "Node"] = field(default_factory=dict)
    required: frozenset[str] = frozenset()
    closed: bool = True


Node = Text | Number | Boolean | Array | Object


def find_node(model: Node | None, path: str) -> Node | None:
    """Return the node of a field, or of its elements if it is a list; None if the model lacks the
    field."""
    for name in path.split("."):
        model = model.fields.get(name) if isinstance(model, Object) else None
        model = model.items if isinstance(model, Array) else model
    return model
