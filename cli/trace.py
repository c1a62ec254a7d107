"""`hubex trace`: where is my message?"""

import asyncio
import re
from pathlib import Path
from typing import Annotated, Final

import msgspec
import typer

from admin.trace.search import by_id, by_parties, sources
from admin.trace.story import Message, Stage, list_text, message_text, stage_text, told
from cli.parts.fail import fail, failing, tell
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import say
from client.messages import printable
from router.observe.log_reader import LogLine, Logs, LogsError
from router.settings.config import Config

_UNIT_SECONDS: Final = {"s": 1, "m": 60, "h": 3600, "d": 86_400}


def register(app: typer.Typer) -> None:
    app.command(name="trace")(trace)


def trace(
    id: Annotated[
        str, typer.Argument(metavar="ID", help="A distributionID, messageId or caseId, or one that is referenced.")
    ] = "",
    sender: Annotated[str, typer.Option("--from", metavar="CLIENT", help="Without ID: list what it sent.")] = "",
    recipient: Annotated[str, typer.Option("--to", metavar="CLIENT", help="Without ID: list what is for it.")] = "",
    since: Annotated[str, typer.Option(metavar="TIME", help="Without ID: of the last 30m, 2h …")] = "24h",
    json: Annotated[bool, typer.Option("--json", help="One JSON object a message, or a stage when following.")] = False,
    follow: Annotated[
        bool, typer.Option("--follow", help="Go on with what the event stream tells, until interrupted.")
    ] = False,
    log: Annotated[
        Path | None,
        typer.Option(help="The log file to read; as a rule `log.target`, or Elasticsearch where it is set."),
    ] = None,
    config: ConfigFile = None,
) -> None:
    """The life of a message, of its acknowledgement and of its reports, whichever replica had them.

    `hubex watch` is asked, or Elasticsearch where it is set, or else this machine's log. Exit code 1 when nothing is
    found."""
    with failing(LogsError):
        settings = settings_of(config)
        if not id:
            _list(settings, sender, recipient, since, json)
            return
        if follow:
            _follow(settings, next(sources(settings, tell, log)), id, json)
            return
        messages = by_id(settings, id, tell, log)
    for message in messages:
        _show(message, json)
    if not messages:
        tell(f"no log line has {printable(id)}")
        raise typer.Exit(1)


def _list(settings: Config, sender: str, recipient: str, since: str, json: bool) -> None:
    time = re.fullmatch(r"(\d{1,6})([smhd])", since)
    if time is None:
        fail(f"--since {printable(since)}: say a number and s, m, h or d, such as 30m or 2h")
    seconds = int(time[1]) * _UNIT_SECONDS[time[2]]
    messages, cut = by_parties(settings, sender, recipient, seconds)
    for message in messages:
        say(msgspec.json.encode(message).decode() if json else list_text(message))
    if cut:
        tell(cut)
    if not messages:
        tell("no message was found")
        raise typer.Exit(1)


def _show(message: Message, json: bool) -> None:
    say(msgspec.json.encode(message).decode() if json else message_text(message) + "\n")


def _follow(settings: Config, logs: Logs, identifier: str, json: bool) -> None:
    # The AMQP client is loaded only here: it is a quarter of the time of a command that only reads the log.
    from admin.trace.live import follow
    from client.connect import ClientError

    def show_history(lines: list[LogLine]) -> None:
        for message in told(lines):
            _show(message, json)
        tell(f"following {printable(identifier)}")

    def show(line: LogLine, stage: Stage) -> None:
        if json:
            fields = msgspec.to_builtins(stage)
            typer.echo(msgspec.json.encode({"distribution_id": line.distribution_id, **fields}))
        else:
            say(f"{printable(line.distribution_id)}  {stage_text(stage)}")

    settings.watch.secret()
    try:
        asyncio.run(follow(settings, logs, identifier, show_history, show, lambda text: tell(printable(text))))
    except ClientError as error:
        fail(str(error))
