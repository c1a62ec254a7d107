"""Tests `hubex report` against a watch that serves a filled file."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from admin.report.figures import rounded_share
from admin.report.service import service_report
from admin.report.tables import SERVICE_TABLES
from cli.parts.terminal import CLOSED_PIPE
from deploy.local.hubex_process import HUBEX
from router.settings.config import load_config
from tests.support.history import fill, refused, served
from tests.support.reported_hub import (
    CONTENT,
    FIELD_OF_A,
    FORMULA,
    SILENT,
    A,
    B,
    after_noon,
    day,
    noon,
    printed_csv,
    watch_with_history,
)
from tests.support.secret_files import secret_file
from tests.support.shell import in_process
from tests.support.web_server import config_without_hub
from watch.history.api import HistoryClient, HistoryQuery
from watch.history.calendar import start_of

WEEK = ("--since", str(day(6)), "--until", str(day(1)))


@pytest.fixture(scope="module")
def config(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("report")
    with watch_with_history(folder) as watch:
        config_without_hub(folder, watch=watch)
        yield f"--config={folder / 'hubex.toml'}"


def report(*arguments: str) -> Any:
    done = in_process("report", "--json", *arguments)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def epoch(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def test_rows_have_the_keys_of_by_and_the_answer_says_what_is_missing(config: str) -> None:
    found = report(config, *WEEK, "--by", "Sender, model")
    assert list(found) == ["since", "until", "missing", "older_rules", "rows"]
    assert (found["since"], found["until"]) == WEEK[1::2]
    missing = [(epoch(each["since"]), epoch(each["until"])) for each in found["missing"]]
    assert missing == [(start_of(day(4)), start_of(day(3)) + 7200)]
    keys = ("sender", "model", "delivered", "refused", "expired")
    assert [[row[key] for key in keys] for row in found["rows"]] == [
        [A, "RS-EDA", 20, 4, 1],
        [B, "RC-REF", 1, 0, 0],
        [B, "RS-EDA", 1, 1, 0],
    ]


def test_the_service_report_has_each_part(config: str) -> None:
    found = report(config, *WEEK)
    assert [(row["delivered"], row["refused"]) for row in found["rows"]] == [(22, 5)]
    assert found["refused_share"] == 5 / 27
    assert found["to_acknowledgement"]["p50"] == pytest.approx(2, rel=0.1)
    totals = [(each["client"], each["count"], each["seconds"]) for each in found["outage_totals"]]
    assert totals == [(B, 2, 4200)]
    assert [(each["client"], each["phone"]) for each in found["silent"]] == [
        (SILENT, "+33 2 31 00 00 14")
    ]
    sent = [each for each in found["versions"] if each["version"] == "v2" and each["last_sent_at"]]
    assert (B, noon(5)) in [(each["client"], epoch(each["last_sent_at"])) for each in sent]
    text = in_process("report", config, *WEEK).stdout
    for words in ("missing, because", "18.52%", "1 h 10", SILENT, "si@samu50.example"):
        assert words in text


def test_the_head_has_the_time_in_which_the_hub_was_down_or_not_observed(config: str) -> None:
    period = ("--since", str(day(2)), "--until", str(day(1)))
    found = report(config, *period)
    assert (found["hub_outage_seconds"], found["not_observed_seconds"]) == (150, 240)
    assert [epoch(each["since"]) for each in found["hub_outages"]] == [noon(2)]
    assert [epoch(each["until"]) for each in found["not_observed"]] == [noon(2) + 3840]
    shares = {each["client"]: each["connected_share"] for each in found["clients"]}
    assert shares[A] == pytest.approx(100 / (100 + 150 + 240))
    head = in_process("report", config, *period).stdout.split("\n\n")[1]
    assert "Outages of the hub: 3 min" in head
    assert "not known: 4 min" in head


def test_a_vendors_share_refused_is_of_what_its_clients_sent(config: str) -> None:
    found = report(config, *WEEK, "--vendor", FORMULA)
    assert (found["rows"][0]["refused"], found["refused_share"]) == (5, 1 / 3)
    assert [each["refused_share"] for each in found["days"]] == [0, 0, None, 1, None, None]


@pytest.mark.parametrize(
    ("share", "shown"),
    [(0, 0), (1e-7, 0.0001), (0.123_456, 0.1235), (1 - 1e-7, 0.9999), (1, 1)],
)
def test_only_nothing_is_shown_as_zero_and_only_all_as_whole(share: float, shown: float) -> None:
    assert rounded_share(share) == shown


def test_a_report_with_too_many_rows_is_refused_with_advice(config: str, monkeypatch) -> None:
    monkeypatch.setattr("watch.history.reading.ROWS_MAX", 3)
    done = in_process("report", config, *WEEK, "--by", "sender,day")
    assert (done.returncode, done.stdout) == (2, "")
    assert "a shorter period" in done.stderr


def test_a_missing_day_has_no_count_and_a_quiet_day_has_zero(config: str) -> None:
    days = report(config, *WEEK)["days"]
    assert [each["delivered"] for each in days] == [6, 6, None, 5, 0, 5]
    assert [each["missing_minutes"] for each in days[3:]] == [120, 0, 0]


def test_a_period_that_nobody_saw_has_no_totals_and_no_silent_rooms(config: str) -> None:
    period = ("--since", str(day(4)), "--until", str(day(4)))
    found = report(config, *period)
    assert (found["rows"], found["silent"], found["refused_share"]) == ([], [], None)
    assert "Nothing is known" in in_process("report", config, *period).stdout


@pytest.mark.parametrize("words", [("errors",), ("--by", "sender")])
def test_an_empty_table_says_none_only_if_no_hour_is_missing(
    config: str, words: tuple[str, ...]
) -> None:
    def last_line(ago: int) -> str:
        period = ("--since", str(day(ago)), "--until", str(day(ago)))
        return in_process("report", *words, config, *period).stdout.splitlines()[-1]

    assert "nothing is known" in last_line(4)
    assert last_line(2) == "none"


def test_a_client_that_joined_after_the_period_was_not_silent_in_it(config: str) -> None:
    def silent(first: int, last: int) -> list[str]:
        found = report(config, "--since", str(day(first)), "--until", str(day(last)))
        return [each["client"] for each in found["silent"]]

    assert silent(6, 5) == []  # the watch observed other clients, but not this one
    assert SILENT in silent(6, 6)  # it observed none
    assert silent(6, 1) == [SILENT]


@pytest.mark.parametrize("words", [(), ("--json",), ("--csv",)])
def test_a_closed_pipe_ends_a_report_as_it_ends_a_list(config: str, words: tuple[str, ...]) -> None:
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing, "wb") as pipe:
        command = [*HUBEX, "report", config, *words]
        done = subprocess.run(command, stdout=pipe, stderr=subprocess.PIPE)
    assert (done.returncode, done.stderr) == (CLOSED_PIPE, b"")


def test_a_certificate_that_was_renewed_after_the_period_is_not_listed(config: str) -> None:
    found = report(config, "--since", str(day(6)), "--until", str(day(5)))
    assert [(each["client"], each["email"]) for each in found["certificates"]] == [
        (A, "si@samu50.example")
    ]


def test_a_vendors_errors_come_most_frequent_first_whatever_their_pack(config: str) -> None:
    first, *others = report("errors", config, *WEEK, "--vendor", " acme")["rows"]
    assert (epoch(first.pop("first_at")), epoch(first.pop("last_at"))) == (noon(5), noon(1))
    assert first == {
        "client": A,
        "model": "RS-EDA",
        "code": 300,
        "field": FIELD_OF_A,
        "rule": "required",
        "count": 3,
        "vendor": "Acme",
        "blame": "sender",
        "versions": ["v2", "v3"],
    }
    assert {(row["client"], row["field"]) for row in others} == {(A, "other"), (A, "header.sentAt")}
    assert report("errors", config, *WEEK, "--client", SILENT)["rows"] == []


def test_the_csv_is_for_a_french_excel_and_has_no_formula(config: str) -> None:
    arguments = ["report", config, *WEEK, "--by", "vendor", "--csv"]
    done = subprocess.run(
        [sys.executable, "-c", "from cli.app import main; main()", *arguments],
        capture_output=True,
        check=True,
    )
    assert done.stdout.startswith(b"\xef\xbb\xbfvendor;delivered;refused;expired;")
    assert f"\r\n'{FORMULA};2;1;0;".encode() in done.stdout
    assert b"missing, because" in done.stderr


def csv_lines(*arguments: str) -> list[str]:
    return printed_csv(*arguments).decode("utf-8-sig").splitlines()


def test_the_csv_of_release_5_has_each_column_in_its_place(config: str) -> None:
    counts = "delivered;refused;expired;rejected;parked;duplicates"
    days = csv_lines(config, *WEEK)
    assert days[0].startswith(f"day;{counts};missing_minutes;")
    assert days[1].startswith(f"{day(6)};6;0;0;0;0;0;0;")
    errors = csv_lines("errors", config, *WEEK)
    assert errors[0].startswith("client;model;code;field;rule;count;first_at;last_at;")
    assert errors[1].startswith(f"{A};RS-EDA;300;{FIELD_OF_A};required;3;{after_noon(5)};")


def test_a_table_has_plain_numbers_with_a_decimal_comma_and_no_formula(config: str) -> None:
    def table(name: str) -> list[str]:
        return csv_lines(config, "--since", str(day(2)), "--until", str(day(1)), "--table", name)

    assert table("totals")[1] == "5;2;1;0;0;0;0;28,57;150;240;0"
    assert f"{B};'{FORMULA};0;5;18,37;0,005" in "\n".join(table("clients"))
    assert table("outages") == [
        "client;kind;since;until;seconds",
        f"{B};unread;{after_noon(1)};{after_noon(1, 600)};600",
    ]
    assert table("hub_outages")[1:] == [f"{after_noon(2)};{after_noon(2, 150)};150"]
    assert table("silent")[1:] == [f"{SILENT};Acme;'+33 2 31 00 00 14;", f"{B};'{FORMULA};;"]
    assert table("version_totals")[1:] == [
        f"v2;1;0;{after_noon(1)};{A}",
        f"v3;1;1;{after_noon(1, 4)};{A}",
    ]


@pytest.mark.parametrize("vendor", ["", "Acme"])
@pytest.mark.parametrize(("since", "until"), [(6, 1), (2, 1), (4, 4)])
def test_each_table_alone_is_the_same_as_in_the_whole_report(
    config: str, since: int, until: int, vendor: str
) -> None:
    watch = HistoryClient(load_config(Path(config.removeprefix("--config=")), {}).watch)
    query = HistoryQuery(day(since), day(until), vendor=vendor)
    now = datetime.now(UTC)
    whole = service_report(watch, query, now)
    for name, table_of in SERVICE_TABLES.items():
        assert table_of(service_report(watch, query, now, name)) == table_of(whole), name


def test_a_table_is_also_printed_alone_for_a_terminal(config: str) -> None:
    lines = in_process("report", config, *WEEK, "--table", "outages").stdout.splitlines()
    assert [line.split()[-1] for line in lines[-4:] if line] == ["seconds", "3600", "600"]


@pytest.mark.parametrize(("locale", "words"), [("C", "missing field"), ("fr_FR", "champ manquant")])
def test_an_errors_rule_has_words_in_the_locales_language(
    config: str, monkeypatch: pytest.MonkeyPatch, locale: str, words: str
) -> None:
    monkeypatch.setenv("LC_ALL", locale)
    assert csv_lines("errors", config, *WEEK)[1].endswith(f";{words}")


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["--client", "fr.health.samu50"], f"no client is named 'fr.health.samu50': {A}"),
        (["errors", "--vendor", "Acne"], "no vendor is named 'Acne': Acme?"),
        (["errors", "--vendor", ""], "no vendor is named ''"),
        (["--client", ""], "no client is named ''"),
        (["--client", B, "--vendor", "Acme"], "is no client of Acme"),
        (["--vendor", FORMULA, "--vendor", "Acme"], "give one --vendor"),
        (["--by", "sender,modle"], "'modle': choose among sender"),
        (["errors", "--by", "day"], "takes no --by"),
        (["--month", ""], "is empty"),
        (["--month", "12/2026"], "such as 2026-12"),
        (["--json", "--csv"], "either --json or --csv"),
        (["--table", "client"], "choose among totals, days"),
        (["--table", "days", "--json"], "--table takes no"),
        (["--table", "days", "--by", "day"], "--table takes no"),
        (["errors", "--table", "days"], "--table takes no"),
    ],
)
def test_a_mistake_is_an_error_and_no_report(config: str, arguments: list[str], words: str) -> None:
    done = in_process("report", config, *arguments)
    assert (done.returncode, done.stdout) == (2, "")
    assert words in done.stderr


def test_without_a_watch_there_is_an_error_and_no_report(tmp_path: Path) -> None:
    config_without_hub(tmp_path)
    done = in_process("report", "--config", str(tmp_path / "hubex.toml"))
    assert (done.returncode, done.stdout) == (2, "")
    assert "`hubex watch` does not answer" in done.stderr


def test_a_refusal_for_lack_of_a_conversion_is_listed_but_is_not_the_vendors(
    tmp_path: Path,
) -> None:
    events = [
        refused(noon(1), A, B, "new", faults=(("", "no_conversion"),)),
        refused(noon(1), A, B, "new", faults=((FIELD_OF_A, "type"),)),
    ]
    fill(file := tmp_path / "watch.sqlite", CONTENT, events)
    token_file = secret_file(tmp_path, "the-token-of-this-test")
    with served(file, CONTENT, Path(token_file)) as watch:
        config_without_hub(tmp_path, watch={"port": watch.port, "token_file": token_file})
        config = f"--config={tmp_path / 'hubex.toml'}"
        blames = {row["rule"]: row["blame"] for row in report("errors", config)["rows"]}
        assert blames == {"no_conversion": "hub", "type": "sender"}
        assert report(config)["refused_share"] == 1
        assert report(config, "--vendor", "Acme")["refused_share"] == 0.5
