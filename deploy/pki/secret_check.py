"""Checks the files of secrets before the playbook or Compose gives the broker its copies.

`python -m deploy.pki.secret_check FILE…` names each flawed file, and then exits with 1. Blanks and
line ends around a secret are no flaw here, because the copies are made without them.
"""

import sys
from collections.abc import Iterable
from pathlib import Path

from router.settings.secret_files import ALLOWED, find_flaw, read_as_saved
from router.settings.strict import SettingsFault


def faults_of(files: Iterable[Path]) -> Iterable[SettingsFault]:
    """Yield an error for each file whose secret would not be the same for all its readers."""
    for file in files:
        secret = read_as_saved(file).strip()
        if not secret:
            yield SettingsFault(str(file), "is empty", ALLOWED)
        elif flaw := find_flaw(secret, is_read_by_node=file.name == "admin.password"):
            yield flaw.fault(str(file))
        elif file.suffix != ".password" and not secret.isascii():
            yield SettingsFault(str(file), "has a sign that is not ASCII", ALLOWED)


if __name__ == "__main__":
    sys.exit("\n".join(map(str, faults_of(map(Path, sys.argv[1:])))) or None)
