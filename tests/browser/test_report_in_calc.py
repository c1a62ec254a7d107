"""The report's tables, downloaded or copied, in LibreOffice Calc set to French."""

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

import pytest
from playwright.sync_api import Browser

from router.settings.config import Config
from tests.support.large_history import CONTENT, FORMULA, PERIOD, fill_large
from tests.support.needs import Need
from tests.support.report_pages import cells, copied, downloaded, site_of, visit
from tests.support.reported_hub import after_noon

CALC = Need("LibreOffice Calc", "libreoffice-calc", lambda: shutil.which("soffice") is not None)
pytestmark = pytest.mark.needs(CALC)

FRENCH_PROFILE = """<oor:items xmlns:oor="http://openoffice.org/2001/registry">
<item oor:path="/org.openoffice.Setup/L10N">
<prop oor:name="ooSetupSystemLocale" oor:op="fuse"><value>fr-FR</value></prop></item></oor:items>"""
FILTERS = {
    # The separator, the quote, UTF-8, the first line, and French.
    "csv": "Text - txt - csv (StarCalc):59,34,76,1,,1036",
    "tsv": "Text - txt - csv (StarCalc):9,34,76,1,,1036",
    "html": "HTML (StarCalc)",
}
OFFICE = "{urn:oasis:names:tc:opendocument:xmlns:office:1.0}"
TABLE = "{urn:oasis:names:tc:opendocument:xmlns:table:1.0}"
SUMMED = {"clients": (2, 3), "models": (1, 2), "days": (1, 2)}
"""Columns of counts that have the same place on the screen and in the file."""

Sheet = list[list[float | str]]


@pytest.fixture(scope="module")
def config(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Config]:
    fill_large(file := tmp_path_factory.mktemp("large") / "watch.sqlite")
    with site_of(file, CONTENT) as config:
        yield config


def opened(folder: Path, kind: str, files: dict[str, bytes]) -> dict[str, Sheet]:
    """Open files in Calc, and return the cells of each below its heading."""
    settings = folder / "profile/user/registrymodifications.xcu"
    settings.parent.mkdir(parents=True, exist_ok=True)
    settings.write_text(FRENCH_PROFILE)
    for name, content in files.items():
        (folder / f"{name}.{kind}").write_bytes(content)
    command = ["soffice", f"-env:UserInstallation={(folder / 'profile').as_uri()}", "--headless"]
    command += [f"--infilter={FILTERS[kind]}", "--convert-to", "fods", "--outdir", kind]
    subprocess.run([*command, *(f"{name}.{kind}" for name in files)], cwd=folder, check=True)
    return {name: _sheet(folder / kind / f"{name}.fods")[1:] for name in files}


def _sheet(file: Path) -> Sheet:
    rows: Sheet = []
    for row in ElementTree.parse(file).iter(f"{TABLE}table-row"):
        values: list[float | str] = []
        for cell in row:
            values += [_value(cell)] * int(cell.get(f"{TABLE}number-columns-repeated", 1))
        rows += [values] * int(row.get(f"{TABLE}number-rows-repeated", 1)) * any(values)
    return rows


def _value(cell: ElementTree.Element) -> float | str:
    """Return a number, a date as ISO text with a T, or a text."""
    assert cell.get(f"{TABLE}formula") is None
    if number := cell.get(f"{OFFICE}value"):
        return float(number)
    return cell.get(f"{OFFICE}date-value") or "".join(cell.itertext()).strip()


@pytest.mark.parametrize(
    ("locale", "kinds"), [("fr-FR", ("csv", "tsv", "html")), ("en-GB", ("html",))]
)
def test_calc_has_the_screens_rows_and_sums_and_computes_no_users_text(
    browser: Browser, config: Config, tmp_path: Path, locale: str, kinds: tuple[str, ...]
) -> None:
    files: dict[str, dict[str, bytes]] = {kind: {} for kind in FILTERS}
    screen = {}
    with visit(browser, config, locale=locale) as page:
        page.goto(f"/exploitation/rapport?{PERIOD}")
        for name in (*SUMMED, "outages"):
            files["csv"][name] = downloaded(page, name)
            text, html = copied(page.locator(f"#table-{name} table"))
            files["tsv"][name], files["html"][name] = text.encode(), html.encode()
            screen[name] = cells(page, name)
        delivered = _whole(page.locator("#totals b").first.inner_text())

    for kind in kinds:
        sheets = opened(tmp_path, kind, files[kind])
        for name, columns in SUMMED.items():
            assert len(sheets[name]) == len(screen[name]), (kind, name)
            for at in columns:
                shown = sum(_whole(row[at]) for row in screen[name])
                assert _sum(sheets[name], at) == shown, (kind, name, at)
        assert _sum(sheets["models"], 1) == _sum(sheets["days"], 1) == delivered > 100_000
        assert _sum(sheets["outages"], 4) == 150 * len(screen["outages"])
        assert sheets["outages"][0][3] == after_noon(1, 150).isoformat(), kind
        vendor, _, _, connected, inbox_seconds = sheets["clients"][0][1:6]
        assert (vendor, connected) == (f"'{FORMULA}", 100), kind
        assert isinstance(inbox_seconds, float), kind
        assert 0 < inbox_seconds < 1


def _whole(shown: str) -> int:
    return int("".join(filter(str.isdigit, shown)))


def _sum(sheet: Sheet, column: int) -> float:
    """Sum as a spreadsheet does, which leaves texts out."""
    return sum(value for row in sheet if isinstance(value := row[column], float))
