"""The hub's image, as its Dockerfile builds it."""

import re
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from tests.deployed.documents import SECRET
from tests.deployed.images import layers

COMPILERS: Final = {"cc", "gcc", "g++", "c++", "clang", "ld", "as", "make", "cargo", "rustc", "go"}
PRIVATE_KEY: Final = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----\s+[A-Za-z0-9+/]{40}")


def test_no_layer_of_the_docker_image_contains_a_secret_or_a_compiler(image: Path) -> None:
    """A layer keeps what a later one removes."""
    names = [name for layer in layers(image)[1:] for name in _looked_at(layer)]
    assert "opt/hubex/bin/hubex" in names and any("/opentelemetry/sdk/" in name for name in names)
    assert not COMPILERS.intersection(Path(name).name for name in names)


def _looked_at(layer: Path) -> Iterator[str]:
    with tarfile.open(layer) as files:
        for file in files:
            yield file.name
            content = files.extractfile(file) if file.isfile() else None
            text = content.read() if content else b""
            assert SECRET.encode() not in text and not PRIVATE_KEY.search(text), file.name
