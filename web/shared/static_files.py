"""Serves static files with Brotli or gzip compression.

Anybody may request these files, so each file is compressed once and cached. The pages are many
small modules, on which Brotli's built-in dictionary saves most. Browsers offer Brotli only over
HTTPS and on loopback, so gzip is needed too.
"""

import gzip
import re
from functools import lru_cache
from pathlib import Path

import brotli  # type: ignore[import-untyped]
from starlette.datastructures import Headers
from starlette.responses import FileResponse, Response
from starlette.staticfiles import StaticFiles
from starlette.types import Scope

# Brotli's best quality would block the event loop for about 2 s on the largest file.
BEST_QUALITY_MAX_BYTES = 32 * 1024


@lru_cache(maxsize=1024)
def _compressed(file: Path, encoding: str, _etag: str) -> bytes:
    content = file.read_bytes()
    if encoding == "gzip":
        return gzip.compress(content)
    quality = 11 if len(content) <= BEST_QUALITY_MAX_BYTES else 6
    return bytes(brotli.compress(content, quality=quality))


def _best_encoding(accept_encoding: str) -> str | None:
    """Return "br" if the header accepts Brotli, else "gzip" if it mentions gzip, else None."""
    for offer in accept_encoding.lower().replace(" ", "").split(","):
        encoding, _, weight = offer.partition(";q=")
        if encoding == "br" and not re.fullmatch(r"0\.?0*", weight):
            return "br"
    # The server's GZipMiddleware has the same test. With a stricter one here, the middleware
    # would compress the file again for each request.
    return "gzip" if "gzip" in accept_encoding else None


class CompressedFiles(StaticFiles):
    """Serves a folder's files, compressed if the browser accepts that."""

    async def get_response(self, path: str, scope: Scope) -> Response:
        found = await super().get_response(path, scope)
        encoding = _best_encoding(Headers(scope=scope).get("accept-encoding", ""))
        if not isinstance(found, FileResponse) or encoding is None:
            return found
        headers = {
            "etag": found.headers["etag"],
            "content-encoding": encoding,
            "vary": "Accept-Encoding",
        }
        return Response(
            _compressed(Path(found.path), encoding, headers["etag"]),
            headers=headers,
            media_type=found.media_type,
        )
