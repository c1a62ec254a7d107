"""`check` says of a client's chain what the broker's own TLS says of it: Erlang's, asked by real
handshakes."""

import socket
import ssl
import subprocess
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from deploy.local.broker_command import find_broker
from deploy.pki.check import check
from deploy.pki.making import (
    CertificateUse,
    Signer,
    key_pem,
    new_certificate,
    new_key,
    new_signer,
    pem,
)
from tests.support.needs import RABBITMQ, need

NOW = datetime.now(UTC).replace(microsecond=0)
DAY = timedelta(days=1)
PATIENCE_SECONDS = 30.0
CLIENT_AUTH = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH])
SERVER_AUTH = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH])
ANY_USE = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE])
BOTH_USES = x509.ExtendedKeyUsage([*CLIENT_AUTH, *SERVER_AUTH])
HOST = x509.SubjectAlternativeName([x509.DNSName("lrm.samu.example")])
OTHERS = x509.DirectoryName(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "b")]))
UNHEARD_OF = x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3.4.5"), b"\x05\x00")


def made(
    name: str,
    signer: Signer | None,
    *extensions: x509.ExtensionType,
    ca: bool = True,
    ends: datetime = NOW + DAY,
    key: Any = None,
) -> Signer:
    """A certificate with its key, by itself where `signer` is None."""
    key = key or new_key()
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(signer.certificate.subject if signer else subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(NOW - 9 * DAY)
        .not_valid_after(ends)
        .add_extension(x509.BasicConstraints(ca=ca, path_length=None), critical=True)
    )
    for extension in extensions:
        builder = builder.add_extension(
            extension, critical=not isinstance(extension, x509.ExtendedKeyUsage)
        )
    return Signer(builder.sign(signer.key if signer else key, hashes.SHA256()), key)


ROOT, OTHER_ROOT = made("root", None), made("root", None)
MIDDLE = made("middle", ROOT)
OLD_MIDDLE, OLD_ROOT = made("old", ROOT, ends=NOW - DAY), made("old root", None, ends=NOW - DAY)
NO_AUTHORITY = made("none", ROOT, x509.KeyUsage(True, *[False] * 8), ca=False)
FOR_SERVERS = made("servers", ROOT, SERVER_AUTH)
FOR_OTHERS = made("others", ROOT, x509.NameConstraints([OTHERS], None))
DEEP = [ROOT]
for number in range(11):
    DEEP.append(made(f"deep {number}", DEEP[-1]))


def leaf(
    signer: Signer | None, *extensions: x509.ExtensionType, ends: datetime = NOW + DAY
) -> Signer:
    return made("a", signer, *(extensions or (CLIENT_AUTH,)), ca=False, ends=ends)


OWN = leaf(None)
CHAINS: dict[str, tuple[bool, list[Signer], list[Signer]]] = {
    # name: whether the broker takes it, what the client shows, what the broker trusts
    "by the root": (True, [leaf(ROOT)], [ROOT]),
    "with its authority": (True, [leaf(MIDDLE), MIDDLE], [ROOT]),
    "its authority is in ca.pem": (True, [leaf(MIDDLE)], [MIDDLE, ROOT]),
    "its authority after the root": (True, [leaf(MIDDLE), ROOT, MIDDLE], [ROOT]),
    "by the second of two roots": (True, [leaf(OTHER_ROOT)], [ROOT, OTHER_ROOT]),
    "six authorities": (True, [leaf(DEEP[6]), *DEEP[6:0:-1]], [ROOT]),
    "the root is missing in ca.pem": (False, [leaf(MIDDLE), MIDDLE], [MIDDLE]),
    "the root is in the file alone": (False, [leaf(MIDDLE), MIDDLE, ROOT], [MIDDLE]),
    "its authority is nowhere": (False, [leaf(MIDDLE)], [ROOT]),
    "another root of the same name": (False, [leaf(OTHER_ROOT)], [ROOT]),
    "its own root": (False, [OWN], [OWN]),
    "an expired authority": (False, [leaf(OLD_MIDDLE), OLD_MIDDLE], [ROOT]),
    "an expired root": (False, [leaf(OLD_ROOT)], [OLD_ROOT]),
    "expired": (False, [leaf(ROOT, ends=NOW - DAY)], [ROOT]),
    "by no authority": (False, [leaf(NO_AUTHORITY), NO_AUTHORITY], [ROOT]),
    "eleven authorities": (False, [leaf(DEEP[11]), *DEEP[11:0:-1]], [ROOT]),
    "for servers": (False, [leaf(ROOT, SERVER_AUTH)], [ROOT]),
    "for servers, with a host": (False, [leaf(ROOT, SERVER_AUTH, HOST)], [ROOT]),
    "for both uses, with a host": (True, [leaf(ROOT, BOTH_USES, HOST)], [ROOT]),
    "no extended key usage": (True, [made("a", ROOT, ca=False)], [ROOT]),
    "for any use": (False, [leaf(ROOT, ANY_USE)], [ROOT]),
    "by an authority for servers": (False, [leaf(FOR_SERVERS), FOR_SERVERS], [ROOT]),
    "by an authority for other names": (False, [leaf(FOR_OTHERS), FOR_OTHERS], [ROOT]),
    "a curve that TLS does not use": (
        False,
        [made("a", ROOT, CLIENT_AUTH, ca=False, key=ec.generate_private_key(ec.SECP256K1()))],
        [ROOT],
    ),
    "RSA": (
        True,
        [made("a", ROOT, CLIENT_AUTH, ca=False, key=rsa.generate_private_key(65537, 2048))],
        [ROOT],
    ),
    "an extension that nobody knows": (False, [leaf(ROOT, CLIENT_AUTH, UNHEARD_OF)], [ROOT]),
}

