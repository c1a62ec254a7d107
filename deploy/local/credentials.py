"""Creates the credentials of a local cluster: passwords, the Erlang cookie, and certificates.

With TLS, the cluster has a certificate authority of its own. Everything is created once, and kept
in files that only their owner can read. No secret appears on a command line or in an environment;
the broker gets password hashes, in a file.
"""

import base64
import hashlib
import secrets
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from deploy.local.processes import LocalClusterError, output_of
from deploy.pki.authority import Authority
from deploy.pki.making import CertificateUse
from router.settings.files import write_atomically

ADMIN: Final = "hubex-admin"
ROUTER: Final = "hubex-router"
MONITOR: Final = "hubex-monitor"
WATCH: Final = "hubex-watch"
"""The broker user of the watch, which `hubex topology apply` creates."""
CLIENTS: Final = "clients"
"""The name under which the one password of all client users is kept. No such user exists."""
WATCH_TOKEN: Final = "watch-token"  # noqa: S105
"""The name under which the token for the watch's HTTP pages is kept. No such user exists."""
CLUSTER_SCRIPT: Final = Path(__file__).parents[1] / "pki" / "cluster.sh"
SCRIPT_SECONDS: Final = 60.0
SPARE: Final = timedelta(days=30)
"""`up` renews a server's certificate that expires within this time."""


def _is_open_to_others(file: Path) -> bool:
    return bool(file.stat().st_mode & 0o077)


class Passwords:
    """The passwords and the Erlang cookie under one folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def make(self, home: Path) -> None:
        """Create the missing passwords, and the Erlang cookie in `home`.

        Raises LocalClusterError if others can read the cookie, which Erlang would refuse.
        """
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        for owner in (ADMIN, ROUTER, MONITOR, WATCH, WATCH_TOKEN, CLIENTS):
            if not self.file(owner).exists():
                write_atomically(self.file(owner), f"{secrets.token_urlsafe(24)}\n".encode(), 0o600)
        cookie = home / ".erlang.cookie"
        if not cookie.exists():
            write_atomically(cookie, secrets.token_hex(20).encode(), 0o400)
        if _is_open_to_others(cookie):
            # Copying the folder may have widened the cookie's permissions, so try to restore them.
            with suppress(OSError):
                cookie.chmod(0o400)
        if _is_open_to_others(cookie):
            raise LocalClusterError(
                f"{home.parent} keeps no file permissions: clone hubex onto another disk"
            )

    def file(self, owner: str) -> Path:
        return self.folder / f"{owner}.password"

    def password(self, owner: str) -> str:
        """Read a password. Raises FileNotFoundError before `make`."""
        return self.file(owner).read_text().rstrip("\n")

    def hash(self, owner: str) -> str:
        """Return a password's hash as RabbitMQ stores it: salt and SHA-256 in base64.

        The salt is derived from the password, so that the definitions file stays the same.
        """
        password = self.password(owner).encode()
        salt = hashlib.sha256(b"salt of " + password).digest()[:4]
        return base64.b64encode(salt + hashlib.sha256(salt + password).digest()).decode()


class Certificates:
    """The certificate authority under `folder`, and the certificates that it has issued.

    Methods block and raise PkiError and OSError.
    """

    def __init__(self, folder: Path) -> None:
        self.authority = Authority(folder)
        self.cluster = folder / "cluster.pem"
        """The certificate and key for TLS between the nodes. A single node has no such file."""

    def make(self, servers: Mapping[str, tuple[str, ...]]) -> None:
        """Create the authority if it is missing, and a valid certificate for each server.

        `servers` maps each server's name to its host names. A certificate is replaced if it is
        revoked, has other host names, or expires within `SPARE`. With several servers, the file
        `cluster` is created too.
        """
        self.authority.init()
        if len(servers) > 1 and not self.cluster.exists():
            secret = output_of(["sh", str(CLUSTER_SCRIPT)], CLUSTER_SCRIPT.name, SCRIPT_SECONDS)
            write_atomically(self.cluster, secret.encode(), 0o600)
        valid_then = datetime.now(UTC) + SPARE
        issued = {each.name: each for each in self.authority.issued()}  # the newest of each name
        for name, hosts in servers.items():
            known = issued.get(name)
            if known is None:
                self.authority.issue(name, hosts)
            elif known.hosts != hosts or known.revoked:
                self.authority.revoke(name)
                self.authority.issue(name, hosts)
            elif not known.valid(valid_then):
                self.authority.renew(name)

    def server(self, name: str) -> Path:
        """Return the file with a server's certificate and key."""
        return self.authority.file(name, CertificateUse.SERVER)

    def client(self, user: str) -> Path:
        """Return the file with a user's certificate and key; issue one if the file is missing."""
        file = self.authority.file(user)
        return file if file.exists() else self.authority.issue(user)
