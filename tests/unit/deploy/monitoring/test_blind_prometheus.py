"""A Prometheus without samples says so, and says nothing false (docs/alerts.md#prometheusblind)."""

import json
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from tests.unit.deploy.monitoring.deployed import DEPLOY, needs_monitoring, tool
from tests.unit.deploy.monitoring.stories import WELL, run

pytestmark = needs_monitoring
RULES_SCRIPT: Final = DEPLOY / "kubernetes" / "components" / "prometheus-operator" / "rules.sh"
BROKERS_UP: Final = 'up{job="rabbitmq"}'
GONE: Final = "1x40 stale"
"""The series of a target that is removed after ten minutes."""


def only_pages(*names: str) -> list[dict[str, Any]]:
    """Return the check that these alerts, and no others, have paged in the first 40 minutes."""
    paged = 'max_over_time(ALERTS{alertstate="firing",severity="critical"}[40m])'
    samples = [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in names]
    return [{"expr": f"max by (alertname) ({paged})", "eval_time": "40m", "exp_samples": samples}]


@pytest.mark.long
@pytest.mark.parametrize("last", WELL)
def test_a_prometheus_that_stops_storing_pages_only_as_blind_whichever_series_came_last(
    last: str, tmp_path: Path
) -> None:
    """No series is marked as stale, and the targets' last scrapes were 15 s apart."""
    series = dict.fromkeys(WELL, "1x40") | {last: "1x41"}
    run(tmp_path, series, promql_expr_test=only_pages("PrometheusBlind"))


def test_a_prometheus_that_has_never_stored_a_sample_pages_only_as_blind(tmp_path: Path) -> None:
    run(tmp_path, dict.fromkeys(WELL, "_"), promql_expr_test=only_pages("PrometheusBlind"))


def test_a_prometheus_that_has_lost_only_the_brokers_targets_pages_that_the_broker_is_down(
    tmp_path: Path,
) -> None:
    run(tmp_path, {BROKERS_UP: GONE}, promql_expr_test=only_pages("BrokerDown"))


def test_a_prometheus_that_has_only_the_brokers_targets_left_pages_that_the_hub_is_down(
    tmp_path: Path,
) -> None:
    series = dict.fromkeys(WELL.keys() - {BROKERS_UP}, GONE)
    run(tmp_path, series, promql_expr_test=only_pages("HubDown"))


def test_the_rules_for_the_prometheus_operator_page_when_all_pods_are_gone(tmp_path: Path) -> None:
    objects = yaml.safe_load_all(tool("sh", RULES_SCRIPT, "https://hub.example"))
    groups = [group for each in objects for group in each["spec"]["groups"]]
    rules = tmp_path / "rules.yml"
    rules.write_text(json.dumps({"groups": groups}))
    series = dict.fromkeys(WELL, GONE)
    run(tmp_path, series, [rules], promql_expr_test=only_pages("PrometheusBlind"))
