"""Commands where no broker is."""

from pathlib import Path

import pytest

from tests.support.shell import NOWHERE, Shell


@pytest.fixture
def shell(tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Shell:
    """In a folder with a configuration and a directory of two clients."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "hubex.toml").write_text(NOWHERE + '[[vhosts]]\nname = "v"\npack = "v3"\n')
    made = Shell(tmp_path, capsys)
    made.write("fr.health.a", "fr.fire.b")
    return made
