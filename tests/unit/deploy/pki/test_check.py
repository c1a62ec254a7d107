"""What `check` finds, certificate by certificate."""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import dsa, ed448, ed25519, rsa
from cryptography.x509.oid import NameOID

from deploy.pki.check import Checked, check
from deploy.pki.making import (
    CertificateUse,
    Signer,
    issuer_hash,
    new_certificate,
    new_key,
    new_signer,
)
from deploy.pki.revocation import parse_list
from tests.support.revocation import chain_of_size, for_pss_only, made_list, signed

NOW = datetime.now(UTC).replace(microsecond=0)
DAY = timedelta(days=1)
A = "fr.health.hub.samu050"
ROOT = new_signer("root", NOW - 10 * DAY, 3650 * DAY)
OTHER = new_signer("root", NOW - 10 * DAY, 3650 * DAY)


def certificate(
    signer: Signer = ROOT,
    use: CertificateUse = CertificateUse.CLIENT,
    name: str = A,
    lifetime: timedelta = 30 * DAY,
    *hosts: str,
) -> x509.Certificate:
    return new_certificate(signer, new_key(), use, name, hosts, NOW, lifetime)


def found(*chain: x509.Certificate, ids: set[str] | None = None, now: datetime = NOW) -> Checked:
    return check(chain, [ROOT.certificate], {A} if ids is None else ids, now)


def unusual(*extensions: x509.ExtensionType, names: tuple[str, ...] = (A,)) -> x509.Certificate:
    """What another authority may issue."""
    builder = (
        x509.CertificateBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name) for name in names]))
        .issuer_name(ROOT.certificate.subject)
        .public_key(new_key().public_key())
        .serial_number(1)
        .not_valid_before(NOW - DAY)
        .not_valid_after(NOW + DAY)
    )
    for extension in extensions:
        builder = builder.add_extension(extension, critical=False)
    return builder.sign(ROOT.key, hashes.SHA256())


def test_the_certificate_check_accepts_valid_client_and_server_certificates() -> None:
    client = found(certificate())
    assert (client.name, client.use, client.days_left, client.faults) == (
        A,
        CertificateUse.CLIENT,
        30,
        (),
    )
    server = found(certificate(ROOT, CertificateUse.SERVER, "broker", 7 * DAY, "localhost", "::1"))
    assert (server.use, server.days_left, server.faults) == (CertificateUse.SERVER, 7, ())


def test_the_certificate_check_reports_expired_and_not_yet_valid_certificates() -> None:
    late = found(certificate(), now=NOW + 31 * DAY)
    assert late.days_left == -1 and late.faults == (f"expired on {NOW + 30 * DAY:%Y-%m-%d}",)
    early = found(certificate(), now=NOW - DAY)
    assert early.faults == (f"not valid before {NOW - timedelta(minutes=5):%Y-%m-%d %H:%M} UTC",)
    root_gone = check([certificate(ROOT)], [ROOT.certificate], {A}, NOW + 3700 * DAY)
    assert any("its authority CN=root is expired" in fault for fault in root_gone.faults)


def test_the_certificate_check_rejects_an_untrusted_authority_that_has_a_trusted_name() -> None:
    assert found(certificate(OTHER)).faults == (
        f"no trusted root signed CN={A}: CN=root is not there",
    )
    # Nor does it help to bring it along.
    assert found(certificate(OTHER), OTHER.certificate).faults != ()


def test_the_certificate_check_rejects_a_certificate_signed_by_a_client() -> None:
    key = new_key()
    middle = new_certificate(ROOT, key, CertificateUse.CLIENT, A, (), NOW, 30 * DAY)
    leaf = new_certificate(Signer(middle, key), new_key(), CertificateUse.CLIENT, A, (), NOW, DAY)
    assert f"CN={A} is not allowed to sign certificates" in found(leaf, middle).faults


def test_the_certificate_check_rejects_a_clients_file_with_over_30_kib_of_certificates() -> None:
    at_limit, beyond = (
        [each.certificate for each in chain_of_size(ROOT, f"CN={A}", size_bytes)]
        for size_bytes in (30_720, 30_721)
    )
    assert found(*at_limit).faults == ()
    (fault,) = found(*beyond).faults
    assert fault.startswith("its certificates have 30721 bytes in DER, and a client may send 30720")


def test_the_certificate_check_counts_needless_certificates_but_only_in_a_clients_file() -> None:
    needless = [each.certificate for each in chain_of_size(OTHER, "CN=other", 30_720)]
    (fault,) = found(certificate(), *needless).faults
    assert "bytes in DER" in fault
    server = certificate(ROOT, CertificateUse.SERVER, "broker", 7 * DAY, "localhost")
    assert found(server, *needless).faults == ()


OTHER_KIND_OF_KEY = (
    "the broker refuses its kind of key: a client's key must be rsaEncryption or id-ecPublicKey"
)


