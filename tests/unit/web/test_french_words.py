"""Tests that the French texts use the glossary's one word for each thing."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]
FRENCH_FILES = (
    *("docs/fr/*", "docs/start/premiers-pas.md", "web/pages/**/*.js", "web/sandbox/**/*.js"),
    *("web/sandbox/**/*.py", "web/sandbox/**/*.html", "demo/*.py", "examples/[Cc]lient.*"),
)
SYNONYMS = re.compile(r"\b(?:boîte|salle|répartiteur|essai|[Ee]xpéditeur)s?\b(?!-)")


def test_no_french_text_uses_a_synonym_of_a_glossary_word() -> None:
    files = [file for pattern in FRENCH_FILES for file in ROOT.glob(pattern)]
    found = {file.name: SYNONYMS.findall(file.read_text()) for file in files}
    assert len(files) > 100
    assert {name: words for name, words in found.items() if words} == {}


def test_the_french_troubleshooting_page_mentions_the_missing_certificate_alert_and_amqps() -> None:
    page = (ROOT / "docs/fr/premier-jour.md").read_text()
    assert "alert certificate required" in page
    assert "`amqps://`" in page
