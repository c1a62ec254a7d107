"""`hubex watch`: indexes all messages of the hub, and tracks their acknowledgements."""

import asyncio

import typer

from cli.parts.fail import fail, failing
from cli.parts.settings import ConfigFile, settings_of
from router.settings.sections import host_and_port


def register(app: typer.Typer) -> None:
    app.command(name="watch")(run)


def run(config: ConfigFile = None) -> None:
    """The watch keeps the events of all router replicas for 30 days, for `hubex trace` and the
    overview page. It also works out whether each client receives its messages, and has senders
    notified of overdue cases. Its HTTP pages need a token.

    Run one watch for each hub, and a standby on another machine. Either may be killed at any time.
    """
    # SQLite and the HTTP server are loaded for this command only.
    from router.status.http import HttpServer
    from watch.process.pages import MOST_CONNECTIONS, REQUEST_SECONDS
    from watch.process.run import watch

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
