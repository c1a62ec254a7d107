"""Builds TLS contexts from the certificate files that the configuration names.

TLS is mutual, and the CN of the certificate is the user's name on the broker. The files are read
for each connection, so a renewed certificate needs no signal. While the files do not match (a new
certificate beside an old key), connections use the last files that did.
"""

import ssl
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from router.settings.sections import BrokerConfig, Config, ConfigError
from router.settings.strict import SettingsFault

if TYPE_CHECKING:
    from cryptography import x509

Tell = Callable[[str], None]


class PkiError(Exception):
    """A certificate cannot be read, or a certificate authority's task failed (one line)."""


def nobody(_: str) -> None: ...


class TlsFiles:
    """One user's TLS files: the authorities that it trusts, and its own certificate."""

    def __init__(
        self,
        path: str,
        ca_file: str,
        certificate_file: str,
        key_file: str = "",
        tell: Tell = nobody,
    ) -> None:
        """Load the files, or raise ConfigError.

        `path` is the configuration key of `certificate_file`, for error messages. `tell` is called
        once with the reason when the files become unusable, and with "" when they work again.
        """
        self._read = partial(_context, path, ca_file, certificate_file, key_file)
        self._last = self._read()
        self._tell = tell
        self.why = ""
        """What was wrong with the files at the last call of `context`; "" if nothing."""

    def context(self) -> ssl.SSLContext:
        """Reload the files and return a context for the next connection.

        Never raises: if they are missing, half written or mismatched, the last good context is
        returned.
        """
        before = self.why
        try:
            self._last = self._read()
            self.why = ""
        except ConfigError as error:
            self.why = f"{error}; until then connections are made with the files of before"
        if bool(before) is not bool(self.why):
            self._tell(self.why)
        return self._last


def next_context(files: TlsFiles | None) -> ssl.SSLContext | None:
    """Return the context for the next connection, or None without TLS."""
    return None if files is None else files.context()


def broker_tls(broker: BrokerConfig, tell: Tell = nobody) -> TlsFiles | None:
    """Load the router's TLS files; return None without TLS. Raises ConfigError."""
    if not broker.has_tls:
        return None
    return TlsFiles(
        "broker.certificate_file", broker.ca_file, broker.certificate_file, broker.key_file, tell
    )


def management_context(config: Config) -> ssl.SSLContext | None:
    """Return a context for the administrator's AMQP connection, or None without TLS. Raises
    ConfigError."""
    if not config.broker.has_tls:
        return None
    file = config.management.certificate_file
    if not file:
        allowed = "the administrator's certificate: it writes the clients directory"
        raise ConfigError(SettingsFault("management.certificate_file", "is missing", allowed))
    return _context("management.certificate_file", config.broker.ca_file, file, "")


def watch_tls(config: Config, tell: Tell = nobody) -> TlsFiles | None:
    """Load the TLS files of `hubex watch`; return None without TLS. Raises ConfigError."""
    if not config.broker.has_tls:
        return None
    file = config.watch.certificate_file
    if not file:
        raise ConfigError(
            SettingsFault("watch.certificate_file", "is missing", "the certificate of watch.user")
        )
    return TlsFiles("watch.certificate_file", config.broker.ca_file, file, tell=tell)


def client_tls(config: Config, logins: Sequence[str]) -> tuple[str, TlsFiles] | None:
    """Return a login and TLS files with which a local tool can connect as a client.

    The login is the first of `logins` that has a file in `directory.clients_certificates`. Return
    None without TLS or without that setting. Raises ConfigError if no login has a file, or if the
    file is unusable.
    """
    folder = config.directory.clients_certificates
    if not folder or not config.broker.has_tls:
        return None
    login = next((each for each in logins if certificate_file(folder, each).is_file()), logins[0])
    file = certificate_file(folder, login)
    return login, TlsFiles(
        f"directory.clients_certificates ({file.name})", config.broker.ca_file, str(file)
    )


def certificate_file(folder: Path | str, name: str) -> Path:
    """Return the path of the PEM file for a common name, with `%` and `/` escaped as in a URL."""
    return Path(folder, name.replace("%", "%25").replace("/", "%2F") + ".pem")


