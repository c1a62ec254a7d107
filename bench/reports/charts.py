"""Has pygal draw the bench's line charts, as SVG that has no script and loads nothing."""

import math
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

WIDTH: Final = 500
"""Narrow enough that the text is still legible when a phone scales the chart down."""
HEIGHT: Final = 340
FONT_SIZE: Final = 15
COLOURS: Final = ("#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9")
"""From Okabe and Ito's palette, whose colours colour-blind readers can tell apart."""
REFERENCE_COLOUR: Final = "#555555"
LOGARITHMIC_MIN: Final = 0.001

Point = tuple[float, float | None]
"""A point whose value is None leaves a gap in its line."""


class Line(NamedTuple):
    name: str
    points: Sequence[Point]
    has_dots: bool = False
    is_reference: bool = False
    """Whether the line shows an aim or a limit, and not a measurement. It is then dashed."""


class Axis(NamedTuple):
    title: str
    ticks: Mapping[float, str] = {}
    """The labels of a horizontal axis by their position, if they are not to be automatic."""
    is_logarithmic: bool = False
    """Only for a vertical axis. Every other axis begins at 0."""


def chart(title: str, x_axis: Axis, y_axis: Axis, lines: Sequence[Line]) -> str:
    """Return a chart as an `svg` element, for a page or a file. Some point must have a value."""
    # Imported late, because commands that draw nothing import the bench too.
    import pygal  # type: ignore[import-untyped]

    if y_axis.is_logarithmic:
        # pygal's own logarithmic scale would apply to both axes.
        lines = [line._replace(points=list(map(_logarithm, line.points))) for line in lines]
    positions = [x for line in lines for x, _ in line.points]
    values = [y for line in lines for _, y in line.points if y is not None]
    style = pygal.style.Style(
        background="white",
        plot_background="white",
        font_family="sans-serif",
        title_font_size=FONT_SIZE,
        label_font_size=FONT_SIZE,
        major_label_font_size=FONT_SIZE,
        legend_font_size=FONT_SIZE,
        guide_stroke_color="#cccccc",
        major_guide_stroke_color="#cccccc",
        stroke_opacity=1,
        stroke_width=2,
        opacity=1,
        colors=[
            REFERENCE_COLOUR if line.is_reference else COLOURS[index % len(COLOURS)]
            for index, line in enumerate(lines)
        ],
    )
    drawing = pygal.XY(
        title=title,
        x_title=x_axis.title,
        y_title=y_axis.title,
        width=WIDTH,
        height=HEIGHT,
        margin=10,
        margin_right=24,
        # pygal leaves no room for a row of the legend that is not full.
        margin_bottom=34 if len(lines) % 2 else 10,
        style=style,
        js=[],
        legend_at_bottom=True,
        legend_at_bottom_columns=2,
        truncate_legend=-1,
        truncate_label=-1,
        min_scale=3,
        max_scale=7,
        xrange=(0, max([*positions, *x_axis.ticks]) or 1),
        range=(0, max(values) or 1),
        value_formatter=grouped,
        x_value_formatter=grouped,
    )
    if x_axis.ticks:
        drawing.x_labels = [{"value": x, "label": label} for x, label in x_axis.ticks.items()]
    if y_axis.is_logarithmic:
        powers = range(math.floor(min(values)), math.floor(max(values)) + 2)
        drawing.range = (powers[0], powers[-1])
        drawing.y_labels = [{"value": power, "label": grouped(10**power)} for power in powers]
    for line in lines:
        drawing.add(
            line.name,
            list(line.points),
            show_dots=line.has_dots or _has_lone_point(line.points),
            dots_size=4 if line.has_dots else 1.5,
            allow_interruptions=True,
            stroke_style={"dasharray": "5 5" if line.is_reference else "none"},
        )
    svg = drawing.render_tree()
    # Even without `js`, pygal embeds its configuration as a script.
    definitions = svg.find("defs")
    for script in definitions.findall("script"):
        definitions.remove(script)
    return str(pygal.etree.etree.tostring(svg, encoding="unicode"))


def _logarithm(point: Point) -> Point:
    x, y = point
    return x, None if y is None else math.log10(max(y, LOGARITHMIC_MIN))


def _has_lone_point(points: Sequence[Point]) -> bool:
    """Return whether a value has no neighbour, so that only a dot can show it."""
    known = {index for index, (_, y) in enumerate(points) if y is not None}
    return any(known.isdisjoint((index - 1, index + 1)) for index in known)


def grouped(number: float) -> str:
    """Format a number with a space between its thousands, or with three digits if it is small."""
    if abs(number) < 100:
        return f"{number:.3g}"
    return f"{number:,.0f}".replace(",", "\N{NO-BREAK SPACE}")
