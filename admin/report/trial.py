"""The report of what packs on trial would have refused (docs/how-to/install-models.md#try-it)."""

from collections.abc import Callable, Iterable
from typing import Final, Literal

from msgspec.structs import astuple, replace

from admin.report.asking import ask, heading_of, moment
from admin.report.figures import TrialErrorRow, TrialReport
from admin.report.rule_words import words_of
from admin.report.tables import Table
from watch.history.api import HistoryAnswer, HistoryClient, HistoryQuery, TrialCount, TrialError


def trial_report(watch: HistoryClient, query: HistoryQuery) -> TrialReport:
    """Return the trials of the query's period and clients. Raises the errors of `ask`."""
    answer = ask(watch, replace(query, topics=("trial",)))
    return trial_report_of(query, answer, answer.trial, answer.trial_errors)


def trial_report_of(
    query: HistoryQuery,
    answer: HistoryAnswer,
    counts: Iterable[TrialCount],
    errors: Iterable[TrialError],
) -> TrialReport:
    """Return the report of some `counts` and their `errors`, under the heading of an answer."""
    checked = sorted(counts, key=lambda each: (-each.refused, each.client))
    of_model = {_subject(each): each.checked for each in checked}
    rows = [
        TrialErrorRow(
            *_subject(each),
            each.field,
            each.rule,
            each.count,
            of_model.get(_subject(each), 0),
            moment(each.first_at),
            moment(each.last_at),
        )
        for each in sorted(errors, key=lambda each: -each.count)
    ]
    left_out = answer.trial_error_count - len(answer.trial_errors)
    return TrialReport(*heading_of(query, answer), rows, left_out, checked)


def _subject(row: TrialCount | TrialError) -> tuple[str, str, str, str, str]:
    return row.client, row.vendor, row.vhost, row.version, row.model


def _errors(report: TrialReport, language: Literal["fr", "en"]) -> Table:
    rows = ((*astuple(row), getattr(words_of(row.rule), language)) for row in report.rows)
    return [(*TrialErrorRow.__struct_fields__, "meaning"), *rows]


def _checked(report: TrialReport, language: Literal["fr", "en"]) -> Table:
    return [TrialCount.__struct_fields__, *map(astuple, report.checked)]


TRIAL_TABLES: Final[dict[str, Callable[[TrialReport, Literal["fr", "en"]], Table]]] = {
    "trial_errors": _errors,
    "trial_checked": _checked,
}
"""The report's tables, by the name that `--table` and the pages ask for."""
