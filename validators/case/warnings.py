"""Formats one file's contradictions as warnings, for the check page and `hubex validate`."""

from typing import Final

from validators import Lang, Pack
from validators.case.fold import contradictions_within
from validators.documents import Document
from validators.xml.paths import element_path

MAX_WARNINGS: Final = 100


def contradictions_in(
    document: Document, pack: Pack, now_seconds: float, lang: Lang, *, is_rootless: bool = False
) -> list[dict[str, str]]:
    """Return the `path`, `rule` and `message` of each contradiction in a valid document.

    An invalid document gets no warnings, and a valid one at most `MAX_WARNINGS`. The paths match
    the file: they are XPath for XML, and lack the content's root element if the JSON file
    `is_rootless`.
    """
    if document.faults:
        return []
    message = document.value

    def path_in_file(path: str) -> str:
        if document.format == "xml":
            return element_path(path, pack.manifest.envelope.root if document.whole else "")
        return path.replace(f".{next(iter(message))}", "", 1) if is_rootless else path

    return [
        {
            "path": path_in_file(each.path),
            "rule": each.rule,
            "message": each.fr if lang == "fr" else each.en,
        }
        for each in contradictions_within(message, now_seconds, pack)[:MAX_WARNINGS]
    ]