def _context(path: str, ca_file: str, certificate_file: str, key_file: str) -> ssl.SSLContext:
    """Build a context for TLS 1.2 or newer that verifies the server's name and chain.

    Raises ConfigError, which names the configuration key but nothing of the file's content.
    """
    try:
        context = ssl.create_default_context(ssl.Purpose.SERVER_AUTH, cafile=ca_file)
    except OSError as error:
        raise _unusable("broker.ca_file", error, "authorities in PEM") from None
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        context.load_cert_chain(certificate_file, key_file or None, password=_no_password)
    except OSError as error:
        raise _unusable(path, error, "a certificate and its key in PEM") from None
    return context


def _unusable(path: str, error: OSError, allowed: str) -> ConfigError:
    if not isinstance(error, ssl.SSLError):
        return ConfigError(SettingsFault(path, f"cannot be read ({error.strerror})", allowed))
    reason = (
        "the key is another certificate's"
        if error.reason == "KEY_VALUES_MISMATCH"
        else error.reason or "not PEM"
    )
    return ConfigError(SettingsFault(path, f"cannot be used ({reason})", allowed))


def _no_password() -> str:
    """Refuse an encrypted key, for which OpenSSL would prompt at the terminal."""
    raise OSError(0, "the key is locked by a password")


_UNKNOWN_AUTHORITY: Final = (2, 18, 19, 20, 21)
"""OpenSSL's codes for a chain that does not end at one of the trusted authorities."""
HUNG_UP: Final = (ssl.SSLEOFError, ssl.SSLZeroReturnError, ssl.SSLSyscallError)
"""The errors that mean that the server closed the connection without giving a reason."""


def is_transient(error: BaseException | None) -> bool:
    """Return whether a handshake failed without a fault of either side's certificate.

    The alert `internal_error` reports a fault of the node that sends it, and the next try may reach
    another node (docs/protocol.md#connecting).
    """
    if isinstance(error, HUNG_UP):
        return True
    return isinstance(error, ssl.SSLError) and error.reason == "TLSV1_ALERT_INTERNAL_ERROR"


def handshake_failure(error: ssl.SSLError) -> str:
    """Explain in words why the TLS handshake with a server failed."""
    reason = error.reason or type(error).__name__
    if isinstance(error, ssl.SSLCertVerificationError):
        # Neither attribute is set when the error does not come from OpenSSL.
        if getattr(error, "verify_code", 0) in _UNKNOWN_AUTHORITY:
            return "its certificate is of an authority that is not trusted here"
        return f"its certificate is not accepted here ({getattr(error, 'verify_message', reason)})"
    if isinstance(error, HUNG_UP):
        return "it hung up in the handshake"
    _, is_alert, alert = reason.partition("_ALERT_")
    if is_alert:
        return f"it refuses the handshake ({alert.replace('_', ' ').lower()})"
    return f"it does not speak TLS ({reason})"


# ---- certificates from PEM files -----------------------------------------------------------------
# `cryptography` takes a tenth of a second to import: only commands and checks that read
# certificates pay for it.


def read_certificates(file: Path) -> list[x509.Certificate]:
    """Read all certificates of a PEM file in order, ignoring keys. Raises PkiError."""
    from cryptography import x509

    try:
        return x509.load_pem_x509_certificates(file.read_bytes())
    except OSError as error:
        raise PkiError(f"{file} cannot be read: {error.strerror}") from None
    except ValueError:
        raise PkiError(f"{file} holds no certificate in PEM") from None


def file_ends(file: str, ca_file: str) -> int:
    """Return when the certificate in `file` or its chain expires, in epoch seconds.

    Return 0 if `file` is "", or if either file is unreadable.
    """
    if not file:
        return 0
    from router.tls.chains import chain_ends

    try:
        return chain_ends(read_certificates(Path(file)), read_certificates(Path(ca_file)))
    except PkiError:
        return 0


def common_names(certificate: x509.Certificate) -> Sequence[str]:
    """Return every CN of the certificate's subject, usually one."""
    from cryptography import x509

    from router.tls.x509_fields import subject_of

    names = subject_of(certificate).get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    return [str(each.value) for each in names]
