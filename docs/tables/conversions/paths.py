"""Names each field by a path that is the same in all versions of the models."""

from collections.abc import Iterator
from functools import cache
from typing import Any

from validators.model import Array, Node, Object

RENAMED = {
    "mobilizedResource": "resource",
    "vehiculeType": "vehicleType",
    "teamCare": "medicalLevel",
    "idPat": "patientId",
    "idObs": "medicalNoteId",
    "obsDatime": "datetime",
    "operationId": "missionId",
}
"""The fields that have another name in another version.

`lost` and `filled` use the name that a field has in the step that changes it.
"""
RENAMED_PATHS = {
    "position.id.": "position.resourceId.",
    "resource.id.": "resource.resourceId.",
    "resource.type.": "resource.resourceType.",
}
TEXTS = (
    "freetext.",
    "FREETEXT.",
    "operator.label.",
    "errorCause.",
    "statusString.",
    "customMap.key.",
    "customMap.label.",
    "customMap.value.",
)
"""The fields for free text, in which the hub may write."""
Leaves = list[tuple[str, Any]]


@cache
def extend_path(path: str, name: str) -> str:
    """Return the path of a field inside `path`, as v3 names it. A path ends with a dot."""
    own = f"{path}{RENAMED.get(name, name)}."
    return RENAMED_PATHS.get(own, own)


def as_path(told: str) -> str:
    """Return the path of a name in `lost` or `filled`."""
    path = ""
    for name in told.split("."):
        path = extend_path(path, name)
    return path


def find_leaves(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from find_leaves(inner, extend_path(path, name))
    elif isinstance(value, list):
        for inner in value:
            yield from find_leaves(inner, path)
    else:
        yield path, value


def find_node(model: Object, path: str) -> Node | None:
    """Return the node at a path, or None if the model lacks it."""
    node: Node | None = model
    at = ""
    while isinstance(node, Object) and at != path:
        fields = {extend_path(at, name): inner for name, inner in node.fields.items()}
        at = next((own for own in fields if path.startswith(own)), "")
        node = fields.get(at)
        node = node.items if isinstance(node, Array) else node
    return node if at == path else None


def is_text(path: str) -> bool:
    # That one is a code.
    return path.endswith(TEXTS) and not path.endswith("externalInfo.freetext.")
