"""Reads an audit log as its reference says (docs/reference/logs.md#audit-log)."""

import json
from pathlib import Path
from typing import Any


def actions_in(log: Path) -> list[dict[str, Any]]:
    """Return each action's line, with the `outcome` of its second line if it has one."""
    actions = {}
    for line in map(json.loads, log.read_text().splitlines() if log.exists() else ()):
        if line["action"] == "outcome":
            actions[line["of"], line["begun_at"]]["outcome"] = line["outcome"]
        else:
            actions[line["action"], line["at"]] = line
    return list(actions.values())
