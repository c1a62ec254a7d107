"""Tests that all pages take their colours from shared variables, so that dark mode works."""

import re
from importlib.resources import files

import pytest

OF_PAGES = sorted(each.name for each in files("web").joinpath("pages").iterdir())
SHEETS = [f"pages/{name}" for name in OF_PAGES if name.endswith(".css") and name != "look.css"]


@pytest.mark.parametrize("name", [*SHEETS, "sandbox/specs/pages/specs.css"])
def test_stylesheets_use_only_shared_variables_for_colours_and_font_sizes(name: str) -> None:
    rules, scale = ((files("web") / each).read_text("utf-8") for each in (name, "pages/look.css"))
    assert re.findall(r"#[0-9a-f]{3,8}\b|rgba?\(|font(?:-size)?: [\d.]+", rules) == []
    assert set(re.findall(r"var\((--[\w-]+)", rules)) <= set(re.findall(r"(--[\w-]+):", scale))
