"""A name in Latin-1 is read as OpenSSL reads it, wherever it stands."""

import time
from datetime import UTC, datetime
from pathlib import Path

import pytest
from cryptography import x509

from deploy.pki.check import check
from deploy.pki.making import issuer_hash
from deploy.pki.revocation import parse_list
from router.tls.chains import authority_ends
from router.tls.x509_fields import der_element, extensions_of, issuer_of, subject_of
from tests.support.revocation import (
    IN_TELETEX,
    ends_of,
    in_latin1,
    list_in_latin1,
    made_list,
    signed,
)

NAME = "CN=Autorité ancienne"
DRAFT = signed(None, IN_TELETEX)
ROOT = in_latin1(DRAFT, DRAFT)


def test_a_name_in_latin1_is_read_as_a_subject_as_an_issuer_and_inside_an_extension() -> None:
    names = x509.IssuerAlternativeName([x509.DirectoryName(IN_TELETEX)])
    client = in_latin1(signed(DRAFT, "CN=client", extensions=[names]), DRAFT).certificate
    crl = x509.load_der_x509_crl(list_in_latin1(made_list(DRAFT, -1, 9), DRAFT))
    (inside,) = extensions_of(client).get_extension_for_class(x509.IssuerAlternativeName).value
    found = (subject_of(ROOT.certificate), issuer_of(client), issuer_of(crl), inside.value)
    assert [each.rfc4514_string() for each in found] == [NAME] * 4


def test_an_extension_that_is_nested_without_end_does_not_keep_a_name_from_being_read() -> None:
    nested = b""
    for _ in range(2000):
        nested = der_element(0x30, nested)
    extension = x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3.4"), nested)
    content = list_in_latin1(made_list(DRAFT, -1, 9, extension), DRAFT)
    assert issuer_of(x509.load_der_x509_crl(content)).rfc4514_string() == NAME


def test_the_end_of_an_authority_with_a_name_in_latin1_is_reported_under_that_name() -> None:
    assert authority_ends([ROOT.certificate], time.time()) == {"Autorité ancienne": ends_of(ROOT)}


@pytest.mark.parametrize("is_revoked", (False, True))
def test_the_check_and_openssl_find_the_list_of_an_authority_with_a_name_in_latin1(
    tmp_path: Path, is_revoked: bool
) -> None:
    client = in_latin1(signed(DRAFT, "CN=client"), DRAFT)
    content = list_in_latin1(made_list(DRAFT, -1, 9, revoked=[client] * is_revoked), DRAFT)
    file = tmp_path / f"{issuer_hash(subject_of(ROOT.certificate))}.r0"
    file.write_bytes(parse_list(content, ()).content())
    found = check([client.certificate], [ROOT.certificate], None, datetime.now(UTC), tmp_path)
    assert found.issuer == NAME
    assert found.faults == ("certificate revoked: CN=client",) * is_revoked
