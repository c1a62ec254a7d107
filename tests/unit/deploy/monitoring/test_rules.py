"""Every alert fires when it should, is silent before, and resolves: promtool's unit tests, made
from `cases`."""

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

from tests.unit.deploy.monitoring.cases import CASES, Case
from tests.unit.deploy.monitoring.deployed import (
    PROMETHEUS,
    RULE_FILES,
    load,
    needs_monitoring,
    tool,
)

LONG_MINUTES = 1000
"""A story so long is evaluated once an hour, at which its moments are: a minute of it costs as much
as one of the others.
"""


@needs_monitoring
def test_promtool_accepts_the_prometheus_configuration_and_rules() -> None:
    tool("promtool", "check", "config", PROMETHEUS / "prometheus.yml")
    tool("promtool", "check", "rules", "--lint=all", "--lint-fatal", *RULE_FILES)


@needs_monitoring
@pytest.mark.parametrize("stem", CASES)
def test_every_alert_fires_and_resolves(stem: str, tmp_path: Path) -> None:
    short = [case for case in CASES[stem] if case.fires <= LONG_MINUTES]
    long = [case for case in CASES[stem] if case.fires > LONG_MINUTES]
    files = [
        _written(tmp_path / "short.yml", stem, short, "1m"),
        _written(tmp_path / "long.yml", stem, long, "1h"),
    ]
    tool("promtool", "test", "rules", *files)


def test_every_alert_has_a_promtool_test_case() -> None:
    files = {file.stem: file for file in (PROMETHEUS / "alerts").glob("*.yml")}
    assert files.keys() == CASES.keys()
    for stem, file in files.items():
        named = {rule["alert"] for group in load(file)["groups"] for rule in group["rules"]}
        assert {case.alert for case in CASES[stem]} == named - {"HubClientFloods"}, (
            "test_floods.py has that one"
        )
    endless = {
        case.alert
        for cases in CASES.values()
        for case in cases
        if None in (case.quiet, case.resolved)
    }
    assert endless == {"Watchdog"}


def _written(file: Path, stem: str, cases: Iterable[Case], evaluated_every: str) -> Path:
    rules = [str(PROMETHEUS / "recording.yml"), str(PROMETHEUS / "alerts" / f"{stem}.yml")]
    whole = {
        "rule_files": rules,
        "evaluation_interval": evaluated_every,
        # What is recorded first: an hour later it would be too old.
        "group_eval_order": [
            group["name"] for rule_file in rules for group in load(Path(rule_file))["groups"]
        ],
        "tests": [_story(case) for case in cases],
    }
    file.write_text(json.dumps(whole))
    return file  # JSON is YAML


def _story(case: Case) -> dict[str, Any]:
    firing = f'count(ALERTS{{alertname="{case.alert}",alertstate="firing",{case.labels}}})'
    moments: list[dict[str, Any]] = [
        {
            "expr": firing,
            "eval_time": f"{case.fires}m",
            "exp_samples": [{"labels": "{}", "value": 1}],
        }
    ]
    moments += [
        {"expr": firing, "eval_time": f"{minute}m", "exp_samples": []}
        for minute in (case.quiet, case.resolved)
        if minute is not None
    ]
    return {
        "name": case.alert,
        "interval": "1m",
        "input_series": [
            {"series": series, "values": values} for series, values in case.series.items()
        ],
        "promql_expr_test": moments,
    }
