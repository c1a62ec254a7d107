"""`hubex send`: publish one message as a client, to try the hub by hand."""

import asyncio
import sys
from pathlib import Path
from typing import Annotated

import typer

from cli.parts.fail import fail, failing, tell
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import say
from clientlib.connect import ClientError
from clientlib.messages import printable
from clientlib.send import fresh_body, send, with_recipient
from router.names import KINDS


def register(app: typer.Typer) -> None:
    app.command(name="send")(run)


def run(
    file: Annotated[
        str, typer.Argument(metavar="FILE", help="The body, JSON or XML; - is standard input.")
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
    config: ConfigFile = None,
) -> None:
    """Publish a message as a client, and wait for the broker's confirm.

    The message is published with the client's own routing key.
    """
    if kind and kind not in KINDS:
        fail(f"--kind is one of {', '.join(KINDS)}")
    with failing(ClientError):
        body = _read(file)
        if fresh:
            body = fresh_body(body, client, to)
        elif to:
            body = with_recipient(body, to)
        sent = asyncio.run(
            send(settings_of(config), client, body, kind=kind, vhost=vhost, say=tell)
        )
    name = printable(sent.distribution_id) or "a message without distributionID"
    say(f"sent {name}  key {sent.key}  confirmed in {sent.latency_ms:.1f} ms")


def _read(file: str) -> bytes:
    try:
        return sys.stdin.buffer.read() if file == "-" else Path(file).read_bytes()
    except OSError as error:
        fail(f"{file}: cannot be read ({error.strerror})")
