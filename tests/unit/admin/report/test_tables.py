"""The figures of the report's tables that a calendar or a spreadsheet could spoil."""

from datetime import date
from decimal import Decimal
from unittest.mock import Mock

from admin.report.asking import span_of
from admin.report.figures import Contact, ServiceReport
from admin.report.service import _outage, _outage_totals
from admin.report.tables import SERVICE_TABLES, csv_of
from watch.history.api import PastOutage
from watch.history.calendar import end_of, start_of


def test_the_day_on_which_the_clocks_change_has_its_true_length() -> None:
    day = date(2025, 10, 26)
    assert span_of(start_of(day), end_of(day)).seconds == 25 * 3600


def test_only_numbers_get_a_decimal_comma_and_none_has_an_exponent() -> None:
    row = "fr.health.samu500", Decimal("0.005"), Decimal("1.23e3"), None
    assert csv_of([row]).decode("utf-8-sig") == "fr.health.samu500;0,005;1230;\r\n"


def test_a_phone_number_keeps_its_first_zero() -> None:
    report = Mock(ServiceReport, silent=[Contact("a", "", "0233000050", "")])
    assert SERVICE_TABLES["silent"](report)[1] == ("a", "", "02 33 00 00 50", "")


def test_the_outages_add_up_to_their_total_although_they_have_fractions_of_seconds() -> None:
    starts = [1e9 + 1000 * number + 0.3 for number in range(20)]
    outages = [PastOutage(client="a", kind="unread", since=at, until=at + 150.3) for at in starts]
    (total,) = _outage_totals(outages, [])
    assert total.seconds == sum(_outage(each).seconds for each in outages)
