"""What logs a user in on a local cluster: the clients' password, or a context with the certificate
of its authority."""

import ssl
from pathlib import Path

from deploy.local import LocalCluster

Secret = str | ssl.SSLContext


def secret_of(cluster: LocalCluster, user: str) -> Secret:
    """A user's; on a cluster with TLS from the files as they are now, issued when there is no
    certificate yet."""
    if cluster.certificates is not None:
        return context(cluster.certificates.authority.bundle, cluster.certificates.client(user))
    return cluster.admin_password if user == cluster.admin_user else cluster.clients_password


def context(
    bundle: Path, certificate: Path | None, newest: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3
) -> ssl.SSLContext:
    """A client's side of TLS: whom it trusts, and what it shows, if anything."""
    made = ssl.create_default_context(cafile=str(bundle))
    made.maximum_version = newest
    if certificate is not None:
        made.load_cert_chain(str(certificate))
    return made