@pytest.mark.parametrize(
    "make_key",
    (
        ed25519.Ed25519PrivateKey.generate,
        ed448.Ed448PrivateKey.generate,
        lambda: dsa.generate_private_key(1024),
    ),
    ids=("Ed25519", "Ed448", "DSA"),
)
@pytest.mark.filterwarnings("ignore:DSA is deprecated")
def test_the_certificate_check_rejects_a_client_whose_key_is_neither_rsa_nor_ec(
    make_key: Callable[[], object],
) -> None:
    client = signed(ROOT, f"CN={A}", key=make_key())
    assert found(client.certificate).faults == (OTHER_KIND_OF_KEY,)


def test_the_certificate_check_accepts_a_clients_rsa_key_unless_it_is_for_pss_only() -> None:
    client = signed(ROOT, f"CN={A}", key=rsa.generate_private_key(65537, 2048))
    assert found(client.certificate).faults == ()
    assert found(for_pss_only(client, ROOT).certificate).faults == (OTHER_KIND_OF_KEY,)


def test_the_certificate_check_accepts_a_client_whose_authority_has_an_ed25519_key() -> None:
    root = signed(None, "CN=Ed25519", key=ed25519.Ed25519PrivateKey.generate())
    assert check([signed(root, f"CN={A}").certificate], [root.certificate], {A}, NOW).faults == ()


def test_the_certificate_check_requires_one_common_name_that_is_a_known_login() -> None:
    stranger = found(certificate(name="fr.health.stranger"))
    assert stranger.faults == ("CN 'fr.health.stranger' is no login of the directory",)
    assert check([certificate(name="x")], [ROOT.certificate], None, NOW).faults == ()
    both = found(
        unusual(x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.CLIENT_AUTH]), names=(A, "second"))
    )
    assert both.faults == ("has 2 common names: the broker's user is the one common name",)


def test_the_certificate_check_reports_wrong_key_usage_and_missing_host_names() -> None:
    assert found(unusual()).faults == ()
    signing = x509.KeyUsage(
        digital_signature=False,
        content_commitment=True,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=False,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )
    client_auth = x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.CLIENT_AUTH])
    assert found(unusual(client_auth, signing)).faults == ("key usage lacks digitalSignature",)
    server_auth = x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.SERVER_AUTH])
    (no_hosts,) = found(unusual(server_auth, names=("broker",))).faults
    assert "subject alternative names" in no_hosts


@pytest.mark.parametrize("depth", (1, 3, 7))
def test_the_certificate_check_terminates_and_fails_on_a_long_untrusted_chain(depth: int) -> None:
    signer, chain = OTHER, [OTHER.certificate]
    for _ in range(depth):
        key = new_key()
        made = new_certificate(signer, key, CertificateUse.CLIENT, A, (), NOW, DAY)
        signer, chain = Signer(made, key), [made, *chain]
    assert found(*chain).faults != ()


HOST = x509.SubjectAlternativeName([x509.DNSName("lrm.samu.example")])


def write_list(folder: Path, issuer: Signer, *revoked: Signer) -> None:
    listed = parse_list(made_list(issuer, -1, 9, revoked=revoked), ())
    (folder / f"{issuer_hash(issuer.certificate.subject)}.r0").write_bytes(listed.content())


def test_a_server_certificate_whose_name_is_a_login_needs_client_auth() -> None:
    checked = found(unusual(x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.SERVER_AUTH]), HOST))
    assert checked.use is CertificateUse.CLIENT
    assert checked.faults == ("extended key usage lacks clientAuth",)


@pytest.mark.parametrize("logins", ({A}, None))
def test_a_client_certificate_with_a_host_name_needs_a_list_that_does_not_revoke_it(
    tmp_path: Path, logins: set[str] | None
) -> None:
    uses = [x509.ExtendedKeyUsageOID.SERVER_AUTH, x509.ExtendedKeyUsageOID.CLIENT_AUTH]
    national = unusual(x509.ExtendedKeyUsage(uses), HOST)

    def faults() -> str:
        return "".join(check([national], [ROOT.certificate], logins, NOW, tmp_path).faults)

    assert "unable to get certificate CRL" in faults()
    write_list(tmp_path, ROOT)
    assert faults() == ""
    write_list(tmp_path, ROOT, Signer(national, ROOT.key))
    assert faults() == f"certificate revoked: CN={A}"


def test_the_certificate_check_rejects_a_client_of_a_revoked_authority(tmp_path: Path) -> None:
    middle = signed(ROOT, "CN=middle", is_authority=True)
    write_list(tmp_path, middle)
    write_list(tmp_path, ROOT, middle)
    chain = [certificate(middle), middle.certificate]
    checked = check(chain, [ROOT.certificate], {A}, NOW, tmp_path)
    assert checked.faults == ("certificate revoked: CN=middle",)
