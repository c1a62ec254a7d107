"""`hubex health`: show the state of the local hub and of its dependencies."""

from typing import Annotated

import msgspec
import typer

from admin.health import fetch_health
from cli.parts.fail import failing
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import print_table, say
from clientlib.messages import printable
from router.status.health import Health


def register(app: typer.Typer) -> None:
    app.command(name="health")(health)


def health(
    json: Annotated[bool, typer.Option("--json", help="Print one JSON object.")] = False,
    config: ConfigFile = None,
) -> None:
    """Show whether the hub and each of its dependencies is UP, DEGRADED or DOWN, and why.

    The exit code is 0 when messages pass (UP or DEGRADED), and 1 when they do not (DOWN), as the
    health checks of Docker and Kubernetes expect.
    """
    with failing():
        settings = settings_of(config)
    found = fetch_health(settings.http)
    if json:
        typer.echo(msgspec.json.encode(found))
    else:
        say(found.health)
        rows = [
            (each.health, each.kind, printable(f"{each.name}  {each.why}".rstrip()))
            for each in found.parts
        ]
        print_table(rows, wrap_last=True)
    raise typer.Exit(1 if found.health is Health.DOWN else 0)
