"""Check what no test runs: Kibana, Filebeat and the lifecycle. tests/deployed ships lines to a real
Elasticsearch."""

import json
from typing import Any

from router.observe import events
from router.observe.events import constants, field_name
from tests.unit.deploy.monitoring.deployed import DEPLOY, load

ELK = DEPLOY / "elk"


def every_field() -> set[str]:
    """What a line can have."""
    kinds = [
        kind
        for kind in vars(events).values()
        if isinstance(kind, type) and issubclass(kind, events.Event)
    ]
    names = {field_name(name) for kind in kinds for name in kind.__struct_fields__}
    return names | set(json.loads(b"{" + constants(0)[1:]))


def flat(properties: dict[str, Any], above: str = "") -> dict[str, str]:
    found: dict[str, str] = {}
    for name, value in properties.items():
        if "properties" in value:
            found |= flat(value["properties"], f"{above}{name}.")
        else:
            found[above + name] = value["type"]
    return found


def test_the_elasticsearch_index_template_maps_exactly_the_fields_of_the_log() -> None:
    template = json.loads((ELK / "index-template.json").read_text())
    assert template["index_patterns"] == ["hubex-logs-*"]
    assert set(flat(template["template"]["mappings"]["properties"])) == every_field()
    lifecycle = template["template"]["settings"]["index.lifecycle.name"]
    policy = json.loads((ELK / "lifecycle.json").read_text())["policy"]["phases"]
    assert lifecycle == "hubex-logs" and "delete" in policy["delete"]["actions"]


def test_new_and_old_indices_ask_for_no_replica_on_a_single_elasticsearch_node() -> None:
    """The lifecycle would wait for it, and never delete the index."""
    new = load(ELK / "index-template.json")["template"]["settings"]
    old = load(ELK / "replicas.json")
    assert new["index.auto_expand_replicas"] == old["index.auto_expand_replicas"] == "0-1"


def test_kibana_saved_objects_reference_only_existing_objects_and_fields() -> None:
    objects = [
        json.loads(line) for line in (ELK / "kibana" / "hubex.ndjson").read_text().splitlines()
    ]
    known = {(each["type"], each["id"]) for each in objects}
    assert {kind for kind, _ in known} == {"index-pattern", "search", "visualization", "dashboard"}
    for each in objects:
        assert {(reference["type"], reference["id"]) for reference in each["references"]} <= known
        attributes = each["attributes"]
        fields = set(attributes.get("columns", ()))
        if "visState" in attributes:
            state = json.loads(attributes["visState"])
            fields |= {agg["params"]["field"] for agg in state["aggs"] if "field" in agg["params"]}
        assert fields <= every_field(), each["id"]
        if "panelsJSON" in attributes:
            panels = {panel["panelRefName"] for panel in json.loads(attributes["panelsJSON"])}
            assert panels == {reference["name"] for reference in each["references"]}


def test_filebeat_is_configured_for_the_hub_log_files_and_indices() -> None:
    settings = load(ELK / "filebeat.yml")
    file, containers = settings["filebeat.inputs"]
    assert file["paths"] == ["/var/log/hubex/hub.log", "/var/log/hubex-audit.log"]
    assert file["parsers"][-1:] == containers["parsers"][-1:]
    assert settings["output.elasticsearch"]["index"] == "hubex-logs-%{+yyyy.MM.dd}"
    assert "disk" in settings["queue"], "it buffers on disk, within a bound"
