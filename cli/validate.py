"""`hubex validate`: checks message files against a model pack, without a broker."""

import sys
import time
from typing import Annotated, Any, Final, Literal

import orjson
import typer

from cli.parts.batch import FileReport, run_batch
from cli.parts.files import (
    Files,
    Language,
    ModelName,
    PackName,
    chosen,
    failure_line,
    printed,
    read_file,
    size_limit,
)
from cli.parts.settings import ConfigFile
from cli.parts.terminal import fit
from clientlib.language import locale_language
from validators import Fault
from validators.case.warnings import contradictions_in
from validators.documents import Document, judge, refused_unread, validation_result
from validators.sentences import Lang, sentence

Output = Annotated[
    Literal["text", "json"],
    typer.Option("--format", help="The format of the output. json prints one line for each file."),
]

_WORDS: Final = {
    "fr": {
        "valid": "valide",
        "refused": "refusé",
        "unread": "illisible",
        "warning": "avertissement : ",
    },
    "en": {"valid": "valid", "refused": "refused", "unread": "unreadable", "warning": "warning: "},
}


def register(app: typer.Typer) -> None:
    app.command()(validate)


def validate(
    files: Files,
    pack: PackName = "v3",
    lang: Language = None,
    output: Output = "text",
    model: ModelName = None,
    config: ConfigFile = None,
) -> None:
    """A file holds a whole message, or only the body of a use case ({"createCase": …}, or a bare
    XML root). Every error is listed. Codes that are not in their code list, and fields that
    contradict each other, are only warnings. A file above the hub's size limit is refused unread.
    Many files are checked on all cores, and reported in the given order.

    The exit code is 0 if all files are valid, and 1 if one is not. It is 2 for a usage error or an
    unreadable file; the other files are still checked.
    """
    lang = lang or locale_language()
    judging, rootless = chosen(pack, config, model)
    limit_bytes = size_limit(config)
    write = _json if output == "json" else _text
    encoding = sys.stdout.encoding if sys.stdout and output == "text" else "utf-8"

    def check(file: str) -> FileReport:
        try:
            body = read_file(file, limit_bytes)
        except OSError as error:
            text = write(file, None, [], lang)
            return FileReport(2, [failure_line(file, error)], text.encode(encoding, "replace"))
        document = (
            refused_unread(body) if isinstance(body, Fault) else judge(judging, body, rootless)
        )
        contradictions = contradictions_in(
            document, judging, time.time(), lang, is_rootless=rootless is not None
        )
        text = write(file, document, contradictions, lang)
        return FileReport(1 if document.faults else 0, (), text.encode(encoding, "replace"))

    raise typer.Exit(run_batch(files, check, lambda report: report))


def _json(
    file: str, document: Document | None, contradictions: list[dict[str, str]], lang: Lang
) -> str:
    unread = {"path": "$", "rule": "file", "message": _WORDS[lang]["unread"]}
    none = {"valid": False, "model": None, "errors": [unread], "warnings": []}
    shown: dict[str, Any] = {
        "file": printed(file),
        **(none if document is None else validation_result(document, lang)),
    }
    shown["warnings"] += contradictions
    return orjson.dumps(shown, option=orjson.OPT_APPEND_NEWLINE).decode()


def _text(
    file: str, document: Document | None, contradictions: list[dict[str, str]], lang: Lang
) -> str:
    words = _WORDS[lang]
    colon = " : " if lang == "fr" else ": "
    if document is None:
        verdict = words["unread"]
        lines = []
    else:
        verdict = ", ".join((words["refused" if document.faults else "valid"], *document.models))
        warnings = [words["warning"] + sentence(warning, lang) for warning in document.warnings]
        warnings += [
            f"{words['warning']}{each['path']}{colon}{each['message']}" for each in contradictions
        ]
        lines = [*(sentence(fault, lang) for fault in document.faults), *warnings]
    return fit("\n    ".join([f"{printed(file)}{colon}{verdict}", *lines])) + "\n"
