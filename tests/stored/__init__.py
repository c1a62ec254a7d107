"""Open what real releases have stored (docs/how-to/contributors/change-stored-data.md).

Each kind of stored data has a folder with its `writer.py`, its tests, and one fixture for each
format. A fixture is a folder that is named after the commit that wrote it.
"""

from pathlib import Path

STORED = Path(__file__).parent


def fixtures(kind: str) -> list[Path]:
    """Return the fixtures of one kind. A test must copy what it changes."""
    found = sorted(path.parent for path in (STORED / kind).glob("*/written-by.txt"))
    assert found, f"tests/stored/{kind} has no fixture"
    return found
