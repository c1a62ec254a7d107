"""TLS files are read for each connection, even while they are half written or mismatched."""

from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from deploy.pki.authority import Authority
from router.settings.config import ConfigError
from router.settings.sections import BrokerConfig
from router.tls.contexts import TlsFiles, broker_tls


class Files:
    """The router's certificate and separate key file. `issue` makes a pair without writing it."""

    def __init__(self, folder: Path) -> None:
        self.authority = Authority(folder / "pki")
        self.authority.init()
        self.authority.issue("hubex-router")
        self.ca, self.certificate, self.key = (
            folder / "ca.pem",
            folder / "own.pem",
            folder / "own.key",
        )
        self.ca.write_bytes(self.authority.bundle.read_bytes())
        self.write(*self.pair())
        self.told: list[str] = []

    def pair(self) -> tuple[bytes, bytes]:
        whole = self.authority.file("hubex-router").read_bytes()
        key = load_pem_private_key(whole, None)
        return (
            x509.load_pem_x509_certificate(whole).public_bytes(Encoding.PEM),
            key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()),
        )

    def write(self, certificate: bytes, key: bytes) -> None:
        self.certificate.write_bytes(certificate)
        self.key.write_bytes(key)

    def tls(self) -> TlsFiles:
        own = {"certificate_file": str(self.certificate), "key_file": str(self.key)}
        tls = broker_tls(BrokerConfig(ca_file=str(self.ca), **own), self.told.append)
        assert tls is not None
        return tls


@pytest.fixture
def files(tmp_path: Path) -> Files:
    return Files(tmp_path)


def test_each_new_connection_rereads_the_tls_files(files: Files) -> None:
    tls = files.tls()
    before = tls.context()
    assert len(before.get_ca_certs()) == 1
    files.authority.renew_authority()
    files.ca.write_bytes(files.authority.bundle.read_bytes())
    assert len(tls.context().get_ca_certs()) == 2
    assert len(before.get_ca_certs()) == 1, "a connection in the making has a set of its own"
    assert files.told == []


def test_unusable_tls_files_are_reported_once_and_the_last_valid_ones_are_used_until_repaired(
    files: Files,
) -> None:
    tls = files.tls()
    last = tls.context()
    _, old_key = files.pair()
    files.authority.renew("hubex-router")
    certificate, key = files.pair()
    files.write(certificate, old_key)
    assert tls.context() is last
    assert "broker.certificate_file: cannot be used (the key is another certificate's)" in tls.why
    files.key.unlink()
    assert tls.context() is last and "cannot be read (No such file or directory)" in tls.why
    files.write(certificate[:100], key)
    assert tls.context() is last
    files.write(certificate, key)
    files.ca.write_text("")
    assert tls.context() is last and tls.why.startswith("broker.ca_file: cannot be used")
    assert len(files.told) == 1 and "the key is another certificate's" in files.told[0]
    files.ca.write_bytes(files.authority.bundle.read_bytes())
    assert tls.context() is not last
    assert (tls.why, files.told[1:]) == ("", [""])


def test_unusable_tls_files_at_startup_are_rejected_with_the_name_of_their_setting(
    files: Files,
) -> None:
    files.key.write_text("-")
    with pytest.raises(ConfigError, match=r"^broker\.certificate_file: cannot be used"):
        files.tls()
    files.ca.unlink()
    with pytest.raises(
        ConfigError, match=r"^broker\.ca_file: cannot be read \(No such file or directory\)"
    ):
        files.tls()


def test_a_broker_configuration_without_tls_loads_no_tls_files() -> None:
    assert broker_tls(BrokerConfig()) is None
