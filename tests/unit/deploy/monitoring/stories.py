"""Lets promtool run all shipped rules on given series, at the shipped interval."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from tests.unit.deploy.monitoring.cases import BEHIND, HUB
from tests.unit.deploy.monitoring.deployed import PROMETHEUS, RULE_FILES, load, tool

Series = dict[str, str]
"""Series -> values in promtool's notation, four in a minute."""
WELL: Final = {f"hubex_workers_ready{{{HUB}}}": "2x200", f"up{{{HUB}}}": "1x200", BEHIND: "0x200"}
WELL['up{job="rabbitmq"}'] = "1x200"


def run(
    folder: Path,
    series: Series,
    rule_files: Sequence[Path] = RULE_FILES,
    /,
    **checks: list[dict[str, Any]],
) -> None:
    """Run promtool's checks on a hub that is well but for `series`."""
    interval = load(PROMETHEUS / "prometheus.yml")["global"]["evaluation_interval"]
    given = [{"series": name, "values": values} for name, values in (WELL | series).items()]
    story = {"interval": interval, "input_series": given} | checks
    whole = {
        "rule_files": list(map(str, rule_files)),
        "evaluation_interval": interval,
        "tests": [story],
    }
    (folder / "story.yml").write_text(json.dumps(whole))
    tool("promtool", "test", "rules", folder / "story.yml")
