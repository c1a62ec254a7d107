"""Renders an acceptance report as one HTML file or as JUnit XML, from `view.summarise`."""

from base64 import b64encode
from datetime import datetime
from hashlib import sha256
from importlib.metadata import version
from io import BytesIO
from math import inf
from pathlib import Path
from typing import Any, Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from junitparser import Error, Failure, JUnitXml, TestCase, TestSuite

from clientlib.display import printable, short_name
from validators import Lang
from web.sandbox.recette.confirmation import Confirmation, ConfirmationState
from web.sandbox.recette.verdicts import RecetteVerdict
from web.sandbox.recette.view import View, describe_book

_SCRIPT: Final = 'document.querySelector("button").onclick = () => print();'
POLICY: Final = (
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'; "
    "base-uri 'none';"
    f" script-src 'sha256-{b64encode(sha256(_SCRIPT.encode()).digest()).decode()}'"
)
"""The report's Content-Security-Policy, which allows the file's inline style and script."""
_ENGLISH_VERDICTS: Final = {
    "conforme": "passed",
    "avec réserves": "passed with reservations",
    "sans contrôle visuel": "nobody has looked",
    "non conforme": "failed",
    "incomplet": "not finished",
}
_CONFIRMATION: Final = ("Confirmation d'un rapport", "Confirmation of a report")
_SANDBOX_FOLDER: Final = Path(__file__).parents[1]
_TEMPLATES: Final = Environment(
    loader=FileSystemLoader([_SANDBOX_FOLDER, _SANDBOX_FOLDER.parent]),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
)


def name_verdict(verdict: str, lang: Lang) -> str:
    """Return a verdict's French name, and in English also its meaning."""
    return verdict if lang == "fr" else f"{verdict} ({_ENGLISH_VERDICTS[verdict]})"


def title_of(report: View) -> str:
    """Return the report's title (day, client, and case or book), by which browsers name the PDF."""
    runs = report["runs"]
    what = runs[0]["label"] if len(runs) == 1 else f"recette {report['book']['name']}"
    what = f"(cahier de l'éditeur) {what}" if report["book"]["supplier"] == "guest" else what
    words = _plain(what).translate(dict.fromkeys(map(ord, '·/\\:*?"<>|'), " ")).split()
    return " ".join(
        (
            _time(max(run["started_at"] for run in runs), "%Y-%m-%d"),
            short_name(report["client"]),
            *words,
        )
    )


def as_html(report: View, lang: Lang) -> str:
    """Render the summary and the differences. Correct values appear only in the JSON report."""
    noted = [
        (run, steps) for run in report["runs"] if (steps := [*filter(_is_noteworthy, run["steps"])])
    ]
    unchecked = [(run, checks) for run in report["runs"] if (checks := _checks_not_made(run))]
    return _render(
        "report", lang, title=title_of(report), report=report, noted=noted, unchecked=unchecked
    )


def as_confirmation(issued: Confirmation, standing: ConfirmationState, lang: Lang) -> str:
    """Render the page that confirms a report, or says why the hub does not."""
    return _render(
        "confirmation",
        lang,
        title=_CONFIRMATION[lang == "en"],
        issued=issued,
        book=describe_book(issued.edition, lang),
        standing=standing,
        is_played=standing.waits_until == inf,
    )


def as_id_form(unknown_id: str, lang: Lang) -> str:
    """Render the page that asks for a report's id, after an unknown one or after ""."""
    return _render("id_form", lang, title=_CONFIRMATION[lang == "en"], unknown_id=unknown_id)


def _render(name: str, lang: Lang, **values: Any) -> str:
    return _TEMPLATES.get_template(f"recette/{name}.html").render(
        lang=lang,
        say=lambda french, english: english if lang == "en" else french,
        name_verdict=name_verdict,
        time=_time,
        version=version("hubex"),
        script=_SCRIPT,
        **values,
    )


def _is_noteworthy(step: View) -> bool:
    """Return whether a step has begun and did not simply pass at the first attempt."""
    is_plain = (
        step["verdict"] == RecetteVerdict.RIGHT and not step["remarks"] and step["number"] == 1
    )
    return bool(step["began_at"]) and not is_plain


def _checks_not_made(run: View) -> list[str]:
    """Return the manual checks that the book asks for and that no tester has marked."""
    values = (value for step in run["steps"] for value in step["values"])
    return [
        value["label"] for value in values if value["path"].startswith("#") and not value["mark"]
    ]


