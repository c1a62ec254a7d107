"""`hubex watch`: the index of all messages of the hub, and which of them wait for their
acknowledgement."""

import asyncio

import typer

from cli.parts.fail import fail, failing
from cli.parts.settings import ConfigFile, settings_of
from router.settings.sections import host_and_port


def register(app: typer.Typer) -> None:
    app.command(name="watch")(run)


def run(config: ConfigFile = None) -> None:
    """Keep the events of all replicas for 24 hours: `hubex trace` and the overview ask for them
    here.

    It also judges whether each client is served, and has senders told of what is overdue. Its pages
    need a token.

    Run one for each hub, and a second one on another machine to stand by. Each may be killed at any
    time.
    """
    # SQLite and the HTTP server are loaded for this command only.
    from router.status.http import HttpServer
    from watch.pages import MOST_CONNECTIONS, REQUEST_SECONDS
    from watch.run import watch

    with failing():
        settings = settings_of(config)
        settings.watch.secret()
        host = settings.watch.host
        port = settings.watch.port
        try:
            server = HttpServer(
                host, port, most_connections=MOST_CONNECTIONS, request_seconds=REQUEST_SECONDS
            )
        except OSError as error:
            fail(f"watch: cannot listen on {host_and_port(host, port)} ({error.strerror})")
        try:
            asyncio.run(watch(settings, server))
        finally:
            server.stop()
