"""The pages go on with the acceptance runs that an earlier commit wrote."""

import pytest
from msgspec.structs import replace

from tests.stored import fixtures
from tests.stored.databases import NOW
from tests.stored.recette.writer import DATABASE, REPORT, VENDOR, open_store
from tests.support.recette import report_of
from web.sandbox.recette import report
from web.sandbox.recette.verdicts import LATE_SECONDS


@pytest.mark.parametrize("fixture", fixtures("recette"), ids=lambda fixture: fixture.name)
def test_a_stored_run_gives_a_report_and_an_issued_report_is_confirmed(fixture, tmp_path):
    with open_store(DATABASE.restore(fixture, tmp_path)) as store:
        run = store.run(VENDOR, "paused")
        issued = store.confirmation(REPORT)
        if any(case.is_provisional for case in issued.cases):
            store.save(replace(run, is_closed=True))
        page = report.as_confirmation(issued, store.standing(issued, NOW + LATE_SECONDS), "en")
    assert "This hub has issued this report." in page
    assert REPORT in page and "Régul 2.4" in page
    assert "The age differs." in report.as_html(report_of(run, lang="en"), "en")
