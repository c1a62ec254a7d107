"""Fetches revocation lists from their distribution points (docs/operation.md#revocation-lists).

A list that cannot be had, or is refused, changes nothing: the old one stays, and the other lists are still fetched. The
file `FAILED` beside the lists then says why. The broker's guard reports it, and an alert follows.
"""

import http.client
import queue
import threading
import urllib.error
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final
from urllib.parse import urljoin

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from msgspec import Struct

from deploy.pki.check import trusted_authorities
from deploy.pki.revocation import distribution_points, parse_list, place_of
from router.settings.http_client import opener
from router.settings.tls import PkiError, read_certificates

FAILED: Final = "fetch-failed"
LIST_MAX_BYTES: Final = 16 * 1024 * 1024
"""Some 400 000 entries. The broker reads the whole list at each handshake."""
DOWNLOAD_SECONDS: Final = 30.0
REDIRECTS_MAX: Final = 3
REASON_MAX_CHARACTERS: Final = 300
"""A reason may quote the server, and must fit into a ConfigMap beside the lists."""
_WEB: Final = ("http://", "https://")

Changes = dict[str, bytes | None]
"""The new content of files by their names; None removes one."""


class Source(Struct, frozen=True):
    """One list. The `urls` are tried in order. `issuer` is whose list it must be, if a certificate named it."""

    urls: tuple[str, ...]
    issuer: x509.Name | None = None


class Sources(Struct, frozen=True):
    lists: tuple[Source, ...]
    authorities: tuple[x509.Certificate, ...]
    """Those whose lists are believed."""


def read_sources(given: Iterable[str], ca_file: Path) -> Sources:
    """Find the lists of the trusted certificates and of the `given` ones. Raises PkiError or OSError.

    Each of `given` is a URL, a file of certificates, a file of URLs, or a folder of such files.
    """
    trusted = read_certificates(ca_file)
    certificates, urls = list(trusted), []
    for each in given:
        if each.startswith(_WEB):
            urls.append(each)
            continue
        path = Path(each)
        for file in sorted(filter(Path.is_file, path.iterdir())) if path.is_dir() else [path]:
            lines = file.read_text(encoding="utf-8", errors="replace").split()
            if lines and all(line.startswith(_WEB) for line in lines):
                urls += lines
            else:
                certificates += read_certificates(file)
    named = (Source(points, each.issuer) for each in certificates if (points := distribution_points(each)))
    lists = tuple(dict.fromkeys((*named, *(Source((url,)) for url in urls))))
    if not lists:
        raise PkiError("no certificate names a distribution point over HTTP: give a client's certificate, or a URL")
    return Sources(lists, tuple(trusted_authorities(certificates, trusted, datetime.now(UTC))))


def fetch_lists(sources: Sources, files: Mapping[str, bytes], proxy: str, say: Callable[[str], None]) -> Changes:
    """Return how the broker's `files` must change. `FAILED` has content if a list could not be renewed."""
    changes, failures, now = Changes(), list[str](), dict(files)
    for source in sources.lists:
        refusals = []
        for url in source.urls:
            try:
                name, content, until = _fetch(url, source, sources.authorities, now, proxy)
            except PkiError as error:
                refusals.append(f"{url}: {''.join(filter(str.isprintable, str(error)[:REASON_MAX_CHARACTERS]))}")
                continue
            say(f"{name}: {'unchanged' if now.get(name) == content else 'new'}, until {until:%Y-%m-%d %H:%M} UTC")
            if now.get(name) != content:
                now[name] = changes[name] = content
            break
        else:
            failures += refusals
    if failures or FAILED in files:
        changes[FAILED] = "; ".join(failures).encode() or None
    return changes


def _fetch(
    url: str, source: Source, authorities: Sequence[x509.Certificate], files: Mapping[str, bytes], proxy: str
) -> tuple[str, bytes, datetime | None]:
    found = parse_list(download(url, proxy))
    if source.issuer not in (None, found.issuer):
        raise PkiError(f"it is the list of another authority, {found.issuer.rfc4514_string()}")
    name = place_of(found, authorities, files, datetime.now(UTC))
    return name, found.public_bytes(Encoding.PEM), found.next_update_utc


def download(url: str, proxy: str) -> bytes:
    """Return what is at `url`, within `LIST_MAX_BYTES` and `DOWNLOAD_SECONDS`. Raises PkiError."""
    answers: queue.SimpleQueue[bytes | str] = queue.SimpleQueue()

    def get() -> None:
        try:
            answers.put(b"".join(_chunks(url, proxy)))
        except (PkiError, OSError, ValueError, http.client.HTTPException) as error:
            answers.put(str(error) or type(error).__name__)

    # In a thread, because a socket's timeout starts anew with each byte that a slow server sends.
    threading.Thread(target=get, name="hubex-download", daemon=True).start()
    try:
        answer = answers.get(timeout=DOWNLOAD_SECONDS)
    except queue.Empty:
        answer = f"it did not arrive within {DOWNLOAD_SECONDS:.0f} s"
    if isinstance(answer, str):
        raise PkiError(answer)
    return answer


def _chunks(url: str, proxy: str) -> Iterator[bytes]:
    """Yield the body. Redirects are followed, because the request has no secret and the list is signed."""
    for _ in range(1 + REDIRECTS_MAX):
        try:
            with opener(proxy=proxy).open(url, timeout=DOWNLOAD_SECONDS) as answer:
                left_bytes = LIST_MAX_BYTES
                while chunk := answer.read(1 << 16):
                    left_bytes -= len(chunk)
                    if left_bytes < 0:
                        raise PkiError(f"it is larger than {LIST_MAX_BYTES >> 20} MiB")
                    yield chunk
                return
        except urllib.error.HTTPError as error:
            with error:
                url = urljoin(url, error.headers.get("Location", ""))
                if error.code // 100 != 3 or not url.startswith(_WEB):
                    raise PkiError(f"the server answers {error.code}") from None
        except urllib.error.URLError as error:
            raise PkiError(f"no connection ({getattr(error.reason, 'strerror', None) or error.reason})") from None
    raise PkiError("too many redirects")
