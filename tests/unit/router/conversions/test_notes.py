"""The text that stands for fields without a place, beside that of the national converter."""

import json
from pathlib import Path
from typing import Any

import pytest

from router.conversions.notes import block

TEXTS: list[tuple[Any, str]] = json.loads((Path(__file__).parent / "notes.json").read_text("utf-8"))


@pytest.mark.parametrize(("value", "text"), TEXTS)
def test_a_value_reads_as_the_national_converter_writes_it_but_for_where_lines_break(value: Any, text: str) -> None:
    assert f"L : {block(value)}".split() == text.split()
