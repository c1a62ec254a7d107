"""Tests the HTML page that plots latencies."""

import re
from xml.etree import ElementTree

import pytest

from bench.journal import RecordKind
from bench.latency import Latency, measure
from bench.plot import curve, page
from tests.support.bench_results import FORMATS, MS, record


def latency(count: int) -> Latency:
    sent = [record(RecordKind.PUBLISHED, number, 0) for number in range(count)]
    read = [record(RecordKind.RECEIVED, number, 1 + number / 10) for number in range(count)]
    return measure(sent, read, FORMATS, 0, MS)["json"]


def test_the_latency_percentile_curve_rises_up_to_the_maximum() -> None:
    points = curve(latency(1000))
    assert points == sorted(points) and points[-1][0] == pytest.approx(3)
    assert points[-1][1] == pytest.approx(100.9, rel=1e-2)
    assert all(y == pytest.approx(1 + 100 * (1 - 10**-x), abs=4) for x, y in points)


def test_the_latency_page_has_every_curve_and_no_scripts_or_external_resources() -> None:
    text = page(
        "a <bench>", {"router json": latency(500), "shovel": latency(1)}, ["machine: A & B"]
    )
    svg = ElementTree.fromstring(re.findall(r"<svg.*?</svg>", text, re.DOTALL)[0])
    assert len(svg.findall("polyline")) == 2
    assert "a &lt;bench&gt;" in text and "A &amp; B" in text and "router json" in text
    assert "<script" not in text and "://" not in text and "src=" not in text


def test_plotting_without_latency_data_raises_an_error() -> None:
    with pytest.raises(ValueError, match="no latency"):
        page("x", {}, [])
