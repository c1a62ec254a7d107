"""Health checks of the load balancer, log shipping, files, model packs and the backup.

A check waits at most `PATIENCE_SECONDS`, and changes nothing. What cannot be checked is reported as
not known.
"""

import os
import socket
import ssl
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final

from router.core.directory.slips import model_slips, policy_slips
from router.directory.file import DirectoryFileError, read_directory_file
from router.http_client import NetworkFault
from router.observe.shipping import ElasticsearchError, newest_shipped
from router.observe.sink import STDOUT_TARGET
from router.phrases import NOTHING, Phrase, phrase_of
from router.settings.config import Config, load_config
from router.settings.pack_folders import pack_folder
from router.settings.secret_files import flawed_files
from router.settings.sections import host_and_port
from router.settings.strict import SettingsError
from router.status.health import PATIENCE_SECONDS, DirectorySummary, Health, Part, PartKind
from router.status.reasons import Why
from router.tls.contexts import HUNG_UP, TlsFiles, handshake_failure
from validators.manifest import MANIFEST, ManifestError, read_manifest

LATE_SECONDS: Final = 60.0
"""Log shipping is late if Elasticsearch is this far behind. rsyslog normally takes seconds."""
BACKUP_STAMP: Final = "last-backup"
"""Each successful backup touches this file beside the configuration (docs/how-to/back-up.md).

A file of Kubernetes has no date of its own, so it holds the time in epoch seconds, or 0 for never.
"""
BACKUP_OLD_SECONDS: Final = 24 * 3600.0
"""The age at which the last backup is too old. Backups are hourly; a day allows for repairs."""
PROTOCOL_HEADER: Final = b"AMQP\x00\x00\x09\x01"
METHOD_FRAME: Final = b"\x01"
TLS_ALERT: Final = b"\x15"
GONE: Final = (*HUNG_UP, ConnectionError)


def dependency_parts(
    config: Config,
    config_file: Path | None,
    layout: DirectorySummary,
    tls: TlsFiles | None,
    lost_lines: int,
    written_at: float,
    lists_refuse: bool,
) -> Iterable[Part]:
    """Run all checks of this module, and yield their results.

    `config_file` is the file that `config` was read from, or None if it came from the environment
    alone. `tls` are the router's certificate files. See `log_part` and `balancer_part` for the
    rest.
    """
    yield balancer_part(config.broker.host, config.broker.port, tls, lists_refuse)
    yield log_part(config, lost_lines, written_at, socket.gethostname())
    yield from file_parts(config, config_file, layout)
    if config_file is not None:
        yield from backup_parts(
            config_file.with_name(BACKUP_STAMP), socket.gethostname(), time.time()
        )


# ---- the balancer --------------------------------------------------------------------------------


class _Refused(Exception):
    """The server refuses the router's certificate, or closes the connection as if it did."""


def balancer_part(host: str, port: int, tls: TlsFiles | None, lists_refuse: bool = False) -> Part:
    """Check that the broker's address answers in AMQP (over TLS if configured), without a login.

    `lists_refuse` says that a revocation list currently makes the broker refuse certificates. A
    refusal then does not count against the load balancer.
    """
    name = host_and_port(host, port)
    try:
        reason = _connection_error(host, port, tls)
    except _Refused as refusal:
        if lists_refuse:
            return Part.of(PartKind.BALANCER, name, Health.UP, Why.SEE_REVOCATION_LIST())
        reason = phrase_of(refusal)
    if reason:
        return Part.of(PartKind.BALANCER, name, Health.DOWN, reason)
    if tls is not None and tls.why:
        return Part.of(PartKind.BALANCER, name, Health.DEGRADED, phrase_of(tls.why))
    return Part.of(PartKind.BALANCER, name, Health.UP)


def _connection_error(host: str, port: int, tls: TlsFiles | None) -> Phrase:
    """Return why no broker answers, or "" if one does. Raises _Refused."""
    try:
        with socket.create_connection((host, port), PATIENCE_SECONDS) as connection:
            if tls is None:
                return _protocol_error(connection, by_tls=False)
            with tls.context().wrap_socket(connection, server_hostname=host) as encrypted:
                return _protocol_error(encrypted, by_tls=True)
    except ssl.SSLCertVerificationError as error:
        return Why.NO_TLS(error=phrase_of(handshake_failure(error)))
    except ssl.SSLError as error:
        raise _Refused(Why.NO_TLS(error=phrase_of(handshake_failure(error)))) from None
    except ConnectionRefusedError:
        return Why.NO_CONNECTION(error=NetworkFault.CONNECTION_REFUSED())
    except OSError as error:
        return Why.NO_CONNECTION(
            error=phrase_of(error.strerror or NetworkFault.NO_ANSWER_IN_TIME())
        )


def _protocol_error(connection: socket.socket, *, by_tls: bool) -> Phrase:
    """Send the AMQP header. Return what is wrong with the reply, or "". Raises _Refused."""
    try:
        # A server that has closed the connection may have sent the reason before.
        with suppress(*GONE):
            connection.sendall(PROTOCOL_HEADER)
        answer = connection.recv(1)
    except GONE:
        answer = b""
    if answer == METHOD_FRAME:
        return NOTHING
    if answer == TLS_ALERT and not by_tls:
        return Why.SPEAKS_TLS()
    if not answer and by_tls:
        # With TLS 1.3 a broker refuses the certificate after the handshake, and may close without
        # giving a reason.
        raise _Refused(Why.MAY_REFUSE_CERTIFICATE())
    if not answer:
        return Why.NO_BROKER_BEHIND()
    return Why.NO_AMQP()


