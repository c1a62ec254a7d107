import asyncio
import gzip
from pathlib import Path

import brotli  # type: ignore[import-untyped]
import pytest
from starlette.responses import Response

from web.shared.static_files import CompressedFiles

DECOMPRESS = {"gzip": gzip.decompress, "br": brotli.decompress}


@pytest.mark.parametrize(
    ("accepted", "encoding"),
    [
        (b"gzip", "gzip"),
        (b"x-gzip", "gzip"),
        (b"gzip;q=0", "gzip"),
        (b"gzip, deflate, br, zstd", "br"),
        (b"gzip, br;q=0", "gzip"),
        (b"BR; q=0.5, gzip;q=0.0", "br"),
    ],
)
def test_a_static_file_is_compressed_once_until_it_changes(
    tmp_path: Path, accepted: bytes, encoding: str
) -> None:
    def download() -> Response:
        scope = {"type": "http", "method": "GET", "headers": [(b"accept-encoding", accepted)]}
        return asyncio.run(CompressedFiles(directory=tmp_path).get_response("a.js", scope))

    for content in (b"first", b"the second"):
        (tmp_path / "a.js").write_bytes(content)
        assert download().headers["content-encoding"] == encoding
        assert DECOMPRESS[encoding](download().body) == content
        assert download().body is download().body
