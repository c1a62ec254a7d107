"""What those who read the log's files share: how a line begins, and which files there are."""

import glob
from pathlib import Path
from typing import Final

EVENT_START: Final = b'{"@timestamp":"'
"""How the hub begins each line. It cannot occur within an event, where quotes are escaped."""
PACKED: Final = ".gz"


def files_of(log: Path) -> list[Path]:
    """Return the log and its rotated files (`log.1`, `log-20260102`, `log.2.gz`), oldest first.

    A file that is being compressed exists in both forms; only the plain form is returned.
    """
    candidates = [
        path
        for path in log.parent.glob(f"{glob.escape(log.name)}*")
        if path == log or path.name[len(log.name)] in ".-"
    ]
    plain = {path for path in candidates if path != log}
    unique = [
        path for path in candidates if path.suffix != PACKED or path.with_suffix("") not in plain
    ]
    return sorted(
        (path for path in unique if path.is_file()), key=lambda path: path.stat().st_mtime_ns
    )
