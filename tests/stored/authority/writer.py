"""Writes the folder of a private authority that was renewed, and restored from a backup.

The private keys are the numbers 1, 2, 3 and so on, so they protect nothing.
"""

import itertools
import shutil
import tempfile
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import patch

from cryptography.hazmat.primitives.asymmetric import ec

from deploy.pki import authority, making
from tests.stored.values import save

NOW = datetime(2025, 6, 15, 15, 6, 40, tzinfo=UTC)
VALID, RENEWED, REVOKED, FORGOTTEN = (
    f"fr.health.test-only.{name}" for name in ("valid", "renewed", "revoked", "forgotten")
)
SERVER = "test-only-broker"


def fill(folder: Path) -> None:
    """Give the books two authorities, a server, and revocations of known and unknown serials."""
    kept = authority.Authority(folder)
    kept.init()
    kept.issue(VALID, lifetime=timedelta(days=30))
    kept.issue(RENEWED)
    kept.issue(REVOKED)
    kept.revoke(REVOKED)
    kept.renew_authority()
    kept.renew(RENEWED)
    kept.issue(SERVER, ("mq.example.org", "192.0.2.1"))
    with tempfile.TemporaryDirectory() as temporary:
        lost = authority.Authority(shutil.copytree(folder, Path(temporary, "lost")))
        lost.issue(FORGOTTEN)
        lost.revoke(FORGOTTEN)
        kept.learn_revocations([file.read_bytes() for file in lost.crl_folder.iterdir()])


def write(folder: Path) -> None:
    keys = (ec.derive_private_key(number, ec.SECP256R1()) for number in itertools.count(1))
    times = (NOW + timedelta(seconds=seconds) for seconds in itertools.count())
    with (
        patch.object(making, "new_key", keys.__next__),
        patch.object(authority, "_now", times.__next__),
        patch.object(authority, "write_books", wraps=authority.write_books) as write_books,
    ):
        fill(folder / "test-keys")
    _, books = write_books.call_args.args
    save(folder / "values.json", books)
