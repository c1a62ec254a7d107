"""The operators' report and a vendor's errors, on a filled history, without a broker."""

import re
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from clientlib.connect import ClientError
from router.core.directory.version import Change, ChangeKind, Version
from router.settings.config import Config
from tests.support.browser import ARTEFACTS, look, window
from tests.support.reported_hub import (
    CONTENT,
    FIELD_OF_A,
    FIELD_OF_B,
    A,
    B,
    day,
    noon,
    watch_with_history,
)
from tests.support.web_server import config_without_hub, pages_served
from web.shared import parties
from web.shared.access import Access

WEEK = f"since={day(6)}&until={day(1)}"


@pytest.fixture(scope="module")
def watch(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    with watch_with_history(tmp_path_factory.mktemp("history")) as section:
        yield section


@contextmanager
def site(
    folder: Path, watch: dict[str, Any], changes: tuple[Change, ...] | None = ()
) -> Iterator[Config]:
    """Serve the pages with a directory that has these changes, or for None without a directory."""

    async def directory_in_force(_: object) -> Version:
        if changes is None:
            raise ClientError("the broker is away")
        return Version(number=1, by="", at=at, content=CONTENT, changes=changes)

    at = datetime.now(UTC)
    config = config_without_hub(folder, watch=watch)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(parties, "directory_in_force", directory_in_force)
        with pages_served(config):
            yield config


@pytest.fixture(scope="module")
def config(tmp_path_factory: pytest.TempPathFactory, watch: dict[str, Any]) -> Iterator[Config]:
    with site(tmp_path_factory.mktemp("report"), watch) as served:
        yield served


@contextmanager
def visit(browser: Browser, config: Config, *clients: str) -> Iterator[Page]:
    """Yield the page of a guest of these clients, or without any of an operator."""
    with closing(Access(config.ihm.file)) as access:
        token = access.invite("Marie", clients, is_operator=not clients)
        cookie = {"name": "hubex", "value": access.enter(token), "url": config.ihm.address}
    options = {"base_url": config.ihm.address, "timezone_id": "America/Martinique"}
    with window(browser, "status of 400", bypass_csp=True, **options) as context:
        context.add_cookies([cookie])  # type: ignore[list-item]
        yield context.new_page()


def test_an_operator_reads_and_prints_the_report_of_a_period(
    browser: Browser, config: Config
) -> None:
    with visit(browser, config) as page:
        page.goto("/exploitation/rapport")
        expect(page.locator("header [aria-current]")).to_have_text("Rapport")
        page.get_by_label("Du", exact=True).fill(str(day(6)))
        page.get_by_label("Au (inclus)").fill(str(day(1)))
        page.get_by_role("button", name="Afficher").click()
        page.wait_for_url(re.compile(WEEK))
        expect(page.locator("#totals b")).to_have_text(["22", "5", "18,52 %", "1"])
        expect(page.locator("#missing li")).to_have_text(
            f"{day(4):%d/%m/%Y} 00:00 – {day(3):%d/%m/%Y} 02:00"
        )
        days = page.locator("#deliveredByDay g")
        expect(days).to_contain_text(["· 6", "· 6", "· manquant", "· 5 (120 min", "· 0", "· 5"])
        expect(days.locator(".unseen")).to_have_count(2)
        for part, words in {
            "outages": "1 h 10",
            "silentRooms": "+33 2 31 00 00 14",
            "certificates": "si@samu50.example",
            "versions": "v2",
            "mistakes": FIELD_OF_B,
        }.items():
            expect(page.locator(f"#{part}")).to_contain_text(words)
        look(page, "report", "light")

        pdf = page.pdf(path=ARTEFACTS / "report.pdf", prefer_css_page_size=True)
        sheets = re.findall(rb"/MediaBox \[0 0 (\d+)\S* (\d+)", pdf)
        assert len(sheets) > 1, "the report is cut at the end of the window"
        assert set(sheets) == {(b"594", b"841")}

        page.get_by_label("Éditeur").select_option("Acme")
        page.get_by_role("button", name="Afficher").click()
        expect(page.locator("h1")).to_contain_text("Acme")
        expect(page.locator("#mistakes")).not_to_contain_text(FIELD_OF_B)


def test_a_period_that_is_unknown_or_wrong_shows_no_figure(
    browser: Browser, config: Config
) -> None:
    with visit(browser, config) as page:
        for period, words in (
            (f"since={day(4)}&until={day(4)}", "Rien n'est connu"),
            (f"since={day(1)}&until={day(2)}", "finit avant de commencer"),
        ):
            page.goto(f"/exploitation/rapport?{period}")
            expect(page.locator("main")).to_contain_text(words)
            expect(page.locator("#totals")).to_have_count(0)


def test_a_guest_sees_only_its_own_errors_with_links_into_the_reference(
    browser: Browser, config: Config
) -> None:
    with visit(browser, config, A) as page:
        page.goto(f"/c/{A}/erreurs")
        expect(page.locator("header > nav [aria-current]")).to_have_text("Erreurs")
        expect(page.locator("#mistakes tbody tr")).to_have_count(4)
        expect(page.locator("#mistakes tbody tr").first).to_contain_text("champ manquant")
        look(page, "own-errors", "light")
        for name, model in ((FIELD_OF_A, "RS-EDA"), ("header.sentAt", "RC-DE")):
            page.locator("#mistakes a", has_text=name).first.click()
            path = name.removeprefix("header.")
            expect(page).to_have_title(f"{path} · {model} · hubex")
            chosen = page.locator(".tree a[aria-current]")
            expect(chosen).to_have_attribute("href", re.compile(path))
            page.go_back()

        answer = page.request.get(f"/api/errors?client={B}&clients={B}&vendor=")
        assert {row["client"] for row in answer.json()["rows"]} == {A}
        assert B not in answer.text()
        assert page.request.get("/api/report").status == 404
        page.goto("about:blank")  # or the page would still be asking when its cookie goes
        page.context.clear_cookies()
        assert [page.request.get(f"/api/{each}").status for each in ("errors", "report")] == [
            401
        ] * 2


def test_a_guest_without_a_client_gets_nobodys_errors(browser: Browser, config: Config) -> None:
    for clients in ((), ("fr.health.gone",)):
        with visit(browser, config, *clients) as page:
            assert page.request.get("/api/errors").status == 404


def test_no_errors_are_shown_while_the_directory_is_unknown(
    browser: Browser, watch: dict[str, Any], tmp_path: Path
) -> None:
    with site(tmp_path, watch, None) as config, visit(browser, config, A) as page:
        assert page.request.get("/api/errors").status == 503


def test_a_guest_does_not_see_the_errors_of_its_ids_former_holder(
    browser: Browser, watch: dict[str, Any], tmp_path: Path
) -> None:
    removal = Change(
        name=A,
        did=ChangeKind.REMOVED,
        by="",
        number=1,
        at=datetime.fromtimestamp(noon(3) + 60, UTC),
    )
    with site(tmp_path, watch, (removal,)) as config, visit(browser, config, A) as page:
        found = page.request.get("/api/errors").json()
        assert {row["first_at"] for row in found["rows"]} == {noon(1)}
        assert found["later"] == {A: str(day(2))}
