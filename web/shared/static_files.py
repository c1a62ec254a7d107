"""Serves static files with gzip compression.

Anybody may request these files, so each file is compressed once and cached.
"""

import gzip
from functools import lru_cache
from pathlib import Path

from starlette.datastructures import Headers
from starlette.responses import FileResponse, Response
from starlette.staticfiles import StaticFiles
from starlette.types import Scope


@lru_cache(maxsize=1024)
def _compressed(file: Path, _etag: str) -> bytes:
    return gzip.compress(file.read_bytes())


class CompressedFiles(StaticFiles):
    """Serves a folder's files, gzipped if the browser accepts that."""

    async def get_response(self, path: str, scope: Scope) -> Response:
        found = await super().get_response(path, scope)
        if not isinstance(found, FileResponse) or "gzip" not in Headers(scope=scope).get(
            "accept-encoding", ""
        ):
            return found
        headers = {
            "etag": found.headers["etag"],
            "content-encoding": "gzip",
            "vary": "Accept-Encoding",
        }
        return Response(
            _compressed(Path(found.path), headers["etag"]),
            headers=headers,
            media_type=found.media_type,
        )
