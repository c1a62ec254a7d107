import asyncio
import gzip
from pathlib import Path

from web.shared.static_files import CompressedFiles


def test_a_static_file_is_compressed_once_until_it_changes(tmp_path: Path) -> None:
    def download() -> bytes | memoryview:
        scope = {"type": "http", "method": "GET", "headers": [(b"accept-encoding", b"gzip")]}
        return asyncio.run(CompressedFiles(directory=tmp_path).get_response("a.js", scope)).body

    for content in (b"first", b"the second"):
        (tmp_path / "a.js").write_bytes(content)
        assert gzip.decompress(download()) == content
        assert download() is download()
