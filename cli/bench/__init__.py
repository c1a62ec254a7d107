"""`hubex bench`: measure the hub on a private broker, and break it on purpose."""

import typer

from cli.app import add_group
from cli.bench import chaos, compare, micro, run, soak, sweep


def register(app: typer.Typer) -> None:
    add_group(
        app, "bench", [run.run, compare.compare, sweep.sweep, soak.soak, chaos.chaos, micro.micro]
    )
