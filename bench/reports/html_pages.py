"""Writes results as HTML pages. Each is one file that has no script and loads nothing."""

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from bench.accounting.latency import PERCENTILES, Latency, merged
from bench.accounting.ledger import FAULTS
from bench.reports.charts import Axis, Line, Point, chart, grouped
from bench.reports.load_test_result import Bottleneck, LoadResult, RateStep, Sample

STEPS_PER_HALVING: Final = 5
POINTS_MAX: Final = 600
"""The most points of a line over time, so that the report of a long run stays small."""
LATENCY_AXIS: Final = Axis("milliseconds", is_logarithmic=True)
TIME_AXIS: Final = Axis("seconds since the start")
WHY_NOT_HELD: Final = {
    Bottleneck.NONE: "interrupted",
    Bottleneck.HUB: "the hub, or the network to it, missed the limit",
    Bottleneck.GENERATOR: "bound by the generator's CPU, not by the hub",
    Bottleneck.LOGIN: "bound by the limit on one login, not by the hub's capacity",
}
LEDGER_LABELS: Final = {
    "published": "Sent",
    "resent": "Sent again, for lack of a confirm",
    "confirmed": "Confirmed by the broker",
    "delivered": "Delivered",
    "reported": "Reported to the sender as failed",
    "marked_duplicates": "Duplicates with the duplicate flag (allowed)",
    "marked_disorder": "Out of order, flagged or redelivered (allowed)",
    "lost": "Lost",
    "unmarked_duplicates": "Duplicates without the flag",
    "disorder": "Out of order without the flag",
    "misdelivered": "Delivered to the wrong inbox",
    "wrongly_refused": "Valid, but refused",
    "altered": "Altered",
    "strangers": "Arrived, but never sent",
}


class LedgerRow(NamedTuple):
    label: str
    messages: int
    is_fault: bool
    examples: Sequence[str] = ()


def html_report(result: LoadResult) -> str:
    """Return the report of a load test. A chart for which the run has no data is left out."""
    return _render(
        "load.html",
        title="Load test of a hubex hub",
        result=result,
        charts=_charts(result),
        ledger=_ledger_rows(result),
        why_not_held=WHY_NOT_HELD,
    )


def _render(template: str, **values: object) -> str:
    environment = Environment(
        loader=FileSystemLoader(Path(__file__).with_name("pages")),
        autoescape=True,
        undefined=StrictUndefined,
    )
    environment.filters["grouped"] = grouped
    return environment.get_template(template).render(values)


def _ledger_rows(result: LoadResult) -> list[LedgerRow]:
    rows = []
    for name, label in LEDGER_LABELS.items():
        messages = getattr(result.ledger, name)
        if messages and name in FAULTS:
            rows.append(LedgerRow(label, messages, True, result.ledger.examples.get(name, ())))
        else:
            rows.append(LedgerRow(label, messages, False))
    label = "Not arrived when the bench stopped waiting"
    return [*rows, LedgerRow(label, result.not_arrived, False)]


def _charts(result: LoadResult) -> dict[str, str]:
    """Return the SVG of each chart that has data, by its title."""

    def over_time(name: str, figure: Callable[[Sample], float | None]) -> Line:
        return Line(name, thinned([(each.seconds, figure(each)) for each in result.samples]))

    def with_limit(median: Line, p99: Line) -> list[Line]:
        end = max((x for x, _ in p99.points), default=0)
        limit_ms = result.circumstances.p99_limit_ms
        limit = Line("limit on p99", [(0, limit_ms), (end, limit_ms)], is_reference=True)
        return [median, p99, limit]

    rates = [
        over_time("arrived", lambda each: each.arrived_rate),
        over_time("sent", lambda each: each.sent_rate),
        over_time("asked for", lambda each: each.asked_rate)._replace(is_reference=True),
    ]
    latencies = with_limit(
        over_time("median", lambda each: each.p50_ms), over_time("p99", lambda each: each.p99_ms)
    )
    by_rate = with_limit(
        _against_rate("median", "50", result.steps), _against_rate("p99", "99", result.steps)
    )
    waiting = [
        over_time("messages", lambda each: each.outstanding),
        over_time("connections down", lambda each: each.connections_down),
    ]
    wanted = (
        ("Rate over time", TIME_AXIS, Axis("messages a second"), rates),
        ("Latency over time", TIME_AXIS, LATENCY_AXIS, latencies),
        ("Latency against rate", Axis("messages a second asked for"), LATENCY_AXIS, by_rate),
        ("Outstanding over time", TIME_AXIS, Axis("number"), waiting),
    )
    return {
        title: chart(title, x_axis, y_axis, lines)
        for title, x_axis, y_axis, lines in wanted
        if any(y is not None for _, y in lines[0].points)
    }


def _against_rate(name: str, percentile: str, steps: Sequence[RateStep]) -> Line:
    points = [
        (step.rate, step.latency.percentiles_ms[percentile]) for step in steps if step.latency
    ]
    return Line(name, points, has_dots=True)


def thinned(points: Sequence[Point]) -> Sequence[Point]:
    """Return at most `POINTS_MAX` points: the lowest and the highest of each stretch.

    A mean would hide a short outage. A gap counts as the lowest, so it stays a gap.
    """
    if len(points) <= POINTS_MAX:
        return points
    length = math.ceil(2 * len(points) / POINTS_MAX)
    kept: list[Point] = []
    for first in range(0, len(points), length):
        stretch = points[first : first + length]
        by_height = sorted(stretch, key=lambda point: -math.inf if point[1] is None else point[1])
        kept += sorted({by_height[0], by_height[-1]}, key=lambda point: point[0])
    return kept


def percentile_page(title: str, latencies: Mapping[str, Latency], notes: Iterable[str]) -> str:
    """Return a page with latency by percentile. Raises ValueError if there are no latencies."""
    if not latencies:
        raise ValueError("there is no latency to draw")
    lines = [Line(name, curve(latency)) for name, latency in latencies.items()]
    most_nines = max(1, math.ceil(max(x for line in lines for x, _ in line.points)))
    axis = Axis(
        "percentile",
        ticks={nines: f"{100 - 100 / 10**nines:.10g}" for nines in range(most_nines + 1)},
    )
    caption = "Latency by percentile"
    return _render(
        "percentiles.html",
        title=title,
        charts={caption: chart(caption, axis, LATENCY_AXIS, lines)},
        percentiles=PERCENTILES,
        latencies=latencies,
        notes=notes,
    )


def curve(latency: Latency) -> list[tuple[float, float]]:
    """Return a latency curve's points as (nines, milliseconds). 1 nine is 90 %, 2 are 99 %."""
    histogram = merged([latency])
    points = []
    iterator = histogram.get_percentile_iterator(STEPS_PER_HALVING)
    for item in iterator:
        level = item.percentile_level_iterated_to / 100
        nines = (
            math.log10(latency.count)
            if level >= 1
            else min(-math.log10(1 - level), math.log10(latency.count))
        )
        points.append((nines, item.value_iterated_to / 1000))
    return points
