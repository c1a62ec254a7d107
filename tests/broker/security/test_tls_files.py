"""A node uses a replaced file whatever its date (docs/concepts/broker.md#replaced-files)."""

import os
import re
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    PrivateFormat,
)

from deploy.local.node import BOOT_SECONDS, Node
from deploy.pki.making import Signer, key_pem, pem
from router.status.dependencies import METHOD_FRAME, PROTOCOL_HEADER
from tests.support.modules import (
    evaluate,
    guard_of,
    restart_with_edited_module,
    running,
    why_broken,
)
from tests.support.revocation import made_list, signed, signer_of
from tests.support.tls_site import Site
from tests.support.waiting import wait_until

MODULE = "hubex_tls_files"
LONG_AGO = (1e9, 1e9)
LISTENER_FILE = "proplists:get_value(certfile, application:get_env(rabbit, ssl_options, []))"


@pytest.fixture
def node(site: Site) -> Node:
    return site.cluster.nodes[0]


@pytest.fixture
def server_file(site: Site, node: Node) -> Iterator[Path]:
    """The node's server.pem. It has an old date, and OTP has cached it."""
    file = node.folder / evaluate(node, LISTENER_FILE).strip('"')
    original = file.read_bytes()
    replace_with_old_date(file, original)
    # If an earlier test has changed ca.pem, this handshake makes the node empty its cache now.
    site.wait_in(signed(signer_of(site.authority), "CN=client"))
    wait_served(site, x509.load_pem_x509_certificate(original))
    yield file
    replace_with_old_date(file, original)
    wait_served(site, x509.load_pem_x509_certificate(original))
    wait_until("the module works", lambda: why_broken(node, MODULE) is None)


def replace_with_old_date(file: Path, content: bytes) -> None:
    new = file.with_suffix(".new")
    new.write_bytes(content)
    os.utime(new, LONG_AGO)
    new.replace(file)


@contextmanager
def dropped_files(node: Node) -> Iterator[set[str]]:
    """After the block, the set has the names of the files that were dropped from OTP's cache."""
    received = "element(2, process_info(whereis(tracer), messages))"
    dropped = "{trace, _, 'receive', {'$gen_cast', {invalidate_pem, File}}}"
    names: set[str] = set()
    with running(node, "tracer", "erlang:trace(whereis(ssl_pem_cache), true, ['receive'])"):
        yield names
        found = evaluate(node, f"[filename:basename(File) || {dropped} <- {received}]")
    names.update(re.findall('"(.*?)"', found))


def renewed(site: Site) -> Signer:
    """Return a new certificate for the node's address, with a new key."""
    return signed(signer_of(site.authority), "CN=renewed", address=site.cluster.address)


def whole(signer: Signer) -> bytes:
    return pem(signer.certificate) + key_pem(signer.key)


def client_context(site: Site) -> ssl.SSLContext:
    return site.context(signed(signer_of(site.authority), "CN=client"))


def served(site: Site) -> set[x509.Certificate]:
    """Return the certificates that the clients' port and the management API's port show."""
    found = set()
    for port in (site.cluster.amqp_port, site.cluster.nodes[0].ports.management):
        with site.connection(client_context(site), port) as connection:
            found.add(x509.load_der_x509_certificate(connection.getpeercert(True) or b""))
    return found


def wait_served(site: Site, certificate: x509.Certificate) -> None:
    wait_until("both ports show the certificate", lambda: served(site) == {certificate})


def wait_named(node: Node, file: Path, why: str) -> None:
    """Wait until health names this file, and no other."""
    expected = f"it cannot use the new {file.relative_to(node.folder)} ({why})"
    wait_until(expected, lambda: why_broken(node, MODULE) == expected)


def wait_reported(node: Node, certificate: x509.Certificate) -> None:
    """Wait until the node reports this certificate for the metric of its end."""

    def is_reported() -> bool:
        guard = guard_of(node)
        der = certificate.public_bytes(Encoding.DER)
        return guard is not None and guard.certificates.server[:1] == (der,)

    wait_until("the node reports the certificate", is_reported)


