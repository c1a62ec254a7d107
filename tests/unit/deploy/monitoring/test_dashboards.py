"""Grafana's dashboards: whole, without two panels in one place, and in a language that Prometheus
understands."""

import itertools
import json
from pathlib import Path
from typing import Any

import pytest

from admin.topology.desired import desired_vhosts
from router.observe.catalogue import BY_NAME
from tests.unit.admin.topology.support import A, config_in, version
from tests.unit.deploy.monitoring.deployed import (
    DASHBOARDS,
    PROMETHEUS,
    load,
    needs_monitoring,
    queries,
    tile_queries,
    tiles,
    tool,
)

WIDTH = 24


def panels(file: Path) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = load(file)["panels"]
    return found


def test_grafana_has_one_dashboard_for_the_hub_and_one_for_the_broker() -> None:
    assert [file.stem for file in DASHBOARDS] == ["broker", "hub"]
    assert len({load(file)["uid"] for file in DASHBOARDS}) == 2


@pytest.mark.parametrize("file", DASHBOARDS, ids=lambda file: file.stem)
def test_dashboard_panels_have_titles_and_unique_ids_and_do_not_overlap(file: Path) -> None:
    every = panels(file)
    assert len({panel["id"] for panel in every}) == len(every)
    assert all(panel["title"] for panel in every)
    assert all(panel["gridPos"]["x"] + panel["gridPos"]["w"] <= WIDTH for panel in every)
    for one, other in itertools.combinations([panel["gridPos"] for panel in every], 2):
        apart = (
            one["x"] + one["w"] <= other["x"]
            or other["x"] + other["w"] <= one["x"]
            or one["y"] + one["h"] <= other["y"]
            or other["y"] + other["h"] <= one["y"]
        )
        assert apart, (one, other)


@pytest.mark.parametrize("file", DASHBOARDS, ids=lambda file: file.stem)
def test_every_dashboard_panel_queries_the_selected_prometheus_data_source(file: Path) -> None:
    chosen = {"type": "prometheus", "uid": "${datasource}"}
    for panel in panels(file):
        if panel["type"] != "row":
            assert panel["datasource"] == chosen and panel["targets"]
            assert all(
                target["expr"] and target["datasource"] == chosen for target in panel["targets"]
            )


@needs_monitoring
def test_every_dashboard_query_is_valid_promql(tmp_path: Path) -> None:
    rules = [
        {"record": f"dashboard:query{number}", "expr": query}
        for number, query in enumerate(query for file in DASHBOARDS for query in queries(file))
    ]
    assert len(rules) > 50
    as_rules = tmp_path / "queries.yml"
    as_rules.write_text(json.dumps({"groups": [{"name": "queries", "rules": rules}]}))
    tool("promtool", "check", "rules", as_rules)


def test_dashboards_show_hub_counters_only_through_the_rate_or_increase_functions() -> None:
    for query in (query for file in DASHBOARDS for query in queries(file)):
        for name in (name for name in BY_NAME if name.endswith("_total") and name in query):
            assert f"rate({name}" in query or f"increase({name}" in query, query


def test_every_tile_shows_the_present_and_is_not_green_without_data() -> None:
    """Over a range, Grafana would show the last value from before an outage."""
    for tile in tiles():
        assert [target["instant"] for target in tile["targets"]] == [True], tile["title"]
        mapping = tile["fieldConfig"]["defaults"]["mappings"][0]["options"]
        assert (mapping["match"], mapping["result"]["color"]) == ("null", "orange")


@needs_monitoring
def test_no_panel_counts_a_stream_and_no_tile_keeps_a_value_of_a_dead_hub(tmp_path: Path) -> None:
    """tests/deployed/test_compose.py asks the same queries about a real hub."""
    for_ten_minutes = {
        'up{job="hubex"}': "1",
        'up{job="rabbitmq",instance="a"}': "1",
        'ALERTS{alertname="Watchdog",alertstate="firing",severity="none"}': "1",
        "hubex_workers_ready": "2",
        'hubex_messages_received_total{vhost="v"}': "0+60",
        'hubex_messages_refused_total{vhost="v",code="300"}': "0",
        'hubex_messages_refused_total{vhost="v",code="500"}': "0",
        'hubex_delivery_seconds_bucket{vhost="v",le="1"}': "0+60",
        'hubex_delivery_seconds_bucket{vhost="v",le="+Inf"}': "0+60",
        'rabbitmq_alarms_memory_used_watermark{instance="a"}': "0",
        'rabbitmq_alarms_free_disk_space_watermark{instance="a"}': "0",
        'rabbitmq_connections{instance="a"}': "9",
        'rabbitmq_global_messages_unroutable_dropped_total{instance="a"}': "0",
    }
    queues = [queue for vhost in desired_vhosts(config_in(), version(A)) for queue in vhost.queues]
    stream_depth = "4685"  # no other series has this value
    depths = {queue.name: stream_depth for queue in queues if queue.stream_max_bytes}
    depths |= {"hub.directory.copy": "1", "hub.parked": "0", "a.message": "3"}
    for queue, state in itertools.product(depths, ("", "_ready", "_unacked")):
        labels = f'{{instance="a",vhost="v",queue="{queue}"}}'
        for_ten_minutes[f"rabbitmq_detailed_queue_messages{state}{labels}"] = depths[queue]
    alive = dict.fromkeys(tile_queries(), 0.0) | {
        "Workers ready": 2,
        "Messages per second": 1,
        "p99 through the router": 0.99,
        "Nodes up": 1,
        "Connections": 9,
        "Messages ready": 3,
        "Messages unsettled": 3,
    }
    dead = {"Workers ready": 0.0, "Nodes up": 0.0}

    checks = []
    for title, query in tile_queries().items():
        for moment, shown in (("10m", alive), ("12m", dead)):
            samples = [{"labels": "{}", "value": shown[title]}] if title in shown else []
            checks.append({"expr": query, "eval_time": moment, "exp_samples": samples})
    for query in itertools.chain.from_iterable(map(queries, DASHBOARDS)):
        shows_a_stream = f"({query}) == {stream_depth}"
        checks.append({"expr": shows_a_stream, "eval_time": "10m", "exp_samples": []})
    series = [
        {"series": name, "values": f"{values}x10 stale"} for name, values in for_ten_minutes.items()
    ]
    test = {"interval": "1m", "input_series": series, "promql_expr_test": checks}
    file = tmp_path / "tiles.yml"
    file.write_text(
        json.dumps({"rule_files": [str(PROMETHEUS / "recording.yml")], "tests": [test]})
    )
    tool("promtool", "test", "rules", file)
