"""Tests the periods of reports, as people type them."""

from datetime import UTC, datetime

import pytest

from admin.report.period import ReportError, period_of

NOW = datetime(2024, 3, 31, 22, 30, tzinfo=UTC)
"""Half past midnight on 1 April in Paris, after a day of 23 hours."""


@pytest.mark.parametrize(
    ("month", "since", "until", "first", "last"),
    [
        ("2024-02", "", "", "2024-02-01", "2024-02-29"),
        (" 2023-9 ", "", "", "2023-09-01", "2023-09-30"),
        ("2024-04", "", "", "2024-04-01", "2024-04-01"),
        ("", "", "", "2024-03-02", "2024-04-01"),
        ("", "1d", "", "2024-03-31", "2024-04-01"),
        ("", "24h", "", "2024-03-30", "2024-04-01"),
        ("", "10m", "", "2024-04-01", "2024-04-01"),
        ("", "2w", "7d", "2024-03-18", "2024-03-25"),
        ("", "2024-01-05", "2024-01-05", "2024-01-05", "2024-01-05"),
        ("", "", "2024-01-31", "2024-01-01", "2024-01-31"),
        ("", "", "2030-01-01", "2024-03-02", "2024-04-01"),
    ],
)
def test_a_period_is_whole_days_of_paris_and_ends_today_at_the_latest(
    month: str, since: str, until: str, first: str, last: str
) -> None:
    assert [*map(str, period_of(month, since, until, NOW))] == [first, last]


@pytest.mark.parametrize(
    ("month", "since", "until", "words"),
    [
        ("2024-13", "", "", "such as 2026-12"),
        ("2024-02", "7d", "", "either"),
        ("2024-05", "", "", "future"),
        ("", "01/02/2024", "", "such as 2026-12-31"),
        ("", "2024-02-30", "", "such as 2026-12-31"),
        ("", "2024-02-01T10:00", "", "whole days"),
        ("", "7", "", "such as 7d"),
        ("", "99999999999d", "", "such as 7d"),
        ("", "", "0001-01-01", "ten years"),
        ("", "2024-02-02", "2024-02-01", "before it begins"),
    ],
)
def test_an_unclear_period_is_refused_with_its_cause(
    month: str, since: str, until: str, words: str
) -> None:
    with pytest.raises(ReportError, match=words):
        period_of(month, since, until, NOW)
