"""`hubex send`: publish one message as a client, to try the hub by hand."""

import asyncio
from datetime import datetime
from typing import Annotated

import typer

from cli.parts.fail import fail, failing, tell
from cli.parts.files import ModelName, content_of
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import say
from clientlib.connect import ClientError, client_in
from clientlib.display import printable
from clientlib.message_file import MessageFile
from clientlib.reconnect import Retries
from clientlib.send import Unsendable, send
from router.names import KINDS
from router.settings.config import Config
from router.settings.packs import pack_of
from validators import Fault, Pack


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
        str, typer.Option(help="The vhost to connect to; by default the client's first vhost.")
    ] = "",
    model: ModelName = None,
    config: ConfigFile = None,
) -> None:
    """The message is published with the client's own routing key. Without --to, --fresh and
    --model, the file is sent as it is. A bare use case, such as a national sample, needs --to. It
    gets a new envelope with the status Actual.

    The hub may still refuse a confirmed message: `hubex trace ID` shows what became of it.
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
        sent = asyncio.run(send(settings, client, body, kind=kind, vhost=vhost, say=tell))
    name = printable(sent.distribution_id) or "a message without distributionID"
    say(f"sent {name}  key {sent.key}  confirmed in {sent.latency_ms:.1f} ms")


async def _pack_of_sender(settings: Config, client: str, vhost: str) -> Pack:
    """Return the models of the vhost on which the client will send."""
    _, directory = await Retries(tell).run(lambda: client_in(settings, client, vhost))
    return pack_of(settings, directory)
