"""A Sphinx extension that fills in what the site takes from the code. None of it is committed.

A Markdown page asks for an entry of `TABLES` with a placeholder line that matches `PLACE`. Whoever
reads the page's source, for example on GitHub, sees the placeholder instead.
"""

import re
import subprocess
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import typer
from sphinx.application import Sphinx

from cli.app import COMMANDS, assemble
from cli.parts.examples import EXAMPLES
from cli.parts.help import describe_parameter
from docs.tables import shared_fields, values
from router.observe.catalogue import METRICS
from router.settings.config import config_reference
from web.sandbox.specs.documents import list_error_codes, with_french_error_codes

ROOT = Path(__file__).parents[2]
PLACE = re.compile(r"^\*The site's build fills this in: `(\w+)`\.\*$", re.MULTILINE)


def escape(text: str) -> str:
    """Keep Markdown from reading `<name>` or `*` outside of code as markup."""
    return re.sub(r"(`[^`]*`)|[<*]", lambda found: found[1] or "\\" + found[0], text)


def list_settings() -> str:
    sections = defaultdict(list)
    for key, default, meaning in config_reference():
        sections[key.partition(".")[0]].append(f"- `{key}` = `{default}`<br>{escape(meaning)}\n")
    return "\n".join(f"### `[{name}]`\n\n{''.join(keys)}" for name, keys in sections.items())


def list_metrics() -> str:
    return "".join(
        f"- `{metric.name}` "
        f"({', by '.join((metric.kind, *metric.labels))})<br>{escape(metric.meaning)}\n"
        for metric in METRICS
    )


def describe_command(name: str, command: Any) -> Iterator[str]:
    """Yield the help of a command, or of each command of a group."""
    if hasattr(command, "commands"):
        if command.invoke_without_command:
            yield from write_help(name, command)
        for word, inner in command.commands.items():
            yield from describe_command(f"{name} {word}", inner)
    elif not command.hidden:
        yield from write_help(name, command)


def write_help(name: str, command: Any) -> Iterator[str]:
    yield f"\n### {name}\n\n{escape(command.help or '')}\n"
    for parameter in command.params:
        if not parameter.hidden:
            usage, meaning = describe_parameter(parameter)
            yield f"- `{usage}` {escape(meaning)}"
    yield f"\nExample: `{EXAMPLES[name]}`"


def list_commands() -> str:
    commands = vars(typer.main.get_command(assemble([])))["commands"]
    lines = []
    for heading, names in COMMANDS.items():
        lines.append(f"\n## {heading}")
        for name in names:
            lines += describe_command(f"hubex {name}", commands[name])
    return "\n".join(lines)


def list_citations() -> str:
    """Link to each page and section that a file of the repository cites.

    Sphinx then fails if a cited page or section does not exist.
    """
    search = [
        "git",
        "grep",
        "--no-index",
        "--exclude-standard",
        "-IoE",
        r"docs/[a-z0-9/-]+\.md(#[a-z0-9_-]+)?",
    ]
    citing = defaultdict(set)
    for line in subprocess.check_output(search, cwd=ROOT, text=True).splitlines():
        file, _, place = line.partition(":docs/")
        citing[place].add(f"`{file}`")
    return "".join(
        f"- [{place}](../{place}): {', '.join(sorted(citing[place]))}\n" for place in sorted(citing)
    )


TABLES = {
    "settings": list_settings,
    "metrics": list_metrics,
    "error_codes": lambda: list_error_codes("en"),
    "commands": list_commands,
    "citations": list_citations,
    "shared_fields": shared_fields.build_lists,
    "converted_values": values.build_table,
}


def fill_in(app: Sphinx, page: str, source: list[str]) -> None:
    source[0] = PLACE.sub(lambda found: TABLES[found[1]](), with_french_error_codes(source[0]))


def is_french(page: str) -> bool:
    return page.startswith("fr/") or page == "start/premiers-pas"


def set_language(
    app: Sphinx, page: str, template: str, context: dict[str, Any], tree: object
) -> None:
    """Declare the French pages as French, so that browsers and screen readers treat them so."""
    if is_french(page):
        context["language"] = "fr"


def bind_french_punctuation(app: Sphinx, tree: Any, page: str) -> None:
    """Put a no-break space before a French colon or semicolon, so that no line begins with one.

    Code stays as it is."""
    if not is_french(page):
        return
    for text in list(tree.findall(lambda node: node.tagname == "#text")):
        if text.parent.tagname not in ("literal", "literal_block", "raw"):
            text.parent.replace(
                text, type(text)(re.sub(r" (?=[:;?!])", "\N{NO-BREAK SPACE}", text))
            )


def rank_menu_headings(
    app: Sphinx, page: str, template: str, context: dict[str, Any], tree: object
) -> None:
    """Give the menu's headings the level that screen readers need, and that Sphinx leaves out."""
    menu = context["furo_navigation_tree"]
    context["furo_navigation_tree"] = menu.replace(
        'role="heading"', 'role="heading" aria-level="2"'
    )


def setup(app: Sphinx) -> None:
    app.connect("source-read", fill_in)
    app.connect("html-page-context", set_language)
    # After the theme has made its menu.
    app.connect("html-page-context", rank_menu_headings, priority=900)
    app.connect("doctree-resolved", bind_french_punctuation)