# ---- the log -------------------------------------------------------------------------------------


def log_part(config: Config, lost_lines: int, written_at: float, host: str) -> Part:
    """Check that no log lines were lost recently, and that the log is being shipped.

    If Elasticsearch is configured, its newest line from this machine may be at most `LATE_SECONDS`
    older than `written_at`, the time of the last line in epoch seconds.
    """
    target = config.log.target
    name = "standard output" if target == STDOUT_TARGET else target
    if lost_lines:
        return Part.of(PartKind.LOG, name, Health.DEGRADED, Why.LINES_LOST(count=lost_lines))
    if not config.elasticsearch.url:
        return Part.of(PartKind.LOG, name, Health.UP, Why.NO_LINE_LOST())
    try:
        newest = newest_shipped(config.elasticsearch, host, PATIENCE_SECONDS)
    except (ElasticsearchError, SettingsError) as error:
        return Part.of(PartKind.LOG, name, Health.DEGRADED, phrase_of(error))
    if newest is None:
        return Part.of(PartKind.LOG, name, Health.DEGRADED, Why.NOT_SHIPPED())
    if (late_seconds := written_at - newest.timestamp()) > LATE_SECONDS:
        return Part.of(PartKind.LOG, name, Health.DEGRADED, Why.SHIPPED_LATE(seconds=late_seconds))
    return Part.of(PartKind.LOG, name, Health.UP, Why.SHIPPED())


# ---- files ---------------------------------------------------------------------------------------


def file_parts(
    config: Config, config_file: Path | None, layout: DirectorySummary
) -> Iterable[Part]:
    """Check that the files on disk would be accepted if they were read now.

    A restart reads the configuration and the packs, and `topology apply` the directory's file. Of a
    pack, only the manifest is checked. A missing directory file gives no part.
    """
    if config_file is not None:
        yield _file(config_file, Why.STOPS_RESTART, lambda path: load_config(path, os.environ))
    if config.directory.file.exists():
        yield _file(
            config.directory.file, Why.STOPS_APPLY, lambda path: _check_directory(path, config)
        )
    in_use = (vhost.pack for vhost in layout.vhosts)
    on_trial = (vhost.trial_pack for vhost in layout.vhosts if vhost.is_on_trial)
    for name in dict.fromkeys((*in_use, *on_trial)):
        yield _pack(name, config.packs.folder)
    yield from secret_parts(config)


def secret_parts(config: Config) -> Iterable[Part]:
    """Yield a part for each flawed file of a password, among those that this process can read."""
    for file, flaw in flawed_files(config):
        why = Why.PASSWORD_STOPS_NODE if flaw.stops_node else Why.PASSWORD_IS_MISREAD
        yield Part.of(PartKind.FILE, Path(file).name, Health.DEGRADED, why(flaw=flaw))


def _check_directory(path: Path, config: Config) -> None:
    content = read_directory_file(path, config.ids).content
    if slips := (*policy_slips(content, config.hub.id, suggest=False), *model_slips(content)):
        raise DirectoryFileError(*slips, source=str(path))


def _file(path: Path, refused: Why, read: Callable[[Path], object]) -> Part:
    try:
        read(path)
    except SettingsError as error:
        return Part.of(PartKind.FILE, path.name, Health.DEGRADED, refused(error=phrase_of(error)))
    return Part.of(PartKind.FILE, path.name, Health.UP)


def backup_parts(stamp: Path, host: str, now: float) -> Iterable[Part]:
    """Yield a part with the age of this machine's last backup, or none if it has made no backup.

    `now` is in epoch seconds.
    """
    try:
        # On a machine the file is empty, and only the backup's account may read it.
        status = stamp.stat()
        succeeded_at = float(stamp.read_text()) if status.st_size else status.st_mtime
    except OSError, ValueError:
        return
    if not succeeded_at:
        yield Part.of(PartKind.BACKUP, host, Health.DEGRADED, Why.NO_BACKUP())
        return
    age_seconds = max(0.0, now - succeeded_at)
    health = Health.DEGRADED if age_seconds > BACKUP_OLD_SECONDS else Health.UP
    if age_seconds >= 2 * 3600:
        why = Why.BACKUP_HOURS_AGO(hours=age_seconds / 3600)
    else:
        why = Why.BACKUP_MINUTES_AGO(minutes=age_seconds / 60)
    yield Part.of(PartKind.BACKUP, host, health, why)


def _pack(name: str, imported: Path) -> Part:
    try:
        version = read_manifest((pack_folder(name, imported) / MANIFEST).read_bytes()).version
    except ManifestError as error:
        why = Why.STOPS_RESTART(error=phrase_of("; ".join(error.faults)))
    except OSError as error:
        why = Why.NOT_FOUND(error=phrase_of(str(error.strerror)))
    else:
        return Part.of(PartKind.PACK, name, Health.UP, Why.VERSION(version=version))
    return Part.of(PartKind.PACK, name, Health.DEGRADED, why)
