"""The acceptance book on a real hub: by `hubex recette run` against `hubex recette play`, and by
hand in a browser."""

import json
import re
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import msgspec
import pytest
from junitparser import JUnitXml
from playwright.sync_api import Browser, Page, expect

from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from router.settings.config import load_config
from tests.support.browser import ARTEFACTS, look, window
from tests.support.hub import FENCE, started
from tests.support.ihm import FIRE_ROBOT, HEALTH_ROBOT, Site, enter, follow, running_site
from tests.support.needs import PDF_READER, need
from tests.support.pages import Guest
from tests.support.recette import PACK, let_time_pass, write_public_book
from web.sandbox import stories
from web.sandbox.recette.book import own_book
from web.sandbox.recette.report import name_verdict
from web.sandbox.recette.store import RunStore
from web.sandbox.recette.verdicts import LATE_SECONDS

HEALTH, FIRE, SMUR = "recette", "recette-fire", "recette-smur"
OWN, IN_JSON, IN_XML, BY_HAND, BY_PAGE = (
    f"fr.health.samu{number}0" for number in (91, 92, 93, 94, 95)
)
CLIENTS = (
    Client(OWN, test=True, vhosts=(HEALTH, FIRE, SMUR)),
    Client(IN_JSON, test=True, vhosts=(HEALTH,)),
    Client(IN_XML, test=True, format=Format.XML, vhosts=(HEALTH,)),
    Client(BY_HAND, test=True, vhosts=(HEALTH,)),
    Client(BY_PAGE, test=True, format=Format.XML, vhosts=(HEALTH,)),
    Client(HEALTH_ROBOT, test=True, vhosts=(HEALTH, FIRE, SMUR)),
    Client(FIRE_ROBOT, test=True, vhosts=(FIRE,)),
    Client(FENCE, vhosts=(HEALTH,)),
)
RUN_SECONDS = 600
UNSEEN = "sans contrôle visuel"


