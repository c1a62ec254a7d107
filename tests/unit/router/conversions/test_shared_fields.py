"""The table of the fields that may leave the health force (docs/reference/shared-fields.md)."""

from collections.abc import Iterator

from admin.models.fields import Models
from router.conversions.crossing import CROSSING
from router.conversions.whitelist import Shape
from tests.unit.router.conversions.making import SCHEMAS

MODELS = Models(SCHEMAS / "v3")


def test_the_fields_listed_as_shared_with_the_fire_service_all_exist_in_the_schemas() -> None:
    def find_paths(shape: Shape, before: str) -> Iterator[str]:
        for name, inner in shape.items():
            yield before + name
            yield from find_paths(inner or {}, f"{before}{name}.")

    for model, crossing in CROSSING.items():
        if crossing.fields is not None:
            assert MODELS.entries[crossing.root].model == model
            assert set(find_paths(crossing.fields, "")) - MODELS.by_name[model].keys() == set()
