"""The head of the trials' report tells "no fault" from "nothing checked", for each trial."""

from datetime import date

from admin.report.figures import TrialReport
from admin.report.text import coverage
from watch.history.api import TrialCount

DAY = date(2026, 12, 1)


def head(*counts):
    return coverage(TrialReport(DAY, DAY, [], [], [], 0, list(counts)))[1:]


def test_each_trial_of_the_period_has_its_own_line():
    assert head(
        TrialCount("a", "", "fire", "3.3.0", "RC-RI", 28, 14),
        TrialCount("a", "", "fire", "3.4.1", "RC-RI", 20, 4, 1),
        TrialCount("a", "", "fire", "3.4.1", "RC-EDA", 5),
        TrialCount("b", "", "fire", "3.4.1", ""),
    ) == [
        "trial of 3.3.0 on fire: 28 message(s) checked, 14 would be refused, "
        "0 could not be checked; 0 client(s) sent nothing",
        "trial of 3.4.1 on fire: 25 message(s) checked, 4 would be refused, "
        "1 could not be checked; 1 client(s) sent nothing",
    ]


def test_a_period_without_a_trial_says_that_nothing_was_checked():
    (line,) = head()
    assert line.startswith("no pack was on trial, so nothing was checked")
