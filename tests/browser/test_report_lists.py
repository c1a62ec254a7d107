"""The report's outages as a watch has found them, and its long tables. No broker is needed."""

import re
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from router.settings.config import Config
from tests.support import history_world, large_history
from tests.support.browser import ARTEFACTS, look
from tests.support.history import fill
from tests.support.history_world import Watch, World
from tests.support.judged_room import Room
from tests.support.large_history import CLIENTS, FORMULA, OUTAGES, PERIOD, fill_large
from tests.support.needs import PDF_READER
from tests.support.report_pages import cells, copied, downloaded, site_of, visit
from tests.support.reported_hub import CONTENT, after_noon, day, noon
from tests.support.shell import in_process
from tests.unit.watch import making
from watch.history.calendar import end_of, start_of

PLAYED_DAY = day(2)
PLAYED = f"/exploitation/rapport?since={PLAYED_DAY}&until={PLAYED_DAY}"


def at_minute(minutes: int) -> str:
    """Return a time of the played day as the page shows it."""
    return f"{after_noon(2, 60 * minutes):%d/%m/%Y %H:%M}"


@pytest.fixture(scope="module", autouse=True)
def played(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """Play two days from noon on, before any server runs: they replace the process's clocks."""
    with pytest.MonkeyPatch.context() as patches:
        patches.setattr(history_world, "FIRST_DAY", PLAYED_DAY)
        with World.playing(tmp_path_factory.mktemp("room")) as world:
            room_file = _play_an_absent_room(world)
        with World.playing(tmp_path_factory.mktemp("stops")) as world:
            _play_stops(world)
    return {"room": room_file, "stops": world.folder / "watch.sqlite"}


def _play_an_absent_room(world: World) -> Path:
    """The room is away for three minutes, in which its cases expire. Later it leaves for good."""
    room = Room(world)
    with closing(room.store):
        room.is_connected = False
        for name in "abc":
            room.inbox = 1
            room.gets(name)
            room.wait(18)
            room.inbox = 0
            room.loses(name, "expired")
            room.wait(38)
        room.is_connected = True
        room.wait(100)
        room.restart()
        room.wait(200)
        room.is_connected = False
        room.inbox = 1
        room.gets("d")
        room.wait(240)
    return room.file


def _play_stops(world: World) -> None:
    """In twenty minutes, the watch is stopped for four, and the hub for two."""
    watch = Watch(world)
    world.run(240, 5)
    watch.stop()
    world.run(240, 5)
    watch.start()
    world.run(240, 5)
    world.stop_hub()
    world.run(120, 5)
    world.start_hub()
    world.run(360, 5)


@pytest.fixture(scope="module")
def large(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Config]:
    fill_large(file := tmp_path_factory.mktemp("large") / "watch.sqlite")
    with site_of(file, large_history.CONTENT) as config:
        yield config


def test_an_outage_ends_when_the_room_is_back_and_one_that_lasts_has_no_end(
    browser: Browser, played: dict[str, Path]
) -> None:
    with site_of(played["room"], making.CONTENT) as config, visit(browser, config) as page:
        page.goto(PLAYED)
        assert cells(page, "outages") == [
            ["SAMU 50", "messages non lus", at_minute(0), at_minute(3), "3 min"],
            ["SAMU 50", "messages non lus", at_minute(8), "en cours", "4 min"],
        ]
        assert cells(page, "outage_totals")[0][2:] == ["2", "7 min", at_minute(8), "en cours"]


def test_time_without_a_watch_or_a_hub_is_listed_and_is_not_connected_time(
    browser: Browser, played: dict[str, Path]
) -> None:
    with site_of(played["stops"], history_world.CONTENT) as config, visit(browser, config) as page:
        page.goto(PLAYED)
        assert [at_minute(4), at_minute(8), "4 min"] in cells(page, "not_observed")
        assert cells(page, "hub_outages") == [[at_minute(12), at_minute(14), "2 min"]]
        connected = float(downloaded(page, "clients").split(b";")[10].replace(b",", b"."))
        assert 0 < connected < 71


@pytest.mark.ci
def test_a_copied_table_has_all_its_rows_with_plain_numbers_and_no_formula(
    browser: Browser, large: Config
) -> None:
    with visit(browser, large) as page:
        page.goto(f"/exploitation/rapport?{PERIOD}")
        assert len(cells(page, "clients")) < CLIENTS
        text, html = copied(page.locator("#table-clients table"))
        heading, *rows = (line.split("\t") for line in text.splitlines())
        shown = cells(page, "clients")
        assert heading[2:6] == ["Envoyés", "Reçus", "Connecté (%)", "Remise (p95) (s)"]
        assert len(rows) == len(shown) == html.count("<tr>") - 1 == CLIENTS
        assert " " in shown[0][2]
        assert [row[2] for row in rows] == [row[2].replace(" ", "") for row in shown]
        assert (shown[0][1], rows[0][1]) == (FORMULA, '"\'=1+1;""<b>é"')
        assert "<b>" not in html

        text, _ = copied(page.locator("#table-outages tbody tr").first)
        times = f"{after_noon(1)}\t{after_noon(1, 150)}"
        assert text == f"SAMU 001\tmessages non lus\t{times}\t150\n"
        text, _ = copied(page.locator("#table-clients td").nth(1))
        assert text.strip() == FORMULA, "the words of one cell are copied as they are"


@pytest.mark.needs(PDF_READER)
def test_each_list_unfolds_and_prints_whole(browser: Browser, large: Config) -> None:
    with visit(browser, large) as page:
        page.goto(f"/exploitation/rapport?{PERIOD}")
        assert [row[:3] for row in cells(page, "version_totals")] == [["v3", "30", "30"]]
        look(page, "report-folded", "light")
        page.pdf(path=ARTEFACTS / "report-whole.pdf", prefer_css_page_size=True)
        command = ["pdftotext", "-layout", str(ARTEFACTS / "report-whole.pdf"), "-"]
        printed = " ".join(subprocess.check_output(command, text=True).split())
        assert printed.count("messages non lus") == OUTAGES + 1  # and their total
        assert printed.count("mauvais type") == CLIENTS
        assert "CSV" not in printed

        for name, count in (("outages", OUTAGES), ("errors", CLIENTS), ("versions", CLIENTS)):
            assert len(cells(page, name)) == 20
            table = page.locator(f"#table-{name}")
            table.get_by_role("button", name=f"Voir les {count} lignes").click()
            assert len(cells(page, name)) == count


def test_small_shares_can_be_read_and_the_page_rounds_as_the_command(
    browser: Browser, large: Config
) -> None:
    with visit(browser, large) as page:
        page.goto(f"/exploitation/rapport?{PERIOD}")
        expect(page.locator("#totals b").nth(2)).to_have_text("0,01 %")
        plot = page.locator("#refusedByDay")
        assert float(plot.locator("rect.refused").get_attribute("height") or 0) > 45
        expect(plot.locator("g text").first).to_have_text(f"{day(3):%d/%m/%Y}")
        expect(page.locator("#missing, .unseen")).to_have_count(0)

        period = f"--since={day(3)}", f"--until={day(1)}"
        folder = large.ihm.file.parent
        said = in_process("report", f"--config={folder / 'hubex.toml'}", *period).stdout
        lines = {" ".join(line.split()) for line in said.splitlines()}
        _, count, *times = cells(page, "times")[1]
        figures = " ".join([count.replace(" ", ""), *times]).replace(",", ".")
        assert f"acknowledgement {figures}" in lines
        total = cells(page, "outage_totals")[0][3]
        assert total == "1 h 03"
        assert re.search(f"unread +{OUTAGES} +{total}", said)


def test_many_missing_periods_have_a_total_and_can_all_be_read(
    browser: Browser, tmp_path: Path
) -> None:
    starts = [noon(1) + 600 * number for number in range(30)]
    seen = zip(
        [start_of(day(1)), *(at + 60 for at in starts)], [*starts, end_of(day(1))], strict=True
    )
    fill(file := tmp_path / "watch.sqlite", CONTENT, seen=seen)
    client = CONTENT.clients[0].id
    with site_of(file, CONTENT) as config, visit(browser, config, client) as page:
        page.goto(f"/c/{client}/erreurs?since={day(1)}&until={day(1)}")
        page.get_by_role("link", name="30 min en tout").click()
        page.get_by_role("button", name="Voir les 30 lignes").click()
        assert [row[2] for row in cells(page, "missing")] == ["60 s"] * 30
