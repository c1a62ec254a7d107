"""A metric that nobody reads is only more to learn, so each must have a use."""

import re

from router.observe.catalogue import BY_NAME
from tests.unit.deploy.monitoring.deployed import DASHBOARDS, DEPLOY, queries, rules


def test_an_alert_a_dashboard_a_runbook_or_the_bench_uses_each_metric() -> None:
    files = [DEPLOY.parent / "docs" / "alerts.md", *(DEPLOY.parent / "bench").rglob("*.py")]
    texts = [file.read_text(encoding="utf-8") for file in files]
    texts += [rule["expr"] + rule.get("annotations", {}).get("summary", "") for rule in rules()]
    texts += [query for dashboard in DASHBOARDS for query in queries(dashboard)]
    used = {
        name.removesuffix("_bucket") for text in texts for name in re.findall(r"hubex_\w+", text)
    }
    assert not BY_NAME.keys() - used
