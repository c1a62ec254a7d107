"""The figures of the report's tables that a calendar or a spreadsheet could spoil."""

from datetime import date
from decimal import Decimal
from unittest.mock import Mock

from admin.report.asking import span_of
from admin.report.figures import Contact, ServiceReport
from admin.report.tables import SERVICE_TABLES, csv_of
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
