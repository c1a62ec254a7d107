"""`hubex trace`: shows where a message is, and what happened to it."""

import time
from itertools import chain
from math import inf
from pathlib import Path
from typing import Annotated

import msgspec
import typer
from msgspec.structs import replace

from admin.trace.context import remarks
from admin.trace.live import EventFilter, events_after
from admin.trace.period import DAY_SECONDS, moment_of
from admin.trace.search import MOST_EVENTS, Traces, by_filters, by_id, during
from admin.trace.story import (
    TracedMessage,
    client_status_text,
    list_text,
    message_text,
    stage_of,
    stage_text,
)
from cli.parts.fail import fail, failing, tell
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import echo, say
from clientlib.display import printable
from router.core.protocol.overdue import Reason
from router.settings.config import Config
from watch.api import EventsError, Query, WatchClient
from watch.asking import Unanswered


def register(app: typer.Typer) -> None:
    app.command(name="trace")(trace)


def trace(
    id: Annotated[
        str,
        typer.Argument(
            metavar="ID",
            help="A distributionID, messageId or caseId, or an id that a message refers to. "
            "With --from, also the end of a caseId.",
        ),
    ] = "",
    sender: Annotated[
        str,
        typer.Option("--from", metavar="CLIENT", help="The client that sent the message."),
    ] = "",
    recipient: Annotated[
        str,
        typer.Option("--to", metavar="CLIENT", help="The client that the message is for."),
    ] = "",
    since: Annotated[
        str,
        typer.Option(
            metavar="TIME",
            help="The start: 2h, 7d or 2w ago, or 2026-12-01 or 2026-12-01T14:30 in Paris. "
            "Without ID or --log, a day before the end.",
        ),
    ] = "",
    until: Annotated[
        str,
        typer.Option(
            metavar="TIME", help="The end, in the same forms. Its day or minute is included."
        ),
    ] = "",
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
        list[Path] | None,
        typer.Option(
            help="Read this log instead of asking `hubex watch`. Repeat it for each machine."
        ),
    ] = None,
    config: ConfigFile = None,
) -> None:
    """Without ID, list the messages. The command asks `hubex watch`, and says which period it has
    searched. The exit code is 1 if nothing is found, and 2 if nothing of the period can be read.
    """
    logs = log or []
    if logs and late:
        fail("--late takes no --log: only `hubex watch` knows what is late")
    parties = Query(sender=sender.strip(), recipient=recipient.strip(), most=MOST_EVENTS)
    start, end = _period(since, until)
    with failing(EventsError):
        reads_only_logs = bool(logs) and not (follow and id)
        settings = settings_of(config, required=not reads_only_logs)
        if late:
            _list_late(settings, json)
        elif not id:
            if not (since or logs):
                start = min(end, time.time()) - DAY_SECONDS
            _list(settings, _during(parties, start, end), logs, json)
        elif follow:
            _follow(settings, id, logs, parties, json)
        else:
            _show_one(settings, id, logs, _during(parties, start, end), json)


def _period(since: str, until: str) -> tuple[float, float]:
    """Return the epoch times of both options, infinite if one is not given."""
    now = time.time()

    def moment(option: str, text: str) -> float:
        try:
            return moment_of(text, now, is_end=option == "--until")
        except ValueError as error:
            fail(f"{option} {printable(text)}: {error}")

    start = moment("--since", since) if since else -inf
    end = moment("--until", until) if until else inf
    if start > min(end, now):
        fail(f"--since {printable(since)} is {'after --until' if start > end else 'in the future'}")
    return start, end


def _during(query: Query, start: float, end: float) -> Query:
    now = time.time()
    return replace(query, since=now - start if start > -inf else 0.0, until=max(0.0, now - end))


def _list(settings: Config, query: Query, logs: list[Path], json: bool) -> None:
    traces = by_filters(settings, query, logs=logs)
    for message in traces.messages:
        say(_json_of(message) if json else list_text(message))
    _tell_limits(traces)
    if not traces.messages:
        _tell_none(traces, "no message was found")
        raise typer.Exit(1)


def _show_one(
    settings: Config, identifier: str, logs: list[Path], query: Query, json: bool
) -> None:
    try:
        traces = during(by_id(settings, identifier, logs, query), query)
    except EventsError:
        # A machine whose router has never run has no log.
        for remark in remarks(settings, []):
            tell(remark)
        raise
    for message in traces.messages:
        _show(message, json)
    _tell_limits(traces)
    if not traces.messages:
        whose = " of these parties" if query.sender or query.recipient else ""
        _tell_none(traces, f"no event{whose} has {printable(identifier)}")
        if not query.sender and "." not in identifier:
            tell("if this is the end of a case's id, give its sender with --from")
    for remark in remarks(settings, traces.messages):
        tell(remark)
    if not traces.messages:
        raise typer.Exit(1)


def _tell_limits(traces: Traces) -> None:
    for line in (*traces.warnings, *(each.text() for each in traces.searched)):
        tell(printable(line))


def _tell_none(traces: Traces, text: str) -> None:
    """Say that nothing was found, or fail if nothing was searched."""
    if all(each.is_empty for each in traces.searched):
        fail("nothing of that period could be searched: give a log that has it, with --log FILE")
    tell(f"{text} in the period searched")


def _list_late(settings: Config, json: bool) -> None:
    summary = WatchClient(settings.watch).summary()
    if not summary.hears:
        fail(f"{Unanswered.NOT_HEARING()}: see `hubex health`")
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


def _json_of(message: TracedMessage) -> str:
    return msgspec.json.encode(message, enc_hook=str).decode()


def _show(message: TracedMessage, json: bool) -> None:
    say(_json_of(message) if json else message_text(message) + "\n")


def _follow(settings: Config, identifier: str, logs: list[Path], within: Query, json: bool) -> None:
    watch = WatchClient(settings.watch)
    # Before the search, so that no event falls between the two.
    start = watch.events(Query(most=1))
    history = by_id(settings, identifier, logs, within)
    for message in history.messages:
        _show(message, json)
    tell(f"following {printable(identifier)}")
    _tell_limits(history)
    related = filter(
        EventFilter(identifier, history.events, within).accept, events_after(watch, start, tell)
    )
    for event in chain.from_iterable(each.steps() for each in related):
        stage = stage_of(event)
        if json:
            echo(
                msgspec.json.encode(
                    {
                        "distribution_id": event.distribution_id,
                        **msgspec.to_builtins(stage, enc_hook=str),
                    }
                )
            )
        else:
            say(f"{printable(event.distribution_id)}\n{stage_text(stage)}")
