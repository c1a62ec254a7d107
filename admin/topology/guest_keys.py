"""Keeps a client from becoming real while a guest of the sandbox may have its key.

The sandbox notes each download of a kit in its audit log. A command that shares that log knows
which keys were handed out. Any other command must assume that every key of a test client was.
See docs/how-to/invite-testers.md#when-a-test-client-goes-live.
"""

import shlex
from collections.abc import Collection, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from admin.downloads import downloads
from admin.topology.broker_notes import Notes
from admin.topology.command import Planned
from deploy.pki.authority import MACHINE_FILE, Authority
from router.broker.management import Management
from router.core.directory.version import Content, Version
from router.observe.audit import Audit, AuditError
from router.settings.config import Config
from router.settings.strict import SettingsFault


def guest_key_faults(
    config: Config, before: Version | None, wanted: Content, noted: Collection[str] = ()
) -> Iterator[SettingsFault]:
    """Yield an error for each login of a test client that `wanted` would let read real messages.

    A login is reported only if a guest may still have a valid key for it, and never on a hub
    without a sandbox. `noted` are the former test logins of the broker's notes. Raises AuditError,
    PkiError or OSError if the audit log or the certificates cannot be read.
    """
    if before is None or not config.ihm.vhosts:
        return
    exposed = _test_logins(before) | (set(noted) - _real_logins(before))
    # The notes lack what 5.0 has removed.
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


def note_test_logins(config: Config, api: Management, planned: Planned) -> None:
    """Remember the logins that cease to be test logins, and forget those that are real.

    The directory forgets a removed client after a day, and a guest's key lasts longer. Call this
    before the plan's version is written. Raises ManagementError.
    """
    if planned.before is None or not config.ihm.vhosts:
        return
    clients = planned.version.content.clients
    in_use = {login for client in clients for login in client.users}
    for login in _test_logins(planned.before) - in_use - planned.test_logins:
        Notes.TEST_LOGIN.add(config, api, login)
    for login in planned.test_logins & _real_logins(planned.before):
        Notes.TEST_LOGIN.discard(config, api, login)


def _test_logins(version: Version) -> set[str]:
    known = (*(former.client for former in version.former), *version.content.clients)
    return {login for client in known if client.test for login in client.users}


def _real_logins(version: Version) -> set[str]:
    return {login for each in version.content.clients if not each.test for login in each.users}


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
