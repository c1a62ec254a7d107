"""Signs certificates and lists again with `openssl`, in ways that `cryptography` refuses."""

import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

from cryptography import x509
from cryptography.hazmat.primitives import hashes

from deploy.pki.making import Signer, key_pem, pem

PSS = "-sigopt rsa_padding_mode:pss"


def signed_again(made: Signer, by: Signer, options: str) -> Signer:
    """Sign a certificate with these options of `openssl x509`, such as "-sha1"."""
    old = made.certificate
    # OpenSSL certifies only a certificate that has signed itself.
    own = x509.CertificateBuilder(
        old.subject,
        old.subject,
        old.public_key(),
        old.serial_number,
        old.not_valid_before_utc,
        old.not_valid_after_utc,
        [each for each in old.extensions if each.oid != x509.AuthorityKeyIdentifier.oid],
    ).sign(made.key, hashes.SHA256())
    signing = "-key by.pem" if made is by else f"-CA by.pem -set_serial {old.serial_number}"
    output = _openssl(f"x509 {signing} -preserve_dates {options}", by, pem(own))
    return Signer(x509.load_pem_x509_certificate(output), made.key)


def list_signed_by(by: Signer, options: str, *revoked: Signer) -> bytes:
    """Make a list in PEM with these options of `openssl ca`, such as "-md sha256"."""
    index = "".join(
        f"R\t491231000000Z\t200101000000Z\t{each.certificate.serial_number:040X}\tunknown\t/CN=x\n"
        for each in revoked
    )
    command = (
        f"ca -gencrl -config config -name ca -cert by.pem -keyfile by.pem -crldays 7 {options}"
    )
    return _openssl(command, by, index=index)


def _openssl(command: str, by: Signer, given: bytes = b"", index: str = "") -> bytes:
    with TemporaryDirectory() as folder:
        Path(folder, "by.pem").write_bytes(pem(by.certificate) + key_pem(by.key))
        Path(folder, "index").write_text(index)
        Path(folder, "config").write_text("[ca]\ndatabase = index\ndefault_md = default\n")
        arguments = ["openssl", *command.split()]
        return subprocess.run(
            arguments, input=given, cwd=folder, stdout=subprocess.PIPE, check=True
        ).stdout
