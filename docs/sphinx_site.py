"""A Sphinx extension that adds what only the site needs, so that the pages stay plain Markdown."""

import re
from typing import Any

from sphinx.application import Sphinx

LISTED_PAGE = re.compile(r"^- \[[^]]+]\(([^)#]+)\.md\)", re.MULTILINE)
CHANGELOG = "```{include} ../../CHANGELOG.md\n:relative-docs: docs/\n```\n"


def build_menu(text: str, *options: str) -> str:
    """Return the directive that puts the pages of a list of links into the site's menu."""
    return "\n".join(
        ("", "```{toctree}", ":hidden:", *options, *LISTED_PAGE.findall(text), "```\n")
    )


def adapt_page(app: Sphinx, page: str, source: list[str]) -> None:
    """Make the menu from the index and the groups of guides, and bring in the changelog."""
    if page == "index":
        introduction, _, all_pages = source[0].partition("\n## All pages\n")
        source[0] = introduction
        for section in all_pages.split("\n### ")[1:]:
            caption, _, links = section.partition("\n")
            source[0] += build_menu(links, f":caption: {caption}")
    elif page.startswith("how-to/groups/"):
        source[0] += build_menu(source[0])
    elif page == "reference/changelog":
        source[0] = CHANGELOG
    else:
        # Sphinx cannot link to a page outside its folder.
        source[0] = source[0].replace("](../../CHANGELOG.md", "](../reference/changelog.md")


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
    app.connect("source-read", adapt_page)
    app.connect("html-page-context", set_language)
    # After the theme has made its menu.
    app.connect("html-page-context", rank_menu_headings, priority=900)
    app.connect("doctree-resolved", bind_french_punctuation)
