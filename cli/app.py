"""The console script `hubex`.

Each command has a file of the same name in this folder, with a function `register(app)`. Only the
file of the command that is called is loaded, so that no command waits for the imports of the
others.
"""

import gc
import sys
from collections.abc import Callable, Iterable
from importlib import import_module
from io import TextIOWrapper
from typing import Annotated, Final

import typer

from cli.parts.help import Group, use_plain_help
from cli.parts.terminal import say

COMMANDS: Final = {
    "To begin": ("demo", "local"),
    "For vendors of control-room software": (
        "validate",
        "convert",
        "send",
        "recv",
        "recette",
        "specs",
        "asyncapi",
    ),
    "For operators: run the hub": ("run", "watch", "ihm", "topology", "clients", "pki", "schemas"),
    "For operators: find out what happens": ("health", "trace", "report", "route", "parked"),
    "For developers of hubex": ("test", "bench"),
}
"""The commands, grouped by audience, as `hubex --help` shows them."""


def groups() -> list[str]:
    """Return the names of all commands."""
    return [name for names in COMMANDS.values() for name in names]


class _TopLevel(Group):
    """Lists the commands in the order and under the headings of `COMMANDS`."""

    def headings(self) -> dict[str, list[str]]:
        return {
            heading: [name for name in names if name in self.commands]
            for heading, names in COMMANDS.items()
        }


def assemble(arguments: list[str]) -> typer.Typer:
    """Build the command line with only the command that the first argument names.

    If that argument names no command, all commands are loaded.
    """
    app = typer.Typer(
        cls=_TopLevel,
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
    use_plain_help(app)
    return app


def add_group(
    app: typer.Typer, name: str, help: str, commands: Iterable[Callable[..., None]]
) -> None:
    """Add the command `hubex <name>` with these subcommands.

    Each subcommand is named after its function, without a final `_`.
    """
    group = typer.Typer(no_args_is_help=True, help=help)
    for command in commands:
        group.command(command.__name__.rstrip("_"))(command)
    app.add_typer(group, name=name)


def _print_version(asked: bool) -> None:
    if asked:
        from importlib.metadata import version as installed  # slow to import

        say(f"hubex {installed('hubex')}")
        raise typer.Exit


def _options(
    version: Annotated[
        bool,
        typer.Option(
            "--version", help="Show the version and exit.", is_eager=True, callback=_print_version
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
    # Modules are never garbage, and scanning them would take a quarter of a short command's time.
    gc.disable()
    app = assemble(sys.argv[1:])
    gc.freeze()
    gc.enable()
    app()
