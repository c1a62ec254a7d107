"""`hubex health`: show the state of the local hub and of its dependencies."""

from typing import Annotated, Final

import typer

from admin.health import fetch_health, is_unanswered
from cli.parts.fail import fail, failing
from cli.parts.settings import NO_CONFIGURATION, ConfigFile, is_configured, settings_of
from cli.parts.terminal import print_json, print_table, say
from clientlib.display import printable
from router.settings.config import Config
from router.settings.strict import SettingsError
from router.status.dependencies import secret_parts
from router.status.health import Health, report
from watch.api import EventsError, WatchClient

WATCH_TIMEOUT_SECONDS: Final = 3.0


def register(app: typer.Typer) -> None:
    app.command(name="health")(health)


def health(
    json: Annotated[bool, typer.Option("--json", help="Print one JSON object.")] = False,
    config: ConfigFile = None,
) -> None:
    """The exit code is 0 when messages pass (UP or DEGRADED), and 1 when they do not (DOWN), as the
    health checks of Docker and Kubernetes expect.
    """
    with failing():
        settings = settings_of(config, required=False)
    found = fetch_health(settings.http)
    # A probe needs no configuration for a hub on the default port. But silence on that port says
    # nothing about the hub that the user means.
    if is_unanswered(found) and not is_configured(config):
        fail(NO_CONFIGURATION)
    # A router cannot read the administrator's password, which this command may.
    if unseen := [part for part in secret_parts(settings) if part not in found.parts]:
        found = report((*found.parts, *unseen))
    if json:
        print_json(found)
    else:
        say(found.health)
        rows = [
            (each.health, each.kind, printable(f"{each.name}  {each.why}".rstrip()))
            for each in found.parts
        ]
        print_table(rows, wrap_last=True)
        if late := _count_late(settings):
            say(f"Messages that are late for real clients: {late}. See `hubex trace --late`.")
    raise typer.Exit(1 if found.health is Health.DOWN else 0)


def _count_late(settings: Config) -> int:
    """Return how many messages are late for real clients, or 0 if the watch does not say."""
    try:
        statuses = WatchClient(settings.watch, WATCH_TIMEOUT_SECONDS).summary().verdicts
    except EventsError, SettingsError:
        return 0
    return sum(max(each.overdue, each.waiting) for each in statuses if not each.is_test)
