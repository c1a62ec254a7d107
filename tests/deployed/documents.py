"""What the documents tell an operator to type."""

import re
import subprocess
import tomllib
from pathlib import Path
from typing import Final

from tests.deployed.box import ROOT

VERSION: Final[str] = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
NEWER: Final = re.sub(r"\d+$", lambda last: str(int(last[0]) + 1), VERSION)
BROKEN: Final = f"{NEWER}.dev0"
"""A version whose router does not start."""
LAST_RELEASE, LAST_RELEASE_COMMIT = "5.0.0", "816bb874"
"""Where the upgrades start (docs/how-to/contributors/make-a-release.md).

They end at `NEWER`, because `VERSION` equals the last release's until the next one is made.
"""
SECRET: Final = "9d1c1fe0a7f04c1fb0b7"
"""It lies beside the sources of the image."""
VHOST: Final = "15-nexsis_v1.9"
SENDER, RECIPIENT = "fr.health.hub.samu050", "fr.fire.nexsis.sdis-50"


def commands(words: str, checkout: Path = ROOT) -> str:
    """Return the one block of commands in docs/how-to/ that has these words."""
    guides = "".join(page.read_text() for page in (checkout / "docs" / "how-to").glob("*.md"))
    blocks = re.findall(r"(?ms)^ *```sh\n(.*?)^ *```$", guides)
    (found,) = (block for block in blocks if words in block)
    return str(found)


def unpack_last_release(folder: Path) -> Path:
    """Put the sources of the last release into a folder, and return it."""
    archive = subprocess.check_output(["git", "archive", LAST_RELEASE_COMMIT], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder


def first_looks() -> list[str]:
    """Return the runbooks' first looks, without their filters, and without those that need a file
    of the case."""
    looks = "; ".join(
        re.findall(r"\*\*Look:\*\* `([^`]+)`", (ROOT / "docs" / "alerts.md").read_text())
    )
    found = {
        each.partition(" | ")[0]
        for each in looks.split("; ")
        if not re.search(r"\b(ID|FILE)\b", each)
    }
    assert len(found) > 20
    # Finding nothing is exit code 1.
    found = {f"{each} || [ $? = 1 ]" if each.startswith("hubex trace") else each for each in found}
    return sorted(
        each.replace("VHOST", VHOST).replace("QUEUE", "dispatch.unknown") for each in found
    )
