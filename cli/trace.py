"""`hubex trace`: shows where a message is, and what happened to it."""

import re
from itertools import chain
from pathlib import Path
from typing import Annotated, Final

import msgspec
import typer

from admin.trace.context import remarks
from admin.trace.live import EventFilter, events_after
from admin.trace.search import MOST_EVENTS, NOT_HEARING, by_filters, by_id, find_events
from admin.trace.story import (
    TracedMessage,
    client_status_text,
    describe_messages,
    list_text,
    message_text,
    stage_of,
    stage_text,
)
from cli.parts.fail import fail, failing, tell
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import say
from clientlib.display import printable
from router.core.protocol.overdue import Reason
from router.settings.config import Config
from watch.api import EventsError, Query, WatchClient
from watch.index import KEPT_SECONDS

_UNIT_SECONDS: Final = {"s": 1, "m": 60, "h": 3600, "d": 86_400}


def register(app: typer.Typer) -> None:
    app.command(name="trace")(trace)


def trace(
    id: Annotated[
        str,
        typer.Argument(
            metavar="ID",
            help="A distributionID, messageId or caseId, or an id that a message refers to.",
        ),
    ] = "",
    sender: Annotated[
        str,
        typer.Option(
            "--from", metavar="CLIENT", help="Without ID: list the messages that this client sent."
        ),
    ] = "",
    recipient: Annotated[
        str,
        typer.Option(
            "--to", metavar="CLIENT", help="Without ID: list the messages for this client."
        ),
    ] = "",
    since: Annotated[
        str,
        typer.Option(metavar="TIME", help="Without ID: how far to look back, such as 30m or 2h."),
    ] = "24h",
    late: Annotated[
        bool,
        typer.Option(
            "--late", help="Without ID: list the clients for which something is late, and why."
        ),
    ] = False,
    json: Annotated[
        bool,
        typer.Option("--json", help="Print one JSON object for each message, stage or client."),
    ] = False,
    follow: Annotated[
        bool, typer.Option("--follow", help="Keep showing new events, until interrupted.")
    ] = False,
    log: Annotated[
        Path | None,
        typer.Option(
            help="Read this log file instead of asking `hubex watch`: for older days and gaps."
        ),
    ] = None,
    config: ConfigFile = None,
) -> None:
    """Show what happened to a message and to its answers, on any replica.

    The command asks `hubex watch`, and reads this machine's log if the watch has nothing. The exit
    code is 1 if nothing is found.
    """
    if log and (late or not id):
        fail("--log needs an ID and no --late: only `hubex watch` can list messages and clients")
    with failing(EventsError):
        reads_only_log = log is not None and not follow
        settings = settings_of(config, required=not reads_only_log)
        if late:
            _list_late(settings, json)
            return
        if not id:
            _list(settings, sender, recipient, since, json)
            return
        if follow:
            _follow(settings, id, log, json)
            return
        try:
            messages = by_id(settings, id, tell, log)
        except EventsError:
            # A machine whose router has never run has no log.
            for remark in remarks(settings, []):
                tell(remark)
            raise
    for message in messages:
        _show(message, json)
    if not messages:
        tell(f"no event has {printable(id)}")
    for remark in remarks(settings, messages):
        tell(remark)
    if not messages:
        raise typer.Exit(1)


def _list(settings: Config, sender: str, recipient: str, since: str, json: bool) -> None:
    time = re.fullmatch(r"(\d{1,6})([smhd])", since)
    if time is None:
        fail(f"--since {printable(since)}: say a number and s, m, h or d, such as 30m or 2h")
    seconds = int(time[1]) * _UNIT_SECONDS[time[2]]
    messages, cut = by_filters(
        settings, Query(sender=sender, recipient=recipient, since=seconds, most=MOST_EVENTS)
    )
    for message in messages:
        say(msgspec.json.encode(message).decode() if json else list_text(message))
    if cut:
        tell(cut)
    if seconds > KEPT_SECONDS:
        tell(
            f"the search went back {KEPT_SECONDS / 3600:.0f} hours at most, because `hubex watch` "
            "keeps no more: for an older message, give its id and --log FILE"
        )
    if not messages:
        tell("no message was found")
        raise typer.Exit(1)


def _list_late(settings: Config, json: bool) -> None:
    summary = WatchClient(settings.watch).summary()
    if not summary.hears:
        fail(f"{NOT_HEARING}: see `hubex health`")
    late = [verdict for verdict in summary.verdicts if verdict.waiting or verdict.overdue]
    for verdict in late:
        say(msgspec.json.encode(verdict).decode() if json else client_status_text(verdict) + "\n")
    if not late:
        is_unknown = any(verdict.reason is Reason.UNKNOWN for verdict in summary.verdicts)
        tell(
            "no acknowledgement is overdue; the broker cannot be asked what waits"
            if is_unknown
            else "nothing is late"
        )
        raise typer.Exit(1)


def _show(message: TracedMessage, json: bool) -> None:
    say(msgspec.json.encode(message).decode() if json else message_text(message) + "\n")


def _follow(settings: Config, identifier: str, log: Path | None, json: bool) -> None:
    watch = WatchClient(settings.watch)
    # Before the search, so that no event falls between the two.
    start = watch.events(Query(most=1))
    history = find_events(settings, identifier, tell, log)
    for message in describe_messages(history):
        _show(message, json)
    tell(f"following {printable(identifier)}")
    related = filter(EventFilter(identifier, history).accept, events_after(watch, start, tell))
    for event in chain.from_iterable(each.steps() for each in related):
        stage = stage_of(event)
        if json:
            typer.echo(
                msgspec.json.encode(
                    {"distribution_id": event.distribution_id, **msgspec.to_builtins(stage)}
                )
            )
        else:
            say(f"{printable(event.distribution_id)}\n{stage_text(stage)}")
