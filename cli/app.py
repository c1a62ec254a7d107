"""The console script `hubex`. Each word after it has a file of its name in this folder, with
`register(app)`.

Only the file of the command that is called is loaded, so that no command waits for the imports of
the others.
"""

import sys
from collections.abc import Callable
from importlib import import_module
from importlib.metadata import version as installed
from io import TextIOWrapper
from typing import Annotated, Any, Final

import typer
from typer.core import TyperGroup

from cli.parts.terminal import say

COMMANDS: Final = {
    "To begin": ("demo", "local"),
    "For editors of control-room software": (
        "validate",
        "convert",
        "send",
        "recv",
        "recette",
        "specs",
        "asyncapi",
    ),
    "For operators: run the hub": ("run", "watch", "ihm", "topology", "clients", "pki", "schemas"),
    "For operators: find out what happens": ("health", "trace", "route", "parked"),
    "For developers of hubex": ("test", "bench"),
}
"""The commands by who uses them, as `hubex --help` shows them."""


def groups() -> list[str]:
    """Return the names of all commands."""
    return [name for names in COMMANDS.values() for name in names]


class _InOrder(TyperGroup):
    """Lists the commands in the order and under the headings of `COMMANDS`."""

    def list_commands(self, ctx: Any) -> list[str]:
        for heading, names in COMMANDS.items():
            for name in self.commands.keys() & names:
                self.commands[name].rich_help_panel = heading  # type: ignore[attr-defined]
        return [name for name in groups() if name in self.commands]


def assemble(arguments: list[str]) -> typer.Typer:
    """Build the command line with only the command that the arguments name, or else with all
    commands."""
    app = typer.Typer(
        cls=_InOrder,
        no_args_is_help=True,
        add_completion=False,
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"]},
        help=HELP,
    )
    # Without a callback, an application with one command would have no command names.
    app.callback()(_options)
    names = groups()
    for name in [argument for argument in arguments[:1] if argument in names] or names:
        import_module(f"cli.{name}").register(app)
    return app


def add_group(app: typer.Typer, name: str, help: str, *commands: Callable[..., None]) -> None:
    """Add `hubex <name>` with these subcommands, each named after its function without a final
    `_`."""
    group = typer.Typer(no_args_is_help=True, help=help)
    for command in commands:
        group.command(command.__name__.rstrip("_"))(command)
    app.add_typer(group, name=name)


def _tell_version(asked: bool) -> None:
    if asked:
        say(f"hubex {installed('hubex')}")
        raise typer.Exit


def _options(
    version: Annotated[
        bool,
        typer.Option(
            "--version", help="Show the version and exit.", is_eager=True, callback=_tell_version
        ),
    ] = False,
) -> None:
    """Accept the options that come before a command."""


HELP = "hubex: a message hub for emergency services, on RabbitMQ."


def main() -> None:
    """Run the console script."""
    # A character that the terminal lacks must not end a command.
    if isinstance(sys.stdout, TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")
    assemble(sys.argv[1:])()
