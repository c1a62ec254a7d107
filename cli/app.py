"""The console script `hubex`.

Each command has a file of the same name in this folder, with a function `register(app)`. Only the
file of the command that is called is loaded, so that no command waits for the imports of the
others.
"""

import atexit
import gc
import sys
from collections.abc import Callable, Iterable
from importlib import import_module
from io import TextIOWrapper
from typing import Annotated, Any, Final

import typer

from cli.parts.help import Command, Group, use_plain_help

COMMANDS: Final = {
    "To begin": {
        "demo": "Start a private hub, and show a case on its way from a fire service to a SAMU.",
        "local": "Run a private RabbitMQ that only this machine can reach.",
    },
    "For vendors of control-room software": {
        "validate": "Check message files against a model pack.",
        "convert": "Convert messages to another format, model version or perimeter.",
        "send": "Publish a message as a client, and wait for the broker's confirm.",
        "recv": "Print the messages that arrive for a test client, and acknowledge them.",
        "recette": "Test a vendor's software against the acceptance book.",
        "specs": "Publish the specifications: models, codes, comparison, protocol.",
        "asyncapi": "Print the hub's interface as an AsyncAPI 3 document.",
    },
    "For operators: run the hub": {
        "run": "Run the hub's router.",
        "watch": "Run the watch, which tracks every message and its acknowledgement.",
        "ihm": "Serve the web pages: the operators' overview and search, and the test interface.",
        "topology": "Keep the broker's queues, users and rights in line with the directory.",
        "clients": (
            "Add, move, block and remove clients. Each change is logged in `audit.log`, beside "
            "the directory's file (`directory.file`)."
        ),
        "pki": (
            "Issue certificates for tests and pilots, check certificates, and fetch revocation "
            "lists."
        ),
        "schemas": "List, check, compare and import model packs.",
    },
    "For operators: find out what happens": {
        "health": (
            "Show whether the hub and each of its dependencies is UP, DEGRADED or DOWN, and why."
        ),
        "trace": "Show what happened to a message and to its answers, on any replica.",
        "report": (
            "Report on the service, or on the clients' errors, for a period within the last 400 "
            "days."
        ),
        "route": "Show where a message would go, without sending it.",
        "parked": "Inspect, replay or drop the messages that the hub could not deliver.",
    },
    "For developers of hubex": {
        "test": "Run the quick tests, or all tests in the given paths.",
        "bench": "Measure the hub on a private broker, or load-test a running hub.",
    },
}
"""The commands with their summaries, grouped by audience, as `hubex --help` shows them.

A command's own help is its summary, and then its function's docstring.
"""


def groups() -> list[str]:
    """Return the names of all commands."""
    return [name for names in COMMANDS.values() for name in names]


class _TopLevel(Group):
    """Lists the commands in the order and under the headings of `COMMANDS`."""

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        for summaries in COMMANDS.values():
            for name, summary in summaries.items():
                # A command that is not loaded is still listed, and suggested for a mistyped name.
                command = self.commands.setdefault(name, Command(name))
                command.help = f"{summary}\n\n{command.help or ''}".strip()

    def headings(self) -> dict[str, list[str]]:
        return {heading: list(names) for heading, names in COMMANDS.items()}


def assemble(arguments: list[str]) -> typer.Typer:
    """Build the command line for these arguments: only the first command that they name can run.

    Without arguments, all commands are loaded, for those who describe or check them.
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
    if arguments:
        names = [argument for argument in arguments if argument in names][:1]
    for name in names:
        import_module(f"cli.{name}").register(app)
    use_plain_help(app)
    return app


def add_group(app: typer.Typer, name: str, commands: Iterable[Callable[..., None]]) -> None:
    """Add the command `hubex <name>` with these subcommands.

    Each subcommand is named after its function, without a final `_`.
    """
    group = typer.Typer(no_args_is_help=True)
    for command in commands:
        group.command(command.__name__.rstrip("_"))(command)
    app.add_typer(group, name=name)


def _print_version(asked: bool) -> None:
    if asked:
        from importlib.metadata import version as installed  # slow to import

        from cli.parts.terminal import say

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
    app = assemble(sys.argv[1:] or ["--help"])
    gc.freeze()
    gc.enable()
    atexit.register(gc.freeze)  # for the modules that are imported later
    app()
