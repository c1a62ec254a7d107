"""Keeps a client from becoming real while a guest of the sandbox may have its key.

The sandbox notes each download of a kit in its audit log. A command that shares that log knows
which keys were handed out. Any other command must assume that every key of a test client was.
See docs/how-to/invite-testers.md#when-a-test-client-goes-live.
"""

import shlex
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from admin.downloads import downloads
from deploy.pki.authority import MACHINE_FILE, Authority
from router.core.directory.version import Content, Version
from router.observe.audit import Audit, AuditError
from router.settings.config import Config
from router.settings.strict import SettingsFault


def guest_key_faults(
    config: Config, before: Version | None, wanted: Content
) -> Iterator[SettingsFault]:
    """Yield an error for each login of a test client that `wanted` would let read real messages.

    A login is reported only if a guest may still have a valid key for it, and never on a hub
    without a sandbox. Raises AuditError, PkiError or OSError if the audit log or the certificates
    cannot be read.
    """
    if before is None or not config.ihm.vhosts:
        return
    known = (*(former.client for former in before.former), *before.content.clients)
    exposed = {login for client in known if client.test for login in client.users}
    # The directory forgets a removed client after a day, and a guest's key lasts longer.
    if _shares_audit_log(config):
        with suppress(AuditError):
            exposed |= {download.client for download in downloads(Audit.of(config))}
    real_before = {each.id: each.users for each in before.content.clients if not each.test}
    for client in (each for each in wanted.clients if not each.test):
        for login in sorted(
            exposed.intersection(client.users).difference(real_before.get(client.id, ()))
        ):
            if remedy := _remedy(config, login):
                problem = f"it would be real, but a guest of the sandbox may have a key of {login}"
                yield SettingsFault(f"client {client.id}", problem, remedy)


def _shares_audit_log(config: Config) -> bool:
    return config.ihm.file.exists() and config.ihm.file.parent == config.directory.file.parent


def _remedy(config: Config, login: str) -> str:
    """Return what must happen before a login may be real, or "" if no guest has a valid key."""
    handed_out = list(downloads(Audit.of(config))) if _shares_audit_log(config) else None
    revoke = f"`hubex pki revoke {shlex.quote(login)}`"
    authority = Authority(Path(config.broker.ca_file).parent)
    if config.broker.ca_file and authority.exists():
        now = datetime.now(UTC)
        valid = {
            each.serial for each in authority.issued() if each.name == login and each.valid(now)
        }
        if handed_out is not None:
            valid &= {download.serial for download in handed_out}
        return f"this change after {revoke}; then issue a new key" if valid else ""
    if (keeper := authority.folder / MACHINE_FILE).exists():
        return f"this change on {keeper.read_text().strip()}, after {revoke} there"

    if handed_out is not None and all(download.client != login for download in handed_out):
        return ""
    return "another name in `logins`, because this command cannot see what your PKI has revoked"
