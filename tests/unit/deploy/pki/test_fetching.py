"""Lists are fetched from where certificates say, and a bad one never takes the place of the present
one."""

import subprocess
import threading
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from functools import partial
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, pkcs7

from deploy.pki import fetching, making
from deploy.pki.fetching import FAILED, PARTNERS, SOURCE, fetch_lists
from deploy.pki.list_stores import update_folder
from deploy.pki.making import Signer
from deploy.pki.partners import with_partners
from router.broker.node_report import ListedNode
from tests.support.needs import OPENSSL
from tests.support.revocation import Answer, distribution_point, made_list, signed
from tests.support.waiting import PATIENCE_SECONDS

NOW, YEAR = datetime.now(UTC), timedelta(days=365)
ROOT, OTHER = (making.new_signer(name, NOW, YEAR) for name in ("root", "other"))


ISSUING = signed(ROOT, "CN=issuing,O=Santé,C=FR", is_authority=True)
FILE = f"{making.issuer_hash(ISSUING.certificate.subject)}.r0"
PRESENT = made_list(ISSUING, -24, 144, x509.CRLNumber(5))


class Site:
    """A broker's folder with the list of an intermediate authority, and a client's certificate that
    leads to it."""

    def __init__(self, folder: Path, url: str, answers: dict[str, Answer]) -> None:
        self.folder, self.url, self.answers, self.lists = folder, url, answers, folder / "crl"
        self.lists.mkdir()
        (self.lists / FILE).write_bytes(pem(PRESENT))
        (folder / "ca.pem").write_bytes(making.pem(ROOT.certificate, OTHER.certificate))
        (folder / "sources").mkdir()
        self.name_sources(f"{url}/list")

    def name_sources(self, *urls: str) -> None:
        client = signed(ISSUING, "CN=client", *urls).certificate
        (self.folder / "sources" / "client.pem").write_bytes(
            making.pem(client, ISSUING.certificate)
        )

    def fetch(self) -> dict[str, bytes]:
        """Return the lists afterwards, without their URLs, and the failures."""
        given = [str(self.folder / "sources")]
        update_folder(
            self.lists,
            partial(fetch_lists, given, self.folder / "ca.pem", proxy="", say=lambda _: None),
        )
        files = (file for file in self.lists.iterdir() if not file.name.startswith(SOURCE))
        return {file.name: file.read_bytes().partition(b"Source: ")[0] for file in files}


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    answers: dict[str, Answer] = {}
    with distribution_point(answers) as url:
        yield Site(tmp_path, url, answers)


def pem(der: bytes) -> bytes:
    return x509.load_der_x509_crl(der).public_bytes(Encoding.PEM)


def redirect(to: str) -> Answer:
    def answer(request: BaseHTTPRequestHandler) -> None:
        request.send_response(302)
        request.send_header("Location", to)
        request.end_headers()

    return answer


@pytest.mark.parametrize("encode", [bytes, pem], ids=["DER", "PEM"])
def test_a_newer_fetched_revocation_list_replaces_the_current_one(
    site: Site, encode: Callable[[bytes], bytes]
) -> None:
    assert FAILED in site.fetch()
    new = made_list(ISSUING, -1, 167, x509.CRLNumber(6))
    site.answers["/list"] = encode(new)
    assert site.fetch() == site.fetch() == {FILE: pem(new)}


BAD: dict[str, Answer] = {
    "no revocation list": b"<html>maintenance</html>",
    "it is no revocation": PRESENT[:-9],
    # A name of bits.
    "is no revocation list": PRESENT.replace(b"\x0c\x07issuing", b"\x03\x07\0ssuing"),
    "no known authority signed it": made_list(
        Signer(ISSUING.certificate, making.new_key()), -1, 167
    ),
    "another authority": made_list(OTHER, -1, 167),
    "it ended on": made_list(ISSUING, -2, -1),
    "not valid before": made_list(ISSUING, 24, 48),
    "older than the present one": made_list(ISSUING, -48, 999),
    "it is older": made_list(ISSUING, -1, 167, x509.CRLNumber(4)),
    "delta list": made_list(ISSUING, -1, 167, x509.DeltaCRLIndicator(5)),
    "larger than 16 MiB": bytes(fetching.LIST_MAX_BYTES + 1),
    "too many redirects": redirect("/list"),
    "answers 302": redirect("file:///etc/passwd"),
}