def as_junit(report: View) -> bytes:
    """Render JUnit XML, with a suite for each case and a test for each step.

    A wrong step is reported as a failure, and an incomplete step as an error.
    """
    suites = JUnitXml(f"{title_of(report)}: {report['verdict']}")
    for run in report["runs"]:
        suite = TestSuite(_plain(f"{run['category']}: {run['label']:.200}"))  # each test repeats it
        suite.timestamp = _time(run["started_at"], "%Y-%m-%dT%H:%M:%S")
        for name, text in (
            ("verdict", run["verdict"]),
            ("pack", run["pack"]),
            ("book", run["book"]["sha256"]),
        ):
            suite.add_property(name, str(text))
        suite.add_property("report", report["id"])
        suite.add_property("book_origin", _plain(run["book"]["origin"]))
        suite.add_testcases([_test(suite.name, step) for step in run["steps"]])
        suites.add_testsuite(suite)
    suites.update_statistics()  # type: ignore[no-untyped-call]
    written = BytesIO()
    suites.write(written)
    return written.getvalue()


def _lines_with(verdict: RecetteVerdict, step: View) -> list[str]:
    values = [value for value in step["values"] if value["verdict"] == verdict]
    return [line for value in values for line in lines_of(value)]


def _test(case_name: str, step: View) -> TestCase:
    seconds = max(0.0, step["ended_at"] - step["began_at"])
    test = TestCase(
        _plain(f"{step['id']} {step['type']} {step['model']}"), case_name, round(seconds, 3)
    )
    wrong = _lines_with(RecetteVerdict.WRONG, step)
    if step["verdict"] == RecetteVerdict.WRONG:
        failure = Failure(wrong[0], RecetteVerdict.WRONG.value)
        failure.text = "\n".join(wrong)
        test.result = [failure]
    elif step["verdict"] == RecetteVerdict.INCOMPLETE:
        test.result = [Error(_what_is_missing(step), RecetteVerdict.INCOMPLETE.value)]
    close = _lines_with(RecetteVerdict.CLOSE, step)
    if notes := [*origin_of(step), *close, *(_plain(remark["text"]) for remark in step["remarks"])]:
        test.system_out = "\n".join(notes)
    return test


def _what_is_missing(step: View) -> str:
    """Say why a step is incomplete."""
    if not step["ended_at"]:
        return "the software has not done this step"
    if step["supplier"] == "page":
        return "the page has done this step, not the software"
    return "the software has done this step, but the tester's ratings or comments are missing"


def origin_of(step: View) -> list[str]:
    """Describe who sent a step's message and its answer, any cut, and a strict comparison."""
    cut = step.get("cut") or {"text": ""}  # a hub of release 5.0.0 does not say
    said = (
        ("", cut["text"]),
        ("message ", step["sent_by"]),
        ("ack ", step["answered_by"]),
        ("", step["strict"]),
    )
    return [what + words for what, words in said if words]


def lines_of(value: View) -> list[str]:
    """Describe a failed value in lines of text: its path, what was expected and what came."""
    sentence = (
        value["label"]
        if value["kind"] == "fault" or not value["path"].startswith("$")
        else value["why"]
    )
    lines = [
        text for text in (value["path"] if value["path"].startswith("$") else "", sentence) if text
    ]
    if value["path"].startswith("$"):
        if value["kind"] != "contradiction" or value["due_text"]:
            lines.append(f"  due       {_marked(value, 'due')}")
        if value["kind"] != "shown":
            lines.append(f"  received  {_marked(value, 'received')}")
    if value["kind"] == "surplus":
        lines.append(f"  received  {value['received_text']}")
    if value["comment"]:
        lines.append(f"  comment   {value['comment']}")
    return [_plain(line) for line in lines]


def _marked(value: View, side: str) -> str:
    pieces = (f"[{text}]" if differs else text for text, differs in value[f"{side}_pieces"])
    return "".join(pieces) or value[f"{side}_text"] or "(nothing)"


def _plain(text: str) -> str:
    """Escape a text to one line that XML can hold, keeping line breaks visible as `\\n`."""
    return printable(text.replace("\n", "\\n").replace("\ufffe", "?").replace("\uffff", "?"))


def _time(seconds: float, form: str = "%Y-%m-%d %H:%M:%S %z") -> str:
    return datetime.fromtimestamp(seconds).astimezone().strftime(form)
