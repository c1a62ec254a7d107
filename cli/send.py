"""`hubex send`: publish one message as a client, to try the hub by hand."""

import asyncio
from datetime import datetime
from typing import Annotated, Final

import typer

from admin.trace.awaiting import Awaited
from admin.trace.ending import Undecided
from admin.trace.story import message_text
from cli.parts.fail import fail, failing, tell
from cli.parts.files import ModelName, content_of
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import say
from clientlib.connect import ClientError, client_in, directory_in_force, find_client
from clientlib.display import printable
from clientlib.message_file import MessageFile
from clientlib.reconnect import Retries
from clientlib.send import Sent, Unsendable, send
from router.names import KINDS
from router.settings.config import Config
from router.settings.pack_cache import pack_of
from validators import Fault, Pack
from watch.api import EventsError

SEND_SECONDS: Final = 90.0
"""How long --wait lets the broker take to confirm. A resource alarm would block it for ever."""


def register(app: typer.Typer) -> None:
    app.command(name="send")(run)


def run(
    file: Annotated[
        str,
        typer.Argument(
            metavar="FILE", help="A message or a bare use case, JSON or XML; - is standard input."
        ),
    ],
    client: Annotated[str, typer.Option("--as", metavar="CLIENT", help="Which client sends it.")],
    to: Annotated[
        str, typer.Option(metavar="ID", help="Put this recipient into the envelope.")
    ] = "",
    fresh: Annotated[
        bool,
        typer.Option(
            "--fresh",
            help="Give the message a new distributionID, this client as its sender, and "
            "current dates.",
        ),
    ] = False,
    kind: Annotated[
        str,
        typer.Option(
            help=f"The kind of routing key: {', '.join(KINDS)}; by default from distributionKind."
        ),
    ] = "",
    vhost: Annotated[
        str,
        typer.Option(help="The vhost; by default the hub's first on which the client receives."),
    ] = "",
    wait: Annotated[
        bool,
        typer.Option("--wait", help="Wait until the message is acknowledged, refused or overdue."),
    ] = False,
    model: ModelName = None,
    config: ConfigFile = None,
) -> None:
    """The message is published with the client's own routing key. Without --to, --fresh and
    --model, the file is sent as it is. A bare use case, such as a national sample, needs --to. It
    gets a new envelope with the status Actual.

    The hub may still refuse a confirmed message: `hubex trace ID` shows what became of it.

    --wait asks `hubex watch`, and prints one word and the trace. The exit code is 0 for
    `acknowledged`, and for `delivered`: that is the end of an answer, of a position, and of a
    message to a client with `acknowledges = false`. It is 1 for `refused` (by the hub or the
    recipient), `overdue`, `expired`, `parked`, `discarded` and `lost`. It is 2 if the end is not
    known after the model's deadline and 90 s more, or if a partner hub sends an error report in its
    own name. Nothing is sent if the watch is down, or if the id was used before for a message that
    the hub did not refuse.
    """
    if kind and kind not in KINDS:
        fail(f"--kind is one of {', '.join(KINDS)}")
    with failing(ClientError):
        settings = settings_of(config)
        body = content_of(file, settings.delivery.max_message_bytes)
        if isinstance(body, Fault):
            raise Unsendable(body)
        if fresh or to or model:
            pack = asyncio.run(_pack_of_sender(settings, client, vhost))
            now = datetime.now().astimezone()
            message = MessageFile(body, model)
            body = message.addressed(pack, client, to, now, fresh=fresh)
        if wait:
            _send_and_wait(settings, client, body, kind, vhost)
        else:
            _print_confirm(
                asyncio.run(send(settings, client, body, kind=kind, vhost=vhost, say=tell))
            )


def _send_and_wait(settings: Config, client_id: str, body: bytes, kind: str, vhost: str) -> None:
    """Send the message, print how it has ended, and exit with 1 unless it has ended well."""
    version = asyncio.run(Retries(tell).run(lambda: directory_in_force(settings)))
    client, directory = find_client(settings, version, client_id, vhost)
    with failing(Undecided, EventsError, prefix="not sent: "):
        awaited = Awaited(settings, version, client, directory.vhost, body)
    sending = send(settings, client_id, body, kind=kind, vhost=vhost, say=tell)
    try:
        _print_confirm(asyncio.run(asyncio.wait_for(sending, SEND_SECONDS)))
    except TimeoutError:
        fail("the broker has not confirmed the message, which may still leave: see `hubex health`")
    with failing(Undecided, EventsError, prefix="sent, but its end is not known: "):
        ending = awaited.wait()
    say(f"{ending.word} {message_text(ending.message)}")
    if not ending.is_success:
        raise typer.Exit(1)


def _print_confirm(sent: Sent) -> None:
    name = printable(sent.distribution_id) or "a message without distributionID"
    say(f"sent {name}  key {sent.key}  confirmed in {sent.latency_ms:.1f} ms")


async def _pack_of_sender(settings: Config, client: str, vhost: str) -> Pack:
    """Return the models of the vhost on which the client will send."""
    _, directory = await Retries(tell).run(lambda: client_in(settings, client, vhost))
    return pack_of(settings, directory)
