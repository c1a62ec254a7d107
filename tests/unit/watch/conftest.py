from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from watch.process.store import Store


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "watch.sqlite"


@pytest.fixture
def store(file: Path) -> Iterator[Store]:
    with closing(Store(file, may_create=True)) as opened:
        yield opened
