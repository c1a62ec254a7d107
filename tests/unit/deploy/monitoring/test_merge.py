"""A site's settings on Kubernetes reach Alertmanager as they were typed."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.unit.deploy.monitoring.deployed import ALERTMANAGER, DEPLOY


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("typed", ["0123", "1.10", "no", "12:30", "1_000", "'0123'", "false"])
def test_the_merge_keeps_the_spelling_of_a_value(tmp_path: Path, typed: str, encoding: str) -> None:
    site, merged = tmp_path / "site.yml", tmp_path / "merged.yml"
    site.write_text(f"global:\n  smtp_auth_password: {typed}\n", encoding=encoding)
    script = DEPLOY / "kubernetes/components/monitoring/merge.py"
    subprocess.run([sys.executable, script, ALERTMANAGER, site, merged], check=True)
    assert f"  smtp_auth_password: {typed}\n" in merged.read_text()
