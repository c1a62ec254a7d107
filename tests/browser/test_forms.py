"""Tests that the compose page's form shows a whole message and returns it unchanged."""

import re
from datetime import datetime
from pathlib import Path
from typing import Any, Final

import orjson
import pytest
from playwright.sync_api import Browser

from router.settings.pack_folders import shipped_packs
from tests.support.browser import window
from tests.support.hub import A, B
from tests.support.ihm import Site
from validators import load_pack
from validators.documents import judge
from web.sandbox import stories

ROOT: Final = Path(__file__).parents[2]
REFERENCE: Final = ROOT.parent / "shared" / "reference" / "samples" / "examples"
"""The folder of published example bodies, which exists only on some machines."""
USUAL_FILLED: Final = """
async (pack) => {
  const [{ USUAL }, { form, fresh, newMemory }, { guided, manifest }, { render }] =
    await Promise.all(
    ["/pages/usual.js", "/pages/form.js", "/pages/model.js", "/vendor/lit-html.js"]
      .map((name) => import(name)));
  const bodies = [], author = "fr.health.samu050", faults = { errors: [], warnings: [] };
  for (const { root } of (await manifest(pack)).use_cases.filter((each) => USUAL[each.model])) {
    const known = await guided(pack, root), value = fresh(known, known.schema, root, author);
    const place = document.createElement("div"), memory = newMemory();
    const changed = () =>
      render(form(value, known, { path: "$", faults, changed, memory, author }), place);
    changed();
    for (const field of place.querySelectorAll(".usual :is(input, select, textarea)")) {
      const guide = known.guide.get(
        field.closest(".field").dataset.path.slice(2).replaceAll("[0]", ""));
      field.value = field.options?.[1].value ?? guide.codes?.[0][0] ?? guide.fits ?? "essai";
      field.dispatchEvent(new Event("change"));
    }
    bodies.push({ [root]: value });
  }
  return bodies;
}
"""
"""JavaScript that fills only the common fields of each use case, and returns the bodies."""
THROUGH_THE_FORM: Final = """
async ([pack, root, value]) => {
  const [{ form, newMemory }, { guided }, { render }, { synchronise }] = await Promise.all(
    ["/pages/form.js", "/pages/model.js", "/vendor/lit-html.js", "/pages/controls.js"]
      .map((name) => import(name)));
  const known = await guided(pack, root), place = document.createElement("div");
  const faults = { errors: [], warnings: [] };
  render(form(value, known, { path: "$", faults, changed: () => {}, memory: newMemory(),
      author: "" }), place);
  synchronise(place);
  const fields = [
    ...place.querySelectorAll("input:not([aria-hidden]), textarea, select:not(.more)")];
  for (const field of fields) {
    field.agreed = null; // as if a person had typed it
    if (field.value) field.dispatchEvent(new Event("change"));
  }
  return [value, fields.length];
}
"""
"""JavaScript that retypes each field of a use case; returns the result and the field count."""


def leaves(value: object) -> list[object]:
    if isinstance(value, dict | list):
        return [
            leaf
            for inner in (value.values() if isinstance(value, dict) else value)
            for leaf in leaves(inner)
        ]
    return [value]


def same_moments(value: object) -> object:
    """Convert all times in a value to UTC, because a typed time gets the browser's offset."""
    moment = rb"\d{4}-\d\d-\d\dT[\d:]{8}[+-]\d\d:\d\d"
    in_utc = re.sub(
        moment,
        lambda at: b"%d" % datetime.fromisoformat(at[0].decode()).timestamp(),
        orjson.dumps(value),
    )
    return orjson.loads(in_utc)


def bodies(pack: str) -> list[tuple[str, dict[str, Any]]]:
    """Return the message templates and published examples that are valid in this pack."""
    known = load_pack(shipped_packs() / pack)
    found = []
    for card in (card for group in stories.groups() for card in group["stories"]):
        if pack in card["packs"]:
            whole = orjson.loads(stories.message(card["name"], known, A, B) or b"")
            inside = whole["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
            found += [
                (name, inner)
                for name, inner in inside.items()
                if name in {case.root for case in known.manifest.use_cases}
            ]
    for file in sorted(REFERENCE.rglob("*.json")):
        judged = judge(known, file.read_bytes())
        body = orjson.loads(file.read_bytes())
        if not judged.faults and not judged.whole and len(body) == 1:
            found += [(name, inner) for name, inner in body.items() if isinstance(inner, dict)]
    return found


@pytest.mark.parametrize("pack", ["v1", "v2", "v3"])
def test_every_sample_message_passes_through_the_web_form_unchanged(
    site: Site, browser: Browser, pack: str
) -> None:
    samples = bodies(pack)
    assert samples
    with window(browser) as context:
        page = context.new_page()
        page.goto(f"{site.url}/verifier")
        for root, value in samples:
            after, shown = page.evaluate(THROUGH_THE_FORM, [pack, root, value])
            assert same_moments(after) == same_moments(value), root
            assert shown >= len(leaves(value)), root


@pytest.mark.parametrize("pack", ["v1", "v2", "v3"])
def test_filling_only_the_common_form_fields_gives_a_valid_message(
    site: Site, browser: Browser, pack: str
) -> None:
    with window(browser) as context:
        page = context.new_page()
        page.goto(f"{site.url}/verifier")
        filled = page.evaluate(USUAL_FILLED, pack)
    known = load_pack(shipped_packs() / pack)
    assert len(filled) >= 6
    assert [fault for body in filled for fault in judge(known, orjson.dumps(body)).faults] == []
