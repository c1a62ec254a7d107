"""Runs a backup, and tells the routers when the last one succeeded (docs/how-to/back-up.md)."""

import subprocess
import sys
import time
from contextlib import suppress

from deploy.pki.list_stores import update_config_map
from router.status.dependencies import BACKUP_STAMP
from router.tls.contexts import PkiError

# First, because the job may be killed. An API server that is away must not stop the backup.
with suppress(PkiError):
    update_config_map(BACKUP_STAMP, lambda found: {} if found else {BACKUP_STAMP: b"0"})
status = subprocess.call(sys.argv[1:])  # noqa: S603
if status == 0:
    update_config_map(BACKUP_STAMP, lambda _: {BACKUP_STAMP: b"%d" % time.time()})
sys.exit(status)