LISTEN = """
ok = file:set_cwd("FOLDER"),
logger:set_primary_config(level, none), {ok, _} = application:ensure_all_started(ssl),
lists:foreach(fun(Number) ->
    Trusted = integer_to_list(Number) ++ ".ca",
    {ok, Listener} = ssl:listen(0, [{ip, {127,0,0,1}}, {cacertfile, Trusted},
        {certfile, "server.pem"},
        {keyfile, "server.pem"}, {versions, ['tlsv1.3', 'tlsv1.2']}, {verify, verify_peer},
        {fail_if_no_peer_cert, true}, {reuse_sessions, false}]),
    {ok, {_, Port}} = ssl:sockname(Listener), io:format("~p~n", [Port]),
    {ok, Socket} = ssl:transport_accept(Listener),
    case ssl:handshake(Socket, 10000) of
        {ok, Encrypted} -> ssl:close(Encrypted), io:format("ok~n");
        {error, _} -> io:format("refused~n")
    end
end, lists:seq(0, COUNT - 1)), halt().
"""
"""The options are those of deploy/rabbitmq/advanced.config, without the revocation lists."""


@pytest.fixture(scope="module")
def taken(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, bool]]:
    """What Erlang says of each chain."""
    need(RABBITMQ)
    folder = tmp_path_factory.mktemp("tls")
    key = new_key()
    server = new_certificate(
        new_signer("x", NOW, DAY), key, CertificateUse.SERVER, "x", ("127.0.0.1",), NOW, DAY
    )
    (folder / "server.pem").write_bytes(pem(server) + key_pem(key))
    for number, (_, shown, trusted) in enumerate(CHAINS.values()):
        (folder / f"{number}.ca").write_bytes(pem(*(each.certificate for each in trusted)))
        (folder / f"{number}.pem").write_bytes(
            pem(*(each.certificate for each in shown)) + key_pem(shown[0].key)
        )
    # A chroot starts in its root.
    code = LISTEN.replace("COUNT", str(len(CHAINS))).replace("FOLDER", str(folder))
    command = [*find_broker().command("erl"), "-noshell", "-eval", code]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, text=True) as erlang:
        try:
            assert erlang.stdout is not None
            said = {}
            for number, name in enumerate(CHAINS):
                _shake_hands(int(erlang.stdout.readline()), folder / f"{number}.pem")
                said[name] = erlang.stdout.readline() == "ok\n"
            yield said
        finally:
            erlang.kill()


def _shake_hands(port: int, file: Path) -> None:
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(file)
    with socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS) as connection:
        try:
            with context.wrap_socket(connection) as encrypted:
                encrypted.recv(1)  # by TLS 1.3 the refusal comes after the handshake
        except OSError:
            pass


@pytest.mark.parametrize("name", CHAINS)
def test_the_certificate_check_agrees_with_erlang_tls_on_client_chains(
    name: str, taken: dict[str, bool]
) -> None:
    is_good, shown, trusted = CHAINS[name]
    found = check(
        [each.certificate for each in shown], [each.certificate for each in trusted], {"a"}, NOW
    )
    assert (taken[name], found.faults == ()) == (is_good, is_good), found.faults


@pytest.mark.parametrize(
    "key", [new_key(), rsa.generate_private_key(65537, 2048), ed25519.Ed25519PrivateKey.generate()]
)
@pytest.mark.parametrize(
    ("signer", "word"),
    [(ROOT, ""), (FOR_OTHERS, "permitted subtree"), (OLD_MIDDLE, "CN=old is expired")],
)
def test_the_certificate_check_rejects_a_server_chain_with_an_expired_or_constrained_issuer(
    signer: Signer, word: str, key: Any
) -> None:
    hosts = x509.SubjectAlternativeName([x509.DNSName("localhost")])
    own = made("broker", signer, SERVER_AUTH, hosts, ca=False, key=key).certificate
    faults = check([own, signer.certificate], [ROOT.certificate], None, NOW).faults
    assert bool(faults) is bool(word) and word in "".join(faults)
