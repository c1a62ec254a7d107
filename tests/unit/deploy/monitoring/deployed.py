"""What stands in deploy/, as data, and the tools that check it."""

import re
import subprocess
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from tests.support.needs import MONITORING

DEPLOY: Final = Path(__file__).parents[4] / "deploy"
PROMETHEUS: Final = DEPLOY / "prometheus"
ALERTMANAGER: Final = DEPLOY / "alertmanager" / "alertmanager.yml"
RULE_FILES: Final = (PROMETHEUS / "recording.yml", *sorted((PROMETHEUS / "alerts").glob("*.yml")))
DASHBOARDS: Final = tuple(sorted((DEPLOY / "grafana").glob("*.json")))
needs_monitoring = pytest.mark.needs(MONITORING)


def load(file: Path) -> Any:
    """A YAML file's value."""
    return yaml.safe_load(file.read_text(encoding="utf-8"))


def rules() -> list[dict[str, Any]]:
    """Every rule, recording ones first."""
    return [
        rule for file in RULE_FILES for group in load(file)["groups"] for rule in group["rules"]
    ]


def alerts() -> list[dict[str, Any]]:
    """Every alerting rule."""
    return [rule for rule in rules() if "alert" in rule]


def _filled_in(query: str) -> str:
    """Choose "All" for the dashboard's variables, and a range for Grafana's own."""
    return re.sub(r"\$(vhost|instance)", ".+", query).replace("$__rate_interval", "5m")


def queries(dashboard: Path) -> list[str]:
    """Return every query of a dashboard."""
    targets = [target for panel in load(dashboard)["panels"] for target in panel.get("targets", ())]
    return [_filled_in(target["expr"]) for target in targets]


def tiles() -> list[dict[str, Any]]:
    """Return the panels of both dashboards that show one number."""
    panels = [panel for file in DASHBOARDS for panel in load(file)["panels"]]
    return [panel for panel in panels if panel["type"] == "stat"]


def tile_queries() -> dict[str, str]:
    """Return each tile's query by its title."""
    return {tile["title"]: _filled_in(tile["targets"][0]["expr"]) for tile in tiles()}


def tool(*command: str | Path, timeout_seconds: float = 60) -> str:
    """What promtool or amtool says; an AssertionError with it when it does not like what it
    sees."""
    done = subprocess.run(
        list(map(str, command)), capture_output=True, text=True, timeout=timeout_seconds
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
