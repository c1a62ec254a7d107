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
        str,
        typer.Option(
            "--as",
            metavar="CLIENT",
            help="The client whose inboxes are read. It must be a test client (test = true).",
        ),
    ],
    ack: Annotated[
        bool,
        typer.Option(
            "--ack", help="Answer each message by its functional acknowledgement (RC-REF)."
        ),
    ] = False,
    body: Annotated[bool, typer.Option("--body", help="Print the bodies too.")] = False,
    count: Annotated[
        int, typer.Option(min=0, metavar="N", help="Exit after N messages; 0 waits for Ctrl-C.")
    ] = 0,
    timeout: Annotated[
        float | None, typer.Option(min=0, metavar="S", help="Exit after S seconds.")
    ] = None,
    vhost: Annotated[
        str,
        typer.Option(help="The vhost; by default the hub's first on which the client receives."),
    ] = "",
    config: ConfigFile = None,
) -> None:
    """The command refuses to read an inbox that has another consumer. It reconnects if the
    connection is lost. The exit code is 1 if the timeout passes before N messages have arrived.
    """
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
