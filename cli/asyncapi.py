"""`hubex asyncapi`: prints the hub's protocol in a form that tools can read."""

import asyncio
from typing import Annotated

import orjson
import typer

from cli.parts.fail import fail, failing, unknown
from cli.parts.files import PackName, put
from cli.parts.models import models_of
from cli.parts.settings import ConfigFile, settings_of
from clientlib.connect import ClientError, directory_in_force
from router.directory.file import listed_content
from web.sandbox.specs.asyncapi import document


def register(app: typer.Typer) -> None:
    app.command()(asyncapi)


def asyncapi(
    pack: PackName = "v3",
    client: Annotated[
        str, typer.Option(metavar="ID", help="Use this client's own queue names and routing keys.")
    ] = "",
    config: ConfigFile = None,
) -> None:
    """The document has the servers, queues and routing keys, every message with its schema and an
    example, and the error codes.
    """
    with failing(ClientError):
        settings = settings_of(config, required=bool(client))
        content = (
            asyncio.run(directory_in_force(settings)).content
            if client
            else listed_content(settings)
        )
    clients = {each.id: each for each in content.clients}
    if client and client not in clients:
        fail(unknown("the hub has no client", client, clients))
    made = document(models_of(pack, config), settings, content.vhosts, clients.get(client))
    put(orjson.dumps(made, option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE))