@contextmanager
def partner(file: Path, ca_file: Path) -> Iterator[tuple[int, list[bytes]]]:
    """Serve TLS as a partner hub does. Yield the port, and the certificates that clients showed."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=ca_file)
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_cert_chain(file)
    shown: list[bytes] = []

    def serve() -> None:
        with suppress(OSError):
            while True:
                plain, _ = listener.accept()
                with suppress(OSError), context.wrap_socket(plain, server_side=True) as connection:
                    shown.append(connection.getpeercert(True) or b"")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield listener.getsockname()[1], shown
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()


def test_a_server_certificate_with_an_old_date_is_used_on_both_ports_and_so_is_the_way_back(
    site: Site, node: Node, server_file: Path
) -> None:
    original, new = server_file.read_bytes(), renewed(site)
    with site.connection(client_context(site)) as held:
        held.sendall(PROTOCOL_HEADER)
        replace_with_old_date(server_file, whole(new))
        wait_served(site, new.certificate)
        assert held.recv(1) == METHOD_FRAME
    wait_reported(node, new.certificate)
    replace_with_old_date(server_file, original)
    wait_served(site, x509.load_pem_x509_certificate(original))


def test_a_bad_replacement_is_named_and_the_old_certificate_stays_in_use_and_reported(
    site: Site, node: Node, server_file: Path
) -> None:
    (old,) = served(site)
    new = renewed(site)
    certificate, key = pem(new.certificate), key_pem(new.key)
    locked = BestAvailableEncryption(b"password")
    locked_key = new.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, locked)
    lines = certificate.splitlines(keepends=True)
    # Each reason differs from the one before it, so that the wait sees this file's own report.
    for content, why in (
        (b"", "it has no certificate"),
        (certificate + key[:-40], "it cannot be read"),
        (certificate, "it has no private key"),
        (certificate + locked_key, "it cannot be read"),
        (key, "it has no certificate"),
        (b"".join(lines[:2] + lines[3:]) + key, "it cannot be read"),
        (certificate + key + key_pem(renewed(site).key), "it has several private keys"),
    ):
        replace_with_old_date(server_file, content)
        wait_named(node, server_file, why)
        assert served(site) == {old}
        wait_reported(node, old)
    replace_with_old_date(server_file, whole(new))
    wait_served(site, new.certificate)
    assert "PrivateKey" not in (node.folder / "log" / "node.log").read_text(errors="replace")


def test_a_links_files_are_read_again_one_by_one_and_a_deleted_one_is_not_reported(
    site: Site, node: Node, server_file: Path, tmp_path: Path
) -> None:
    far = signed(None, "CN=partner")
    first, second = (signed(far, "CN=link") for _ in range(2))
    own, trusted, far_file, far_ca = (
        tmp_path / f"{name}.pem" for name in ("link", "link-ca", "far", "far-ca")
    )
    far_file.write_bytes(whole(signed(far, "CN=far broker")))
    far_ca.write_bytes(pem(far.certificate))
    replace_with_old_date(own, whole(first))
    replace_with_old_date(trusted, pem(signed(None, "CN=another").certificate))

    with partner(far_file, far_ca) as (port, shown), dropped_files(node) as dropped:

        def shows(signer: Signer) -> bool:
            """Connect as a shovel does, and return whether the partner saw this certificate."""
            options = (
                f'{{certfile, "{own}"}}, {{keyfile, "{own}"}}, {{cacertfile, "{trusted}"}}, '
                "{verify, verify_peer}, {server_name_indication, disable}, {active, false}"
            )
            shown.clear()
            connect = f'ssl:connect("127.0.0.1", {port}, [{options}], 60000)'
            evaluate(node, f"[ssl:recv(Socket, 0) || {{ok, Socket}} <- [{connect}]]")
            return shown == [signer.certificate.public_bytes(Encoding.DER)]

        assert not shows(first)
        replace_with_old_date(trusted, pem(far.certificate))
        wait_until("the new authority is trusted", lambda: shows(first))

        before = served(site)
        replace_with_old_date(server_file, b"")
        replace_with_old_date(own, whole(second))
        wait_until("the new certificate is shown", lambda: shows(second))
        assert served(site) == before, "emptying the whole cache would have loaded the bad file"
    assert own.name in dropped and server_file.name not in dropped

    own.unlink()
    replace_with_old_date(server_file, pem(*before))
    wait_named(node, server_file, "it has no private key")


def test_without_otps_cache_health_names_the_module_and_the_revocation_lists_still_work(
    site: Site, node: Node
) -> None:
    restart_with_edited_module(node, MODULE, "PEM_CACHE, ssl_pem_cache", "PEM_CACHE, renamed")
    try:
        assert node.wait_serving(BOOT_SECONDS)
        wait_until("it is named", lambda: "it fails in ets:" in (why_broken(node, MODULE) or ""))
        site.trust(authority := signed(None, "CN=without a cache"))
        good, stolen = (signed(authority, "CN=client") for _ in range(2))
        site.put(authority, 0, made_list(authority, -1, 99, revoked=[stolen]))
        site.wait_in(good)
        assert not site.gets_in(stolen)
        site.wait_health("UP", "without a cache")
    finally:
        # This installs the real module again, and restarts the node.
        site.cluster.up()
