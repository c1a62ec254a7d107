"""`hubex route`: shows what the hub would do with a message, without sending it."""

import asyncio
from datetime import datetime
from typing import Annotated

import typer

from admin.route import describe_message, describe_route, publisher_of
from cli.parts.fail import fail, failing
from cli.parts.files import ModelName, content_of
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import print_table, say
from clientlib.connect import ClientError, directory_in_force
from clientlib.display import printable
from clientlib.language import locale_language
from clientlib.message_file import MessageFile
from router.directory.rules import rules_of_all_vhosts
from router.settings.pack_cache import PackCache
from validators import Fault, sentence


def register(app: typer.Typer) -> None:
    app.command()(route)


def route(
    sender: Annotated[
        str,
        typer.Option(
            "--from", metavar="ID", help="The sender: a client, or a party behind a partner hub."
        ),
    ],
    recipient: Annotated[str, typer.Option("--to", metavar="ID", help="The recipient.")],
    file: Annotated[
        str | None,
        typer.Argument(
            metavar="[FILE]", help="A message or a bare use case, JSON or XML; - is standard input."
        ),
    ] = None,
    vhost: Annotated[
        str,
        typer.Option(
            help="The vhost on which the message is sent; by default each vhost of the sender."
        ),
    ] = "",
    model: ModelName = None,
    config: ConfigFile = None,
) -> None:
    """The answer is the inbox, with the conversion and the fields that it loses, or else the
    refusal and the rule behind it. For this check the message gets a new id, new dates, and the
    given sender and recipient.

    The exit code is 0 if the message would be delivered from at least one vhost, and otherwise 1.
    """
    with failing(ClientError):
        settings = settings_of(config)
        body = None if file is None else content_of(file, settings.delivery.max_message_bytes)
        if isinstance(body, Fault):
            say(f"refused: {sentence(body, locale_language())}")
            raise typer.Exit(1)
        message = None if body is None else MessageFile(body, model)
        version = asyncio.run(directory_in_force(settings))
        all_rules = rules_of_all_vhosts(settings, version, PackCache(settings.packs.folder))
        passes = []
        for rules in all_rules.values():
            client = publisher_of(rules, sender)
            if client is None or vhost not in ("", rules.vhost):
                continue
            if message is None:
                answer = describe_route(rules, client, sender, recipient)
            else:
                answer = describe_message(
                    rules, client, sender, recipient, message, datetime.now().astimezone()
                )
            say(f"sent on {rules.vhost} ({rules.directory.perimeter.name}, {rules.pack.name})")
            blocked = [("refused", f"{client.id} is blocked: it cannot connect")] * client.blocked
            print_table(
                [("", label, printable(text)) for label, text in blocked or answer.facts],
                wrap_last=True,
            )
            passes.append(answer.passes and not blocked)
    if not passes:
        fail(f"{sender} cannot send on {vhost or 'any vhost'}: see `hubex clients list`")
    raise typer.Exit(0 if any(passes) else 1)
