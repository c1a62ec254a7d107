"""`hubex recv`: read a test client's inboxes, to try the hub by hand."""

import asyncio
from typing import Annotated

import typer

from cli.parts.fail import failing, tell
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import say
from clientlib.connect import ClientError
from clientlib.receive import receive


def register(app: typer.Typer) -> None:
    app.command(name="recv")(run)


def run(
    client: Annotated[
        str, typer.Option("--as", metavar="CLIENT", help="Which client reads; marked test = true.")
    ],
    ack: Annotated[
        bool,
        typer.Option(
            "--ack", help="Answer each message by its functional acknowledgement (RC-REF)."
        ),
    ] = False,
    body: Annotated[bool, typer.Option("--body", help="Print the bodies too.")] = False,
    count: Annotated[
        int, typer.Option(min=0, metavar="N", help="End after so many; 0: at Ctrl-C.")
    ] = 0,
    timeout: Annotated[
        float | None, typer.Option(min=0, metavar="S", help="End after so many seconds.")
    ] = None,
    vhost: Annotated[
        str, typer.Option(help="By default the first one that the client is on.")
    ] = "",
    config: ConfigFile = None,
) -> None:
    """Print what arrives for a test client and acknowledge it. Never beside another consumer.

    A lost connection is made again. Exit code 1 when the time was up before N messages had come."""
    with failing(ClientError):
        work = receive(
            settings_of(config),
            client,
            say,
            ack=ack,
            body=body,
            count=count,
            timeout_seconds=timeout,
            vhost=vhost,
            say=tell,
        )
        try:
            read = asyncio.run(work)
        except KeyboardInterrupt:
            # Everything printed is acknowledged; the rest is back in its queue.
            raise typer.Exit(0) from None
    if count and read < count:
        tell(f"{read} of {count} messages came in time")
        raise typer.Exit(1)
