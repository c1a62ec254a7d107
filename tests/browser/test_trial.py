"""The pages show what a pack on trial would refuse: to a guest, only of its own clients."""

import pytest
from msgspec.structs import replace
from playwright.sync_api import expect

from admin.report.trial import TRIAL_TABLES
from tests.support.browser import look
from tests.support.history import delivered, fill
from tests.support.report_pages import cells, downloaded, site_of, visit
from tests.support.reported_hub import (
    CONTENT,
    FIELD_OF_A,
    FIELD_OF_B,
    SILENT,
    A,
    B,
    day,
    noon,
    printed_csv,
)
from watch.history.calendar import start_of

pytestmark = pytest.mark.ci

YESTERDAY = f"since={day(1)}&until={day(1)}"


@pytest.fixture(scope="module")
def config(tmp_path_factory):
    def tried(sender, *faults):
        result = {"trial_outcome": "refused" if faults else "passed", "trial_faults": faults}
        return delivered(noon(1), sender, SILENT, "new", trial_pack="v2", **result)

    old, new = CONTENT.vhosts
    content = replace(CONTENT, vhosts=(old, replace(new, trial_pack="v2")))
    events = [tried(A), tried(A), tried(A, (FIELD_OF_A, "enum")), tried(B, (FIELD_OF_B, "pattern"))]
    file = tmp_path_factory.mktemp("trial") / "watch.sqlite"
    fill(file, content, events, seen=[(start_of(day(1)), start_of(day(0)))])
    with site_of(file, content) as config:
        yield config


def test_a_guest_sees_its_own_trial_and_nothing_of_others(browser, config):
    with visit(browser, config, A, SILENT) as page:
        page.goto(f"/c/{A}/erreurs?{YESTERDAY}")
        ((*fault, _, _),) = cells(page, "trial_errors")
        assert fault == ["SAMU 50", "new", "v2", "RS-EDA", FIELD_OF_A, "code hors liste", "1", "3"]
        assert cells(page, "trial_checked") == [
            ["SAMU 50", "new", "v2", "RS-EDA", "3", "1", "0"],
            ["SAMU 14", "new", "v2", "aucun envoi", "0", "0", "0"],
        ]
        expect(page.locator("#table-errors tbody tr")).to_have_count(0)
        look(page, "own-trial", "light")

        answers = [downloaded(page, name).decode() for name in TRIAL_TABLES]
        answers.append(page.request.get(f"/api/errors?{YESTERDAY}&client={B}&vendor=").text())
        for text in answers:
            assert A in text and not any(each in text for each in (B, FIELD_OF_B, "robot"))
        assert page.request.get("/api/report?table=trial_errors").status == 404


def test_an_operator_sees_every_clients_trial_as_the_command_prints_it(browser, config):
    period = f"--since={day(1)}", f"--until={day(1)}"
    command = "errors", "--trial", f"--config={config.ihm.file.parent / 'hubex.toml'}", *period
    with visit(browser, config) as page:
        page.goto(f"/exploitation/rapport?{YESTERDAY}")
        assert [row[5] for row in cells(page, "trial_errors")] == [FIELD_OF_A, FIELD_OF_B]
        assert len(cells(page, "trial_checked")) == len(CONTENT.clients)
        for name in TRIAL_TABLES:
            english = page.request.get(f"/api/report?{YESTERDAY}&table={name}&lang=en")
            assert english.body() == printed_csv(*command, "--table", name)

        page.goto(f"/exploitation/rapport?since={day(3)}&until={day(2)}")
        expect(page.locator("#table-missing")).to_be_visible()
        expect(page.locator("#table-trial_checked")).to_have_count(0)
