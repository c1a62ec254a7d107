"""Tests that the third-party files in web/vendor/ match their published packages exactly."""

import subprocess
from pathlib import Path

import pytest

from tests.support.needs import NODE

pytestmark = pytest.mark.long

VENDOR = Path(__file__).parents[3] / "web" / "vendor"


@pytest.mark.needs(NODE)
def test_vendored_javascript_is_rebuilt_byte_for_byte_from_published_packages(
    tmp_path: Path,
) -> None:
    subprocess.run(["sh", str(VENDOR / "make.sh"), str(tmp_path)], check=True)
    made = {file.name: file.read_bytes() for file in tmp_path.iterdir()}
    assert set(made) == {"lit-html.js", "codemirror.js"}
    assert made == {name: (VENDOR / name).read_bytes() for name in made}
