"""Prints `--help` as plain text that reads well at 80 columns.

typer's own help shows Python types (`<bool>`) and the line breaks of the docstrings. Here the first
paragraph of a command's help is its summary, every paragraph is wrapped anew, and the help ends
with the command's example from `examples.py`.
"""

import shutil
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

import typer
from typer.core import TyperCommand, TyperGroup

from cli.parts.examples import EXAMPLES
from cli.parts.terminal import echo

MAX_WIDTH: Final = 100
MIN_WIDTH: Final = 50
MAX_TERM_WIDTH: Final = 24
"""An option that is longer than this gets its description on the next line."""

PLACEHOLDERS: Final = {
    "--against": "WHAT",
    "--ca": "FILE",
    "--config": "FILE",
    "--config-map": "NAME",
    "--editor": "NAME",
    "--folder": "DIR",
    "--for": "NAME",
    "--forwarders": "NAMES",
    "--log": "FILE",
    "--only": "NAMES",
    "--out": "DIR",
    "--results": "DIR",
    "--root": "DIR",
    "--software": "TEXT",
}
"""The word that stands for an option's value, if the option has no `metavar`. By default it is N
for a number, and otherwise the option's name in capitals."""

Row = tuple[str, str]
"""A term (an argument, an option or a subcommand) and its description."""


class Command(TyperCommand):
    """A command that prints its help in our format."""

    def format_help(self, ctx: Any, formatter: Any) -> None:
        _print_help(self, ctx, {})


class Group(TyperGroup):
    """A command with subcommands that prints its help in our format."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Read `help COMMAND` as `COMMAND --help`."""
        if args[:1] == ["help"]:
            args = [*args[1:], "--help"]
        return super().parse_args(ctx, args)

    def headings(self) -> Mapping[str, Sequence[str]]:
        """Return the names of the subcommands under each heading of the help."""
        return {"Commands": list(self.commands)}

    def format_help(self, ctx: Any, formatter: Any) -> None:
        sections = {
            heading: [(name, _summary(self.commands[name])) for name in names]
            for heading, names in self.headings().items()
        }
        _print_help(self, ctx, sections)


def use_plain_help(app: typer.Typer) -> None:
    """Make all commands that are registered below `app` print their help in our format."""
    for command in app.registered_commands:
        command.cls = Command
    for group in app.registered_groups:
        group.cls = Group
        if group.typer_instance is not None:
            use_plain_help(group.typer_instance)


def describe_parameter(parameter: Any) -> Row:
    """Return how an argument or option is written, and its description with default and range."""
    notes = []
    if parameter.required and _is_option(parameter):
        notes.append("required")
    if isinstance(parameter.show_default, str):
        notes.append(f"default: {parameter.show_default}")
    elif parameter.show_default and _has_visible_default(parameter):
        notes.append(f"default: {_format_value(parameter.default)}")

    lowest = parameter.min
    highest = parameter.max
    if lowest is not None and highest is not None:
        notes.append(f"{_format_value(lowest)} to {_format_value(highest)}")
    elif lowest is not None:
        notes.append(f"at least {_format_value(lowest)}")
    if parameter.envvar:
        notes.append(f"environment: {parameter.envvar}")

    description = parameter.help or ""
    if notes:
        description += f" [{'; '.join(notes)}]"
    return _term(parameter), description.strip()


def _is_option(parameter: Any) -> bool:
    return bool(parameter.param_type_name == "option")


def _has_visible_default(parameter: Any) -> bool:
    default = parameter.default
    return not isinstance(default, bool) and default not in (None, "", (), [])


def _format_value(value: Any) -> str:
    if isinstance(value, float) and value.is_integer():
        return str(int(value))
    return str(getattr(value, "value", value))


def _term(parameter: Any) -> str:
    """Return a parameter as the user types it, such as `--config FILE` or `[LOGIN]`."""
    if not _is_option(parameter):
        name: str = parameter.metavar or parameter.name.upper()
        return name if parameter.required or name.startswith("[") else f"[{name}]"

    names = ", ".join(sorted([*parameter.opts, *parameter.secondary_opts], key=len))
    return names if parameter.is_flag else f"{names} {_placeholder(parameter)}"


def _placeholder(option: Any) -> str:
    if option.metavar:
        return str(option.metavar)
    value_type = option.type_descriptor
    if value_type.is_choice:
        return "|".join(map(_format_value, value_type.choices))
    if value_type.annotation in (int, float):
        return "N"
    name: str = option.opts[0]
    return PLACEHOLDERS.get(name, name.lstrip("-").upper())


def _paragraphs(command: Any) -> list[str]:
    return [" ".join(paragraph.split()) for paragraph in (command.help or "").split("\n\n")]


def _summary(command: Any) -> str:
    return _paragraphs(command)[0]


def _full_name(context: Any) -> str:
    """Return a name such as `hubex pki issue`, whatever the program's file is called."""
    return f"{_full_name(context.parent)} {context.info_name}" if context.parent else "hubex"


def _print_help(command: Any, context: Any, subcommands: Mapping[str, list[Row]]) -> None:
    """Print the help. Like typer's own formatter, this writes to standard output directly."""
    width = max(MIN_WIDTH, min(shutil.get_terminal_size().columns, MAX_WIDTH)) - 1
    name = _full_name(context)
    parameters = [parameter for parameter in command.get_params(context) if not parameter.hidden]
    arguments = [describe_parameter(each) for each in parameters if not _is_option(each)]
    options = [describe_parameter(each) for each in parameters if _is_option(each)]

    usage = ["Usage:", name, "[OPTIONS]", *(term for term, _ in arguments)]
    if subcommands:
        usage.append("[COMMAND]" if command.invoke_without_command else "COMMAND")
    blocks = [" ".join(usage)]
    blocks += ["\n".join(_wrap(paragraph, width)) for paragraph in _paragraphs(command)]
    for heading, rows in {"Arguments": arguments, **subcommands, "Options": options}.items():
        if rows:
            blocks.append("\n".join([f"{heading}:", *_format_rows(rows, width)]))
    blocks.append(f"Example:\n  {EXAMPLES[name]}")
    echo("\n\n".join(blocks))


def _format_rows(rows: list[Row], width: int) -> Iterator[str]:
    """Yield the lines of a table with the terms on the left and their descriptions on the right."""
    term_width = max((len(term) for term, _ in rows if len(term) <= MAX_TERM_WIDTH), default=0)
    for term, description in rows:
        if len(term) > term_width:
            yield f"  {term}"
            term = ""
        for line in _wrap(description, width - term_width - 4) or [""]:
            yield f"  {term:<{term_width}}  {line}".rstrip()
            term = ""


def _wrap(text: str, width: int) -> list[str]:
    """Wrap text between words only, so that options and paths stay whole."""
    return textwrap.wrap(text, width, break_long_words=False, break_on_hyphens=False)