@pytest.fixture(scope="module")
def site(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    others = [
        {"name": FIRE, "pack": "v3", "perimeter": "15-18"},
        {"name": SMUR, "pack": "v3", "perimeter": "15-SMUR"},
    ]
    folder = tmp_path_factory.mktemp("hub")
    with running_site(cluster, folder, HEALTH, CLIENTS, other_vhosts=others) as made:
        yield made


@contextmanager
def recette(site: Site, word: str, client: str, *more: object) -> Iterator[subprocess.Popen[str]]:
    with started(
        "recette", word, "--client", client, "--config", str(site.hub.config), *map(str, more)
    ) as running:
        yield running


def ended(running: subprocess.Popen[str], folder: Path) -> tuple[int, str, dict[str, Any]]:
    """Return a run's exit code, output and JSON report, after checking that its reports agree."""
    said = "".join(running.communicate(timeout=RUN_SECONDS))
    assert (folder / "report.json").exists(), said
    report, junit = (
        json.loads((folder / "report.json").read_text()),
        JUnitXml.fromfile(str(folder / "report.xml")),
    )
    counts = report["steps"]
    assert (junit.tests, junit.failures, junit.errors) == (
        sum(counts.values()),
        counts["non conforme"],
        counts["incomplet"],
    )
    verdict = name_verdict(report["verdict"], "en")
    assert f'">{verdict}</b></p>' in (folder / "report.html").read_text()
    assert (running.returncode == 0) == (
        report["verdict"] == UNSEEN
    ) and f"\n{verdict}: " in said, said
    return running.returncode, said, report


@pytest.fixture(scope="module")
def reports(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("reports")


@pytest.fixture(scope="module")
def results(site: Site, reports: Path) -> dict[str, tuple[int, str, dict[str, Any]]]:
    """Let three clients run a whole book at once. Each has its folder in `reports`."""
    book = write_public_book(reports / "book")
    alone = reports / "alone" / book.name  # the hub has its files by the import
    alone.parent.mkdir()
    alone.write_bytes(book.read_bytes())
    done = site.hub.hubex("recette", "import", str(book), "--config", str(site.hub.config))
    assert (done.returncode, "14 cases, 126 steps" in done.stdout) == (0, True), done
    books = {
        OWN: (),
        IN_JSON: ("--book", alone),
        IN_XML: ("--book", book, "--invitation", site.invite(IN_XML)),
    }
    with ExitStack() as stack:
        for client in books:
            stack.enter_context(recette(site, "play", client))
        runs = {
            client: stack.enter_context(
                recette(site, "run", client, "--report", reports / client, *more)
            )
            for client, more in books.items()
        }
        return {client: ended(running, reports / client) for client, running in runs.items()}


def test_three_clients_pass_the_shipped_or_an_imported_acceptance_book_concurrently(
    results: dict[str, tuple[int, str, dict[str, Any]]],
) -> None:
    own = own_book(PACK)
    assert own is not None
    playable = [case for case in own.cases if not case.has_cut]
    for client, (code, said, report) in results.items():
        steps = sum(len(case.steps) for case in playable) if client == OWN else 126
        assert (code, report["steps"]["conforme"], said.count("\n  ok ")) == (0, steps, steps), said
        assert (
            f"nobody has looked at {report['values_unseen']} shown" in said
            and report["values_unseen"] > 100
        )
        assert "note:" not in said and "hubex recette play" in report["connected_as"][0]
        assert [other for other in results if other != client and other in json.dumps(report)] == []
        assert report["book"]["supplier"] == ("hubex" if client == OWN else "operator")
        assert report["steps_by_page"] == 0 and "message by the vendor's software" in said
    assert "book shipped with hubex" in results[OWN][1]
    stages = {(run["category"], run["vhost"], run["partner"]) for run in results[OWN][2]["runs"]}
    assert {
        ("15-18", FIRE, FIRE_ROBOT),
        ("15-SMUR", SMUR, HEALTH_ROBOT),
        ("15-15", HEALTH, HEALTH_ROBOT),
    } <= stages


def test_a_hub_that_is_no_demo_refuses_the_cases_with_a_cut_and_does_not_count_them(
    site: Site, browser: Browser
) -> None:
    link = site.invite(OWN)
    guest, api = Guest(link), f"/api/c/{OWN}/recette"
    book = json.loads(guest.ask(api))["books"][0]
    with_cut = [case for case in book["cases"] if "coupure" in case["label"].lower()]
    counted = len(book["cases"]) - len(with_cut)
    assert len(with_cut) == 4
    for case in with_cut:
        asked = {"book": book["key"], "number": case["number"]}
        with pytest.raises(HTTPError, match="409") as refused:
            guest.ask(f"{api}/runs", json.dumps(asked).encode())
        refused.value.close()

    asked = {"book": book["key"], "number": 0, "is_attended": False, "is_skipped": True}
    run = json.loads(guest.ask(f"{api}/runs", json.dumps(asked).encode()))
    assert json.loads(guest.ask(f"{api}/report.json?run={run['id']}"))["book"]["cases"] == counted
    with recette(site, "run", OWN, "--case", "coupure") as running:
        said, _ = running.communicate(timeout=RUN_SECONDS)
    assert (running.returncode, said.count("not on this hub: ")) == (2, 4), said

    with window(browser, bypass_csp=True) as context:
        page = enter(context, link)
        page.goto(f"{site.url}/recette/{OWN}/")
        rows = page.locator(".cases li", has_text="Indisponible sur ce hub")
        expect(rows).to_have_count(4)
        expect(rows.get_by_role("button")).to_have_count(0)
        expect(page.get_by_text(f"/ {counted} cas joués")).to_be_visible()
        rows.last.scroll_into_view_if_needed()
        look(page, "recette-no-cuts", "light")


def test_an_acceptance_run_reports_that_the_client_software_is_not_connected(
    site: Site, tmp_path: Path
) -> None:
    """A run with wrong options exits with status 2."""
    with recette(
        site, "run", BY_HAND, "--case", "Malaise", "--timeout", 0.1, "--report", tmp_path
    ) as running:
        code, said, report = ended(running, tmp_path)
    assert (code, report["verdict"]) == (1, "incomplet") and f"not connected to {HEALTH}" in said
    for more in (("--case", "Malaise", "--skip", "rue"), ("--book", tmp_path / "report.xml")):
        assert (
            site.hub.hubex(
                "recette",
                "run",
                "--client",
                BY_HAND,
                "--config",
                str(site.hub.config),
                *map(str, more),
            ).returncode
            == 2
        )


def test_one_wrong_value_fails_only_its_acceptance_step_and_is_named_by_path(
    site: Site, tmp_path: Path
) -> None:
    """tests/unit/web/sandbox/recette/test_mistakes.py tries each mistake in each step."""
    with recette(site, "play", OWN, "--wrong", "03", "--seed", 3) as editor:
        assert editor.stdout is not None and all(
            "is connected" in editor.stdout.readline() for _ in range(3)
        )
        with recette(
            site, "run", OWN, "--case", "Détresse respiratoire", "--report", tmp_path
        ) as running:
            code, said, report = ended(running, tmp_path)
        editor.terminate()
        made_wrong = re.findall(r"wrong: (.*)", editor.communicate()[0])
    steps = [each for run in report["runs"] for each in run["steps"]]
    failed = [each for each in steps if each["verdict"] != "conforme"]
    assert [each["id"] for each in failed] == ["03"]
    assert [
        value["path"]
        for each in failed
        for value in each["values"]
        if value["verdict"] != "conforme"
    ] == made_wrong
    assert code == 1 and all(path in said for path in made_wrong)


def test_an_acceptance_run_survives_a_restart_of_router_web_ui_and_broker(
    site: Site, tmp_path: Path
) -> None:
    book, hub = write_public_book(tmp_path), site.hub
    with (
        recette(site, "play", IN_JSON),
        recette(
            site, "run", IN_JSON, "--book", book, "--timeout", 30, "--report", tmp_path
        ) as running,
    ):
        assert running.stdout is not None
        next(line for line in running.stdout if "Histoire 02" in line)
        hub.kill()
        site.stop("ihm")
        hub.disconnect()
        hub.cluster.nodes[0].kill9()
        site.start("ihm")
        hub.cluster.up()
        assert running.stderr is not None
        next(line for line in running.stderr if "waiting for the hub" in line)
        # The router stays away for longer than a step may take.
        with pytest.raises(subprocess.TimeoutExpired):
            running.wait(35)
        hub.start()
        code, said, report = ended(running, tmp_path)
    assert (code, report["steps"]["conforme"]) == (0, 126), said


def upload(guest: Guest, name: str, sides: list[str], categories: int = 1, cases: int = 1) -> str:
    case = {"label": "x", "steps": [{"id": side, "type": side, "file": "f"} for side in sides]}
    book = json.dumps([{"categoryLabel": name, "testCases": [case] * cases}] * categories).encode()
    asked = {
        "name": name,
        "book": book,
        "files": {"f": json.dumps(stories.content("chest-arrived", BY_PAGE)).encode()},
    }
    return str(
        json.loads(guest.ask(f"/api/c/{BY_PAGE}/recette/books", msgspec.json.encode(asked)))["key"]
    )


def test_the_acceptance_report_discloses_an_uploaded_test_suite_and_steps_done_in_the_web_ui(
    site: Site,
) -> None:
    guest, api = Guest(site.invite(BY_PAGE, name="Ève")), f"/api/c/{BY_PAGE}"
    asked = {"book": upload(guest, "hubex", ["send", "receive"]), "number": 0, "is_attended": False}
    run = json.loads(guest.ask(f"{api}/recette/runs", json.dumps(asked).encode()))

    def send(content: dict[str, Any], kind: str, then: str) -> None:
        body = PACK.xml.write_message(stories.wrap(content, PACK, BY_PAGE, HEALTH_ROBOT, kind))
        # A disguised id.
        guest.ask(
            f"{api}/messages", body.replace(f"{BY_PAGE}_".encode(), f"{BY_PAGE}&#95;".encode())
        )
        while not run["steps"][1][then]:
            run.update(
                json.loads(guest.ask(f"{api}/recette/runs/{run['id']}?after={run['changed_at']}"))
            )

    send(run["steps"][0]["awaited"]["example"], "Update", "sent_at")
    send(
        {"reference": {"distributionID": run["steps"][1]["message_ids"][0], "step": "RECU"}},
        "Ack",
        "ended_at",
    )
    assert [(step["supplier"], step["verdict"]) for step in run["steps"]] == [
        ("page", "incomplet")
    ] * 2
    for form in ("html", "json", "xml"):
        said = guest.ask(f"{api}/recette/report.{form}?run={run['id']}&lang=en").decode()
        assert (
            "brought by the vendor (Ève)" in said
            and said.count("by the page, not by the software") == 2
        )


@pytest.mark.ci
def test_an_acceptance_run_and_its_report_are_not_found_by_the_user_of_another_client(
    site: Site,
) -> None:
    owner, stranger = Guest(site.invite(BY_PAGE)), Guest(site.invite(IN_JSON))
    asked = {"book": upload(owner, "private", ["send"]), "number": 0, "is_attended": False}
    run = json.loads(owner.ask(f"/api/c/{BY_PAGE}/recette/runs", json.dumps(asked).encode()))["id"]
    for path in ("", f"/runs/{run}", f"/report.json?run={run}"):
        owner.ask(f"/api/c/{BY_PAGE}/recette{path}")
    for client, path in (
        (BY_PAGE, ""),
        (BY_PAGE, f"/runs/{run}"),
        (IN_JSON, f"/runs/{run}"),
        (IN_JSON, f"/report.json?run={run}"),
    ):
        with pytest.raises(HTTPError) as refused:
            stranger.ask(f"/api/c/{client}/recette{path}")
        with refused.value as error:
            assert error.code == 404


def test_a_request_overtakes_most_earlier_requests_of_another_user_for_huge_acceptance_books(
    site: Site,
) -> None:
    greedy, other = Guest(site.invite(BY_PAGE)), Guest(site.invite(OWN))
    for name in "ab":
        upload(greedy, name, ["send"], categories=20, cases=200)
    huge = f"/api/c/{BY_PAGE}/recette"
    assert max(len(book["cases"]) for book in json.loads(greedy.ask(huge))["books"]) == 4000
    requests = [(greedy, huge)] * 12 + [(other, f"/api/c/{OWN}/recette")]
    assert site.answers_before_the_last(requests) < 6


def step_is(page: Page, heading: str) -> None:
    expect(page.locator(".step h2")).to_contain_text(heading)


def go_on(page: Page, button: str) -> None:
    """Go to the next step, and wait until it has the focus so that no key press is lost."""
    follow(page, button)
    expect(page.locator(".step h2")).to_be_focused()


@pytest.mark.ci
def test_two_testers_run_an_acceptance_case_by_keyboard_and_print_its_report(
    site: Site, browser: Browser
) -> None:
    need(PDF_READER)
    software, api = site.hub.party(BY_HAND), f"/api/c/{BY_HAND}/recette/runs/current"
    guest = Guest(site.invite(BY_HAND))
    guest.ask(f"/api/c/{BY_HAND}/player", b"page")  # an earlier test's run may have changed it

    def acknowledge() -> None:
        about = json.loads(software.take("message").body)["distributionID"]
        software.send(software.message(HEALTH_ROBOT, "Ack", about=about))

    def awaited() -> dict[str, Any]:
        run = json.loads(guest.ask(api))
        example: dict[str, Any] = run["steps"][run["at"]]["awaited"]["example"]
        return example

    def send(content: dict[str, Any]) -> None:
        software.send(stories.wrap(content, PACK, BY_HAND, HEALTH_ROBOT, "Report"))

    with window(browser, bypass_csp=True) as context:
        page = enter(context, site.invite(BY_HAND, name="Marie"))
        follow(page, "Recette")
        expect(page.get_by_text(f"n'est pas connecté au vhost {HEALTH}")).to_be_visible()
        look(page, "recette-list", "light")
        play = page.get_by_role("button", name="Jouer Détresse respiratoire")
        page.once("dialog", lambda question: question.dismiss())
        with page.expect_event("dialog"):
            play.press("Enter")
        page.reload()
        expect(page.locator("header summary")).to_contain_text("joué par la page")
        page.once("dialog", lambda question: question.accept())
        play.press("Enter")
        step_is(page, "01 · Votre logiciel reçoit RS-EDA")
        acknowledge()
        expect(page.locator(".events")).to_contain_text("acquitté en")
        follow(page, "≈")
        expect(page.locator("input.comment")).to_be_focused()
        page.keyboard.type("affiché sans accent")
        page.keyboard.press("Enter")
        expect(page.locator("input.comment")).to_have_attribute("aria-invalid", "false")
        look(page, "recette-receive", "light")
        page.reload()
        expect(page.locator("input.comment")).to_have_value("affiché sans accent")
        go_on(page, "Tout le reste est juste")
        step_is(page, "02 ·")
        acknowledge()  # now, because its time runs while the second person enters

    with window(browser, bypass_csp=True) as context:
        page = enter(context, site.invite(BY_HAND, name="Karim"))
        follow(page, "Recette")
        follow(page, "Reprendre")
        expect(page.locator(".events")).to_contain_text("acquitté en")
        go_on(page, "Tout le reste est juste")
        step_is(page, "03 · Votre logiciel envoie RS-RR")
        answer = awaited()
        send({"resourcesResponse": answer["resourcesResponse"] | {"response": {}}})
        send(stories.content("chest-ecg", BY_HAND, answer["resourcesResponse"]["caseId"]))
        expect(page.locator(".events")).to_contain_text("nous attendons un RS-RR")
        expect(page.locator(".events")).to_contain_text(re.compile("Refusé par le hub.*answer"))
        look(page, "recette-awaited", "light")
        answer["resourcesResponse"]["response"]["answer"] = "PARTIELLE"
        send(answer)
        expect(page.locator(".work h3")).to_contain_text(
            ["Contraire au déroulé du cas", "1 différence"]
        )
        expect(page.locator(".work mark").first).to_be_visible()
        look(page, "recette-send", "light")
        follow(page, "Recommencer")
        expect(page.locator(".work")).not_to_contain_text("Contraire au déroulé du cas")
        expect(page.locator(".work h3")).to_contain_text("nous attendons")
        send(answer)
        # Until then the only ≈ is the first step's.
        expect(page.locator(".work h3")).to_contain_text("1 différence")
        follow(page, "≈")
        expect(page.locator("input.comment")).to_be_focused()
        page.keyboard.type("seul choix de notre écran")
        go_on(page, "Suivant")
        for number in ("04", "05", "06", "07"):
            step_is(page, f"{number} ·")
            acknowledge() if number == "06" else send(awaited())
            expect(page.locator(".events")).to_contain_text(
                "acquitté en" if number == "06" else "✓ reçu"
            )
            if number != "07":
                go_on(page, "Tout le reste est juste" if number == "06" else "Suivant")
        follow(page, "Voir le rapport")
        expect(page.locator(".verdict")).to_have_text("Verdict : avec réserves")
        expect(page).to_have_title(
            re.compile(r"^\d{4}-\d\d-\d\d SAMU 94 Détresse respiratoire renfort annulé$")
        )
        look(page, "recette-report", "light")
        page.pdf(path=(file := ARTEFACTS / "recette.pdf"), prefer_css_page_size=True)
        report = json.loads(guest.ask(page.url.partition(site.url)[2].replace(".html", ".json")))
    printed = " ".join(
        subprocess.run(["pdftotext", file, "-"], capture_output=True, text=True).stdout.split()
    )
    steps, first_page = report["runs"][0]["steps"], printed.partition("Signature")[0]
    assert (
        report["id"] in first_page
        and report["hub"] in first_page
        and report["confirmation"].endswith(report["id"])
    )
    for words in (
        "Marie, Karim",
        "affiché sans accent",
        "seul choix de notre écran",
        "Signature",
        "tentative n° 2",
    ):
        assert words in printed
    assert all(
        words in printed
        for words in ("livré avec hubex", "par le robot", "par le logiciel de l'éditeur")
    )
    assert [step["id"] for step in steps if f"{step['id']} · Le logiciel" in printed] == [
        "01",
        "03",
    ]
    assert printed.count("≈ approché") == 2


def test_contradictory_messages_fail_an_acceptance_run_and_a_public_page_confirms_the_verdict(
    site: Site, browser: Browser
) -> None:
    software, guest = site.hub.party(BY_HAND), Guest(site.invite(BY_HAND))
    api, case_id = f"/api/c/{BY_HAND}/recette", f"{BY_HAND}.STORY1"
    names = ("chest-case", "chest-engaged", "chest-arrived", "chest-answer")
    contents = {name: stories.content(name, BY_HAND, case_id) for name in names}
    contents["update"] = {
        "createCaseHealthUpdate": {"caseId": case_id, "freetext": "Massage en cours"}
    }
    case = {
        "label": "Histoire",
        "steps": [{"id": name, "type": "send", "file": name} for name in contents],
    }
    book = json.dumps([{"categoryLabel": "15-15", "testCases": [case]}]).encode()
    files = {name: json.dumps(content).encode() for name, content in contents.items()}
    key = json.loads(
        guest.ask(
            f"{api}/books", msgspec.json.encode({"name": "story", "book": book, "files": files})
        )
    )
    asked = {"book": key["key"], "number": 0, "is_attended": False}
    run = json.loads(guest.ask(f"{api}/runs", json.dumps(asked).encode()))

    def send_until(contents: Iterable[dict[str, Any]], is_done: Callable[[], bool]) -> None:
        for content in contents:
            software.send(stories.wrap(content, PACK, BY_HAND, HEALTH_ROBOT, "Report"))
        ends_at = time.monotonic() + 60
        while not is_done():
            assert time.monotonic() < ends_at
            run.update(json.loads(guest.ask(f"{api}/runs/{run['id']}?after={run['changed_at']}")))

    contents["chest-arrived"]["resourcesStatus"]["state"]["datetime"] = "2026-01-01T08:00:00+01:00"
    contents["update"]["createCaseHealthUpdate"]["qualification"] = {
        "details": {"priority": "P3", "status": "CLOTURE"}
    }
    send_until(contents.values(), lambda: run["is_closed"])
    assert [step["verdict"] == "conforme" for step in run["steps"]] == [
        True,
        True,
        False,
        True,
        False,
    ]
    contents["chest-answer"]["resourcesResponse"]["response"]["answer"] = "REFUSEE"
    send_until([contents["chest-answer"]], lambda: run["steps"][3]["verdict"] == "non conforme")

    with window(browser, bypass_csp=True) as context:
        page = enter(context, site.invite(BY_HAND))
        page.goto(f"{site.url}/recette/{BY_HAND}/{run['id']}")
        for step, name, words in (
            ("chest-arrived", "stale", "daté d'avant le statut précédent"),
            ("chest-answer", "surplus", "aucune étape ne demande"),
            ("update", "extra", "clôt le dossier"),
        ):
            page.get_by_role("button", name=f"Étape {step},").click()
            expect(page.locator(".work")).to_contain_text(words)
            expect(page.locator(".work")).not_to_contain_text("ou acceptez")  # the run is closed
            look(page, f"recette-{name}", "light")
        follow(page, "Voir le rapport")
        expect(page.locator(".verdict")).to_have_text("Verdict : non conforme")
        look(page, "recette-report-failed", "light")
        report_id = page.locator("dd a").inner_text().rpartition("/")[2]

    with window(browser, bypass_csp=True) as context:  # without an invitation
        page = context.new_page()
        with closing(RunStore(load_config(site.hub.config, {}).ihm.file)) as store:
            let_time_pass(store, run["id"], LATE_SECONDS)
        page.goto(f"{site.url}/rapport/{report_id}")
        expect(page.locator(".verdict")).to_have_text("Verdict : non conforme")
        expect(page.locator("dl")).to_contain_text(BY_HAND)
        look(page, "recette-confirmation", "light")
        assert page.request.get(f"{site.url}/rapport/0000-{report_id[5:]}").status == 404

    with window(browser, locale="en-GB") as context:
        page = context.new_page()
        page.goto(f"{site.url}/rapport/{report_id}")
        expect(page).to_have_title("Confirmation of a report")


def test_the_printed_report_of_an_unattended_run_fits_three_pages_and_says_no_screen_was_checked(
    browser: Browser, reports: Path, results: dict[str, tuple[int, str, dict[str, Any]]]
) -> None:
    need(PDF_READER)
    assert results[OWN][2]["verdict"] == UNSEEN
    with window(browser, bypass_csp=True) as context:
        page = context.new_page()
        page.goto((reports / OWN / "report.html").as_uri())
        look(page, "recette-report-unattended", "light")
        page.pdf(path=(file := ARTEFACTS / "recette-unattended.pdf"), prefer_css_page_size=True)
    pages = subprocess.run(["pdftotext", file, "-"], capture_output=True, text=True).stdout.split(
        "\f"
    )[:-1]
    assert UNSEEN in pages[0] and len(pages) <= 3


def test_the_validation_page_warns_about_a_note_for_a_patient_who_is_not_in_the_case(
    site: Site, browser: Browser
) -> None:
    content = stories.content("chest-case", BY_HAND)
    content["createCaseHealth"]["medicalNote"][0]["patientId"] += "9"
    with window(browser, bypass_csp=True) as context:
        page = context.new_page()
        page.goto(f"{site.url}/verifier")
        file = {"name": "a.json", "mimeType": "", "buffer": json.dumps(content, indent=2).encode()}
        page.set_input_files("input[type=file]", file)  # type: ignore[arg-type]
        expect(page.locator(".form h1")).to_have_text("Valide, 1 avertissement")
        expect(page.locator(".form li")).to_contain_text("ce patient n'est pas dans le dossier")
        look(page, "check-contradiction", "light")