@pytest.mark.parametrize("why", BAD)
def test_a_bad_revocation_list_download_keeps_the_current_list_and_records_the_reason(
    site: Site, why: str
) -> None:
    site.answers["/list"] = BAD[why]
    files = site.fetch()
    assert why in files.pop(FAILED).decode() and files == {FILE: pem(PRESENT)}


def test_the_recorded_revocation_list_fetch_error_is_short_and_has_no_control_characters(
    site: Site,
) -> None:
    def shout(request: BaseHTTPRequestHandler) -> None:
        request.wfile.write(b"\x1b[2J" * 10_000 + b"\r\n")

    site.answers["/list"] = shout
    why = site.fetch()[FAILED].decode()
    assert "[2J" in why and why.isprintable() and len(why) < 400


def test_a_revocation_list_download_from_a_slow_server_times_out(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    given_up = threading.Event()

    def drip(request: BaseHTTPRequestHandler) -> None:
        while not given_up.wait(0.01):
            request.wfile.write(b"H")

    site.answers["/list"] = drip
    monkeypatch.setattr(fetching, "DOWNLOAD_SECONDS", 0.3)
    files = site.fetch()
    given_up.set()
    assert files.pop(FAILED) and files == {FILE: pem(PRESENT)}


@pytest.mark.parametrize("form", ["DER", "PKCS#7 in DER", "PKCS#7 in PEM"])
def test_revocation_list_fetching_reads_source_certificates_in_der_and_pkcs7_formats(
    site: Site, form: str
) -> None:
    client = signed(ISSUING, "CN=client", f"{site.url}/list")
    for name, each in (("client.pem", client.certificate), ("ACI.cer", ISSUING.certificate)):
        bundle = pkcs7.serialize_certificates(
            [each], Encoding.PEM if form.endswith("PEM") else Encoding.DER
        )
        (site.folder / "sources" / name).write_bytes(
            each.public_bytes(Encoding.DER) if form == "DER" else bundle
        )
    site.answers["/list"] = new = made_list(ISSUING, -1, 167)
    assert site.fetch() == {FILE: pem(new)}


@pytest.mark.parametrize(
    "mishap", ["echo x >notes", "ln -s nowhere link", ": >client.pem", "rm *", "rm -r $PWD"]
)
def test_a_broken_source_certificate_is_reported_and_the_revocation_list_is_still_renewed(
    site: Site, mishap: str
) -> None:
    site.answers["/list"] = PRESENT
    assert FAILED not in site.fetch()
    subprocess.run(["sh", "-c", mishap], cwd=site.folder / "sources", check=True)
    site.answers["/list"] = new = made_list(ISSUING, -1, 167)
    files = site.fetch()
    assert files.pop(FAILED) and files == {FILE: pem(new)}


def test_fetching_revocation_lists_does_not_copy_a_private_key_from_a_source_file(
    site: Site,
) -> None:
    (site.folder / "sources" / "with-key").write_bytes(
        making.pem(ISSUING.certificate) + making.key_pem(ISSUING.key)
    )
    site.fetch()
    assert not any(b"PRIVATE" in file.read_bytes() for file in site.lists.iterdir())


def test_revocation_list_files_are_renumbered_and_a_valid_list_that_is_not_fetched_is_kept(
    site: Site,
) -> None:
    private = f"{making.issuer_hash(OTHER.certificate.subject)}.r"
    (site.lists / FILE).rename(site.lists / FILE.replace(".r0", ".r2"))
    (site.lists / FILE).write_bytes(made_list(Signer(ISSUING.certificate, making.new_key()), -1, 9))
    (site.lists / f"{private}0").write_bytes(made_list(OTHER, -9, -1))
    (site.lists / f"{private}1").write_bytes(kept := made_list(OTHER, -1, 9))
    site.answers["/list"] = new = made_list(ISSUING, -1, 167)
    assert site.fetch() == {FILE: pem(new), f"{private}0": pem(kept)}


def test_revocation_list_fetching_tries_the_next_distribution_point_and_follows_redirects(
    site: Site,
) -> None:
    site.name_sources(
        "ldap://directory.example/cn=issuing", f"{site.url}/gone", f"{site.url}/moved"
    )
    site.answers |= {"/moved": redirect("/list"), "/list": (new := made_list(ISSUING, -1, 167))}
    assert site.fetch() == {FILE: pem(new)}


def test_a_damaged_revocation_list_is_replaced_and_a_second_authority_key_gets_its_own_file(
    site: Site,
) -> None:
    (site.lists / FILE).write_bytes(b"half")
    rekeyed = signed(ROOT, ISSUING.certificate.subject.rfc4514_string(), is_authority=True)
    (site.folder / "sources" / "rekeyed.pem").write_bytes(making.pem(rekeyed.certificate))
    (site.folder / "sources" / "urls").write_text(f"{site.url}/second\n")
    site.answers |= {"/list": PRESENT, "/second": (second := made_list(rekeyed, -48, 9))}
    assert (found := site.fetch()) == site.fetch()
    # Which list comes first depends on the sources' paths. The broker reads both.
    assert (set(found), set(found.values())) == (
        {FILE, FILE.replace(".r0", ".r1")},
        {pem(PRESENT), pem(second)},
    )


def test_revocation_list_fetching_reports_when_no_certificate_has_a_distribution_point(
    site: Site,
) -> None:
    site.name_sources()
    assert b"no certificate names a distribution point" in site.fetch()[FAILED]


@pytest.mark.needs(OPENSSL)
@pytest.mark.parametrize(
    "subject", ["CN=AC  IGC-SANTÉ Élémentaire,OU=0002 1875,C=FR", f"O={'x' * 200},DC=Example"]
)
def test_the_issuer_hash_in_revocation_list_file_names_matches_that_of_openssl(
    subject: str,
) -> None:
    certificate = signed(ROOT, subject).certificate
    command = ["openssl", "x509", "-noout", "-subject_hash"]
    said = subprocess.run(
        command,
        input=making.pem(certificate),
        capture_output=True,
        timeout=PATIENCE_SECONDS,
        check=True,
    )
    assert making.issuer_hash(certificate.subject) == said.stdout.decode().strip()


@pytest.mark.parametrize(
    ("url", "shown"),
    [
        ("http://user:SECRET@HOST/list.crl", "http://HOST/list.crl"),
        ("http://SECRET@HOST/list.crl", "http://HOST/list.crl"),
        ("http://user:SECRET@SECRET@HOST/list.crl", "http://HOST/list.crl"),
        ("http://HOST/SECRET/pki/list.crl", "http://HOST/…/list.crl"),
        ("http://HOST/list.crl?token=SECRET/SECRET#SECRET", "http://HOST/list.crl"),
        ("http://HOST/list.crl;session=SECRET", "http://HOST/list.crl"),
        ("HTTP://HOST?SECRET", "HTTP://HOST/"),
        ("http://HOST/list.crl&token=SECRET", "http://HOST/list.crl"),
        ("http://user:pass/SECRET@HOST/list.crl", "http://…"),
        ("http://user:SECRET#SECRET@HOST/list.crl", "http://…"),
        ("HOST/list.crl?token=SECRET", "HOST/list.crl"),
        ("http://HOST/a b/list.crl?SECRET", "http://HOST/…/list.crl"),
        ("ftp://user:SECRET@HOST/list.crl", "ftp://HOST/list.crl"),
    ],
)
def test_a_failure_names_only_the_host_and_the_file_of_a_url(
    site: Site, url: str, shown: str
) -> None:
    host = site.url.removeprefix("http://")
    changes = fetch_lists([url.replace("HOST", host)], site.folder / "ca.pem", {}, "", print)
    reason = changes[FAILED].decode()
    assert f"{shown.replace('HOST', host)}: " in reason and "SECRET" not in reason


def test_the_partners_of_the_last_fetch_stay_while_a_node_does_not_report() -> None:
    kept = making.pem(OTHER.certificate)
    for nodes in ([], [ListedNode("rabbit@down")]):
        assert with_partners({SOURCE + PARTNERS: kept}, nodes)[PARTNERS] == kept
