"""Rules and dashboards ask only for what is exported: by the hub's catalogue, by the broker's
exporter as it runs here, or by Prometheus and Alertmanager themselves.
"""

import re
from collections.abc import Iterator

import pytest

from deploy.local import LocalCluster
from router.observe.catalogue import METRICS, MetricType
from tests.support.monitoring import page
from tests.unit.deploy.monitoring.deployed import DASHBOARDS, PROMETHEUS, load, queries, rules

OF_PROMETHEUS = {"up", "ALERTS", "alertmanager_notifications_failed_total"}
NAME = re.compile(r"\b[a-zA-Z_:][a-zA-Z0-9_:]*")
NOT_NAMES = re.compile(
    r'"[^"]*"|\[[^]]*\]|\boffset '
    r"\w+|\b(?:by|on|without|group_left|group_right)\s*\([^)]*\)|\b(?:and|or|unless|bool|group_left)\b"
)


def names_in(expression: str) -> set[str]:
    """The metrics that an expression asks for by name: what is neither a function, a label nor a
    word of PromQL."""
    plain = NOT_NAMES.sub(" ", re.sub(r"\{[^}]*\}", " ", expression))
    return {
        found[0] for found in NAME.finditer(plain) if not re.match(r"\s*\(", plain[found.end() :])
    }


def of_the_hub() -> Iterator[str]:
    for metric in METRICS:
        if metric.kind is MetricType.HISTOGRAM:
            yield from (f"{metric.name}_{part}" for part in ("bucket", "sum", "count"))
        else:
            yield metric.name


@pytest.fixture(scope="module")
def exported(cluster: LocalCluster) -> set[str]:
    """All names; those of the broker from the two pages that Prometheus reads."""
    jobs = {job["job_name"]: job for job in load(PROMETHEUS / "prometheus.yml")["scrape_configs"]}
    detailed = jobs["rabbitmq-queues"]
    families = "&".join(f"family={family}" for family in detailed["params"]["family"])
    pages = [
        page(cluster.ports.prometheus, path)
        for path in ("/metrics", f"{detailed['metrics_path']}?{families}")
    ]
    of_the_broker = {
        name for text in pages for name in re.findall(r"^# TYPE (\S+)", text, re.MULTILINE)
    }
    recorded = {rule["record"] for rule in rules() if "record" in rule}
    return of_the_broker | recorded | set(of_the_hub()) | OF_PROMETHEUS


def test_the_promql_helper_extracts_only_metric_names_from_an_expression() -> None:
    expression = (
        'sum by (vhost) (rate(a_total{x="b_total"}[5m])) / on (queue) c:d:max offset 5m > bool 0 '
        "and hour() > 8"
    )
    found = names_in(expression)
    assert found == {"a_total", "c:d:max"}


def test_every_prometheus_rule_uses_only_exported_metrics(exported: set[str]) -> None:
    for rule in rules():
        asked = names_in(rule["expr"])
        assert asked <= exported, (rule, asked - exported)


def test_every_dashboard_panel_uses_only_exported_metrics(exported: set[str]) -> None:
    for file in DASHBOARDS:
        for query in queries(file):
            assert names_in(query), query
            assert names_in(query) <= exported, (file.stem, names_in(query) - exported)


def test_every_recording_rule_is_used_by_a_rule_or_a_dashboard() -> None:
    expressions = [rule["expr"] for rule in rules()] + [
        query for file in DASHBOARDS for query in queries(file)
    ]
    asked = set().union(*map(names_in, expressions))
    assert {rule["record"] for rule in rules() if "record" in rule} <= asked
