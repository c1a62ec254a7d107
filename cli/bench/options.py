"""The options that several commands of `hubex bench` have."""

from pathlib import Path
from typing import Annotated, Final

import typer

DEFAULT_RESULTS: Final = Path("bench/results")
Results = Annotated[Path, typer.Option(help="Folder of the result file.")]
Nodes = Annotated[int, typer.Option(help="Nodes of the broker: 1, or 3 behind a balancer.")]
Messages = Annotated[
    int, typer.Option(min=100, max=2_000_000, help="Messages measured in each round.")
]
Rounds = Annotated[int, typer.Option(min=1, max=50, help="Times that each measurement is made.")]
Seconds = Annotated[float, typer.Option(min=1, max=86_400, help="Time of each load at --rate.")]
