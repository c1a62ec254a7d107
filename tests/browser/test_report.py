"""The operators' report and a vendor's errors, on a filled history, without a broker."""

import re
import time
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace
from playwright.sync_api import Browser, expect

from admin.report.tables import SERVICE_TABLES
from router.core.directory.version import Change, ChangeKind, Version
from router.observe.events import MessageEvent
from router.settings.config import Config
from tests.support.browser import ARTEFACTS, look
from tests.support.history import fill, refused
from tests.support.report_pages import cells, downloaded, site, site_of, visit
from tests.support.reported_hub import (
    CONTENT,
    FIELD_OF_A,
    FIELD_OF_B,
    FORMULA,
    A,
    B,
    day,
    noon,
    printed_csv,
    watch_with_history,
)
from watch.history.recording import HistoryRecorder
from watch.process.store import Store

WEEK = f"since={day(6)}&until={day(1)}"
ANY_HOURS = re.compile(r"2[567]\sh\s0[04]")  # the clocks may change on the missing day


@pytest.fixture(scope="module")
def watch(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    with watch_with_history(tmp_path_factory.mktemp("history")) as section:
        yield section


@pytest.fixture(scope="module")
def config(tmp_path_factory: pytest.TempPathFactory, watch: dict[str, Any]) -> Iterator[Config]:
    with site(tmp_path_factory.mktemp("report"), watch) as config:
        yield config


@pytest.mark.ci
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
        expect(page.locator("#table-hub_outages tbody tr")).to_contain_text([f"{day(2):%d/%m/%Y}"])
        expect(page.locator("#missing a")).to_have_text(ANY_HOURS)
        ((since, until, _),) = cells(page, "missing")
        assert (since, until[:10]) == (f"{day(4):%d/%m/%Y} 00:00", f"{day(3):%d/%m/%Y}")
        days = page.locator("#deliveredByDay g")
        expect(days).to_contain_text(["· 6", "· 6", "· manquant", "· 5 (120 min", "· 0", "· 5"])
        expect(days.locator(".unseen")).to_have_count(2)
        for part, words in {
            "outage_totals": "1 h 10",
            "silent": "+33 2 31 00 00 14",
            "certificates": "si@samu50.example",
            "version_totals": "v2",
            "errors": FIELD_OF_B,
        }.items():
            expect(page.locator(f"#table-{part}")).to_contain_text(words)
        assert [row[-1] for row in cells(page, "outages")] == ["1 h 00", "10 min"]
        assert [row[0] for row in cells(page, "silent")] == ["SAMU 14"]  # and not the robot
        look(page, "report", "light")

        pdf = page.pdf(path=ARTEFACTS / "report.pdf", prefer_css_page_size=True)
        sheets = re.findall(rb"/MediaBox \[0 0 (\d+)\S* (\d+)", pdf)
        assert len(sheets) > 1, "the report is cut at the end of the window"
        assert set(sheets) == {(b"594", b"841")}

        page.get_by_label("Éditeur").select_option("Acme")
        page.get_by_role("button", name="Afficher").click()
        expect(page.locator("h1")).to_contain_text("Acme")
        expect(page.locator("#table-errors")).not_to_contain_text(FIELD_OF_B)
        assert FIELD_OF_B.encode() not in downloaded(page, "errors")


def test_a_vendors_share_refused_is_of_its_own_messages_and_the_page_says_so(
    browser: Browser, config: Config
) -> None:
    with visit(browser, config) as page:
        page.goto(f"/exploitation/rapport?{WEEK}&vendor={FORMULA}")
        expect(page.locator("#totals b")).to_have_text(["22", "5", "33,33 %", "1"])
        expect(page.get_by_text("La part refusée ne porte que sur leurs envois")).to_be_visible()


def test_the_vendor_stays_chosen_after_a_wrong_period(browser: Browser, config: Config) -> None:
    with visit(browser, config) as page:
        page.goto(f"/exploitation/rapport?since={day(1)}&until={day(2)}&vendor=Acme")
        page.get_by_label("Du", exact=True).fill(str(day(6)))
        page.get_by_role("button", name="Afficher").click()
        expect(page.locator("h1")).to_have_text("Rapport de service · Acme")


def test_each_table_downloads_as_the_command_prints_it(browser: Browser, config: Config) -> None:
    command = f"--config={config.ihm.file.parent / 'hubex.toml'}", f"--since={day(6)}"
    command += (f"--until={day(1)}",)
    with visit(browser, config) as page:
        page.goto(f"/exploitation/rapport?{WEEK}")
        for name in SERVICE_TABLES.keys() - {"lost_fields"}:  # of which there is none
            assert downloaded(page, name) == printed_csv(*command, "--table", name), name
        english = page.request.get(f"/api/report?{WEEK}&table=errors&lang=en")
        assert english.body() == printed_csv("errors", *command)
        assert page.request.get("/api/report?table=rows").status == 404

        page.route(re.compile("table="), lambda route: route.fulfill(status=502))
        page.locator("#table-clients a.download").click()
        expect(page.locator("#table-clients").get_by_role("alert")).to_have_text("HTTP 502")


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


@pytest.mark.ci
def test_a_guest_sees_only_its_own_errors_with_links_into_the_reference(
    browser: Browser, config: Config
) -> None:
    with visit(browser, config, A) as page:
        page.goto(f"/c/{A}/erreurs")
        expect(page.locator("header > nav [aria-current]")).to_have_text("Erreurs")
        expect(page.locator("#table-errors tbody tr")).to_have_count(3)
        expect(page.locator("#table-errors tbody tr").first).to_contain_text("champ manquant")
        look(page, "own-errors", "light")
        for name, model in ((FIELD_OF_A, "RS-EDA"), ("header.sentAt", "RC-DE")):
            page.locator("#table-errors a", has_text=name).first.click()
            path = name.removeprefix("header.")
            expect(page).to_have_title(f"{path} · {model} · hubex")
            chosen = page.locator(".tree a[aria-current]")
            expect(chosen).to_have_attribute("href", re.compile(path))
            page.go_back()

        own = downloaded(page, "errors").decode("utf-8-sig").splitlines()
        assert [line.split(";")[0] for line in own] == ["client", A, A, A]
        assert own[1].endswith(";Acme;sender;v2 v3;champ manquant")
        assert f"{day(4)} 00:00:00;{day(3)} ".encode() in downloaded(page, "missing")
        assert B not in page.request.get(f"/api/errors?table=errors&vendor={FORMULA}").text()
        for address in ("errors?table=clients", "report?table=errors"):
            assert page.request.get(f"/api/{address}").status == 404

        answer = page.request.get(f"/api/errors?client={B}&clients={B}&vendor=")
        assert {row["client"] for row in answer.json()["rows"]} == {A}
        assert B not in answer.text()
        assert page.request.get("/api/report").status == 404
        page.goto("about:blank")  # or the page would still be asking when its cookie goes
        page.context.clear_cookies()
        assert [page.request.get(f"/api/{each}").status for each in ("errors", "report")] == [
            401
        ] * 2


@pytest.mark.ci
def test_a_guest_without_a_client_gets_nobodys_errors(browser: Browser, config: Config) -> None:
    for clients in ((), ("fr.health.gone",)):
        with visit(browser, config, *clients) as page:
            assert page.request.get("/api/errors").status == 404


def test_no_errors_are_shown_while_the_directory_is_unknown(
    browser: Browser, watch: dict[str, Any], tmp_path: Path
) -> None:
    with site(tmp_path, watch, None) as config, visit(browser, config, A) as page:
        assert page.request.get("/api/errors").status == 503


@pytest.mark.ci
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
        assert {row["first_at"][:10] for row in found["rows"]} == {str(day(1))}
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
            HistoryRecorder(store.history).note_vendors(versions[-1], at, 1)
    with site_of(file, sold, versions[-1].changes) as config:
        for invited_at, fields, other in (
            (now - 20, [], [A]),  # nobody knows whose the client was then
            (now - 7, [FIELD_OF_A], [A]),
            (now, [FIELD_OF_B], []),
        ):
            with visit(browser, config, A, invited_at=invited_at) as page:
                page.goto(f"/c/{A}/erreurs")
                assert [row[3] for row in cells(page, "errors")] == fields
                expect(page.get_by_text("depuis votre invitation")).to_have_count(len(other))
                lines = page.request.get("/api/errors?table=errors").text().splitlines()
                assert [line.split(";")[3] for line in lines[1:]] == fields


def test_each_error_says_what_is_wrong_and_where(browser: Browser, tmp_path: Path) -> None:
    def fault(field: str, rule: str, **more: Any) -> MessageEvent:
        return refused(noon(1), A, B, "new", faults=((field, rule),), **more)

    events = [
        fault("", "id_prefix"),
        fault("patient.other", "unknown"),
        fault("envelope.other", "unknown"),
        fault("caseId", "repeated"),
        fault("errorCode.statusCode", "type", action="parked", use_case="RS-ERROR"),
    ]
    fill(file := tmp_path / "watch.sqlite", CONTENT, events)
    with site_of(file, CONTENT) as config, visit(browser, config, A) as page:
        page.goto(f"/c/{A}/erreurs")
        assert {(row[1], *row[3:5]) for row in cells(page, "errors")} == {
            ("RS-EDA v3", "", "distributionID sans le préfixe de l'émetteur"),
            ("RS-EDA v3", "nom inconnu dans patient", "champ inconnu"),
            ("RS-EDA v3", "nom inconnu dans envelope", "champ inconnu"),
            ("RS-EDA v3", "caseId", "champ répété"),
            ("RS-ERROR v3", "errorCode.statusCode", "mauvais type"),
        }
        for parent, title in (("patient", "patient · RS-EDA"), ("envelope", "EDXL-DE")):
            page.get_by_role("link", name=parent, exact=True).click()
            expect(page).to_have_title(f"{title} · hubex")
            page.go_back()
