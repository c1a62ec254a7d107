"""`hubex bench chaos`: on what it runs."""

import os
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from cli.bench import chaos
from deploy.local import LocalClusterError, Shape, network
from tests.support.shell import Shell


@pytest.mark.parametrize("user", [0, 1000])
def test_bench_chaos_skips_partitions_with_a_warning_when_namespaces_are_unavailable(
    shell: Shell, monkeypatch: pytest.MonkeyPatch, user: int
) -> None:
    """As for root in a container."""

    def refused(*_words: str) -> str:
        raise LocalClusterError("Operation not permitted")

    @contextmanager
    def broker(_command: str, shape: Shape) -> Iterator[None]:
        shapes.append(shape)
        raise SystemExit(0)
        yield

    shapes: list[Shape] = []
    monkeypatch.setattr(os, "geteuid", lambda: user)
    monkeypatch.setattr(network, "_ip", refused)
    monkeypatch.setattr(chaos, "private_broker", broker)
    code, _, err = shell("bench", "chaos")
    assert (code, shapes) == (0, [Shape(3, lb=True)])
    assert err.startswith("incomplete: partitions between nodes are left out (network namespaces ")
