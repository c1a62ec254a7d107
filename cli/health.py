"""`hubex health`: how the hub that runs here is, and what it stands on."""

import urllib.error
from typing import Annotated, Final

import msgspec
import typer

from cli.parts.fail import failing
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import print_table, say
from client.messages import printable
from router.settings.config import Config
from router.settings.http_client import opener
from router.settings.sections import host_and_port
from router.status.health import Health, HealthReport, Part, PartKind, report

PATIENCE_SECONDS: Final = 10.0
"""The hub checks the balancer and Elasticsearch before it answers."""


def register(app: typer.Typer) -> None:
    app.command(name="health")(health)


def health(
    json: Annotated[bool, typer.Option("--json", help="One JSON object.")] = False,
    config: ConfigFile = None,
) -> None:
    """UP, DEGRADED or DOWN, with the reason in words, of the hub and of each part around it.

    Exit code 0 when messages pass (UP, DEGRADED), 1 when they do not (DOWN): what Docker and Kubernetes want.
    """
    with failing():
        settings = settings_of(config)
    found = _asked(settings)
    if json:
        typer.echo(msgspec.json.encode(found))
    else:
        say(found.health)
        rows = [(each.health, each.kind, printable(f"{each.name}  {each.why}".rstrip())) for each in found.parts]
        print_table(rows, wrap_last=True)
    raise typer.Exit(1 if found.health is Health.DOWN else 0)


def _asked(settings: Config) -> HealthReport:
    # A hub that listens on every address is asked on this machine's own.
    host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(settings.http.host, settings.http.host)
    url = f"http://{host_and_port(host, settings.http.port)}/health"
    try:
        try:
            with opener().open(url, timeout=PATIENCE_SECONDS) as answer:
                body = answer.read()
        except urllib.error.HTTPError as error:  # the report of a hub that is down comes with 503
            with error:
                body = error.read()
        return msgspec.json.decode(body, type=HealthReport)
    except msgspec.MsgspecError:
        why = "the answer is not from a hub"
    except OSError as error:
        why = str(getattr(error, "reason", error))
    return report([Part(PartKind.HUB, "hubex", Health.DOWN, f"no answer at {url} ({why})")])
