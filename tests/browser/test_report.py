"""The operators' report and a vendor's errors, on a filled history, without a broker."""

import re
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from msgspec.structs import replace
from playwright.sync_api import Browser, Page, expect

from clientlib.connect import ClientError
from router.core.directory.version import Change, ChangeKind, Content, Version
from router.settings.config import Config
from tests.support.browser import ARTEFACTS, look, window
from tests.support.history import fill, refused, served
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
from tests.support.secret_files import secret_file
from tests.support.web_server import config_without_hub, pages_served
from watch.history.recording import Recorder
from watch.process.store import Store
from web.shared import parties
from web.shared.access import Access

WEEK = f"since={day(6)}&until={day(1)}"
ANY_HOURS = re.compile(r"2[567]\sh\s0[04]")  # the clocks may change on the missing day


@pytest.fixture(scope="module")
def watch(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    with watch_with_history(tmp_path_factory.mktemp("history")) as section:
        yield section


@contextmanager
def site(
    folder: Path,
    watch: dict[str, Any],
    changes: tuple[Change, ...] | None = (),
    content: Content = CONTENT,
) -> Iterator[Config]:
    """Serve the pages with a directory that has these changes, or for None without a directory."""

    async def directory_in_force(_: object) -> Version:
        if changes is None:
            raise ClientError("the broker is away")
        return Version(number=1, by="", at=at, content=content, changes=changes)

    at = datetime.now(UTC)
    config = config_without_hub(folder, watch=watch)
    with pytest.MonkeyPatch.context() as patches:
        patches.setattr(parties, "directory_in_force", directory_in_force)
        with pages_served(config):
            yield config


@pytest.fixture(scope="module")
def config(tmp_path_factory: pytest.TempPathFactory, watch: dict[str, Any]) -> Iterator[Config]:
    with site(tmp_path_factory.mktemp("report"), watch) as config:
        yield config


@contextmanager
def visit(browser: Browser, config: Config, *clients: str, invited_at: float = 0) -> Iterator[Page]:
    """Yield the page of a guest of these clients, or without any of an operator."""
    with closing(Access(config.ihm.file)) as access:
        with patch("time.time", return_value=invited_at or time.time()):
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
        expect(page.locator("#timeTotals b")).to_have_text(["3 min", ANY_HOURS, ANY_HOURS])
        expect(page.locator("#hubOutages tbody tr")).to_contain_text([f"{day(2):%d/%m/%Y}"])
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


def test_after_a_change_of_vendor_each_guest_sees_only_its_own_vendors_errors(
    browser: Browser, tmp_path: Path
) -> None:
    file = tmp_path / "watch.sqlite"
    now = time.time()
    sold = replace(
        CONTENT, clients=(replace(CONTENT.clients[0], editor="Best"), *CONTENT.clients[1:])
    )
    versions = []
    for content, at, field in ((CONTENT, now - 9, FIELD_OF_A), (sold, now - 5, FIELD_OF_B)):
        change = Change(A, ChangeKind.CHANGED, 1, "", datetime.fromtimestamp(at, UTC))
        versions.append(Version(number=1, by="", at=change.at, content=content, changes=(change,)))
        fill(file, content, [refused(at + 1, A, B, "new", faults=((field, "type"),))])
        with closing(Store(file)) as store:
            Recorder(store.history).note_vendors(versions[-1], at, 1)
    token_file = secret_file(tmp_path, "the-token-of-this-test")
    with served(file, sold, Path(token_file)) as settings:
        watch = {"host": settings.host, "port": settings.port, "token_file": token_file}
        with site(tmp_path, watch, versions[-1].changes, sold) as config:
            for invited_at, fields, other in (
                (now - 20, [], [A]),  # nobody knows whose the client was then
                (now - 7, [FIELD_OF_A], [A]),
                (now, [FIELD_OF_B], []),
            ):
                with visit(browser, config, A, invited_at=invited_at) as page:
                    found = page.request.get("/api/errors").json()
                assert [row["field"] for row in found["rows"]] == fields
                assert found["other_vendor"] == other
