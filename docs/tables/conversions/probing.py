"""Find what the compiled rules do to each value, by converting a message that has little else."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from docs.tables.conversions.messages import SENT, address, read_use_case
from docs.tables.conversions.paths import Leaves, as_path, find_leaves, is_text
from router.conversions.context import FieldPath
from router.conversions.convert import Conversion
from router.conversions.ids import KINDS
from validators.model import Array, Boolean, Node, Number, Object, Text
from validators.pattern_words import example_of


class ProbeResult(NamedTuple):
    """The result of converting one probe message.

    `root` is "" if the hub delivers nothing. `lost` has paths, and `filled` has names.
    """

    root: str
    leaves: Leaves
    lost: tuple[str, ...]
    filled: tuple[str, ...]

    def find(self, path: str) -> list[Any]:
        return [value for own, value in self.leaves if own.startswith(path)]

    @property
    def lines(self) -> set[str]:
        return {line for path, value in self.leaves if is_text(path) for line in value.splitlines()}

    def tell(self, path: str) -> str:
        """Return how a field is reported: "lost", "filled", both, or ""."""
        names = {
            "lost": self.lost,
            "filled": tuple(map(as_path, self.filled if self.find(path) else ())),
        }
        return ", ".join(word for word, told in names.items() if path.startswith(told))


def list_fields(node: Node, way: FieldPath = ()) -> Iterator[tuple[FieldPath, Node]]:
    """Yield the path of each field that holds a plain value, with its node."""
    node = node.items if isinstance(node, Array) else node
    if isinstance(node, Object):
        for name, inner in node.fields.items():
            yield from list_fields(inner, (*way, name))
    else:
        yield way, node


def make_plain(node: Node, name: str) -> Any:
    """Return a value that no rule changes, if the field has one."""
    if isinstance(node, Text) and name in KINDS:
        return "fr.health.samuA" if name == "owner" else f"fr.health.samuA.{KINDS[name]}1"
    if isinstance(node, Text) and "SIS" in (node.codes or ()):  # each pack has this type of vehicle
        return "SIS"
    if isinstance(node, Text) and node.nomenclature_codes and not node.codes:
        return min(node.nomenclature_codes)
    return make_value(node, 1000)


def make_distinct(node: Node, name: str) -> Any:
    """Return a value that no other field of a probe has."""
    if isinstance(node, Text) and name in KINDS:
        return "fr.health.samuC" if name == "owner" else f"fr.health.samuC.{KINDS[name]}2"
    return True if isinstance(node, Boolean) else make_value(node, 1001)


def make_value(node: Node, serial: int) -> Any:
    """Return a valid value, which differs for each `serial` where the field leaves a choice."""
    if isinstance(node, Number):
        return serial if node.integer else serial + 0.5
    if not isinstance(node, Text):
        return False
    if node.codes:
        return node.codes[0]
    if node.date_time:
        return (datetime.fromisoformat(SENT) - timedelta(minutes=serial)).isoformat()
    return example_of(node.pattern) if node.pattern else f"t{serial}x"


def make_least(node: Node, name: str, way: FieldPath | None, value: Any) -> Any:
    """Return a value that has the required fields, and `value` at the path `way`."""
    if isinstance(node, Array):
        return [make_least(node.items, name, way, value)]
    if not isinstance(node, Object):
        return make_plain(node, name) if way is None else value
    below = {way[0]: way[1:]} if way else {}
    wanted = {*node.required, *below, "state"}  # RC-RI has no vehicle without a state
    return {
        own: make_least(inner, own, below.get(own), value)
        for own, inner in node.fields.items()
        if own in wanted
    }


def flatten(body: Any, sent_root: str) -> Leaves:
    return [(locate(sent_root, path), value) for path, value in find_leaves(body)]


def locate(sent_root: str, path: str) -> str:
    """Normalise the path of an RS-SR's field, so it is the same in each version and in RC-RI."""
    if sent_root != "resourcesStatus":
        return path
    return (
        f"state.{path}"
        if path in ("datetime.", "status.", "availability.")
        else path.removeprefix("resource.")
    )


def probe(conversion: Conversion, root: str, body: Any) -> ProbeResult:
    """Convert a body and return the first resulting message. Raises NotConvertible."""
    made = conversion.convert(*address(conversion, root, body))
    becomes, result = read_use_case(made.messages[0]) if made.messages else ("", {})
    return ProbeResult(
        becomes,
        flatten(result, root),
        tuple(locate(root, as_path(name)) for name in made.lost),
        made.filled,
    )
