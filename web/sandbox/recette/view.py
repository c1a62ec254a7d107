"""Turns runs into JSON with labels in one language, for the page, the terminal and the reports."""

import re
from collections import Counter
from collections.abc import Sequence
from functools import cache
from math import inf
from pathlib import Path
from typing import Any, Final

from msgspec.structs import asdict

from admin.models.fields import Models
from validators import Lang
from web.sandbox.recette import cuts, step_content
from web.sandbox.recette.book import Edition, RecetteStep
from web.sandbox.recette.confirmation import Confirmation
from web.sandbox.recette.run import Attempt, Remark, Run
from web.sandbox.recette.texts import difference
from web.sandbox.recette.values import CASE, Mark, Value, ValueOutcome, leaves
from web.sandbox.recette.verdicts import (
    RecetteVerdict,
    fixed_at,
    is_given_up,
    verdict_of,
    verdict_of_step,
    verdict_of_value,
    worst,
)

View = dict[str, Any]

MOST_CHARACTERS: Final = 4000
_PART: Final = re.compile(r"\.([^.\[]*)(?:\[(\d+)\])?")
_TRUTH: Final = {"fr": ("non", "oui"), "en": ("no", "yes")}
_SUPPLIERS: Final = {
    "hubex": ("livré avec hubex", "shipped with hubex"),
    "operator": ("fourni par l'équipe du hub", "supplied by the hub's team"),
    "guest": (
        "apporté par l'éditeur ({}), pas par le hub",
        "brought by the vendor ({}), not by the hub",
    ),
    "robot": ("par le robot du hub", "by the hub's robot"),
    "software": ("par le logiciel de l'éditeur", "by the vendor's software"),
    "page": ("par la page, pas par le logiciel", "by the page, not by the software"),
    "": ("d'origine non enregistrée", "of unrecorded origin"),
}
_EARLIER: Final = ("Lors d'une tentative précédente : ", "In an earlier attempt: ")
_STRICT: Final = (
    "Comparaison stricte : espaces, apostrophes et forme des accents comptent.",
    "Strict comparison: blanks, apostrophes and the form of accents count.",
)


@cache
def models_in(folder: Path) -> Models:
    return Models(folder)


@cache
def _labels_of(models: Models, nomenclature: str) -> dict[str, str]:
    return models.codes_of(nomenclature)


def describe_book(edition: Edition, lang: Lang) -> View:
    """Return a book's identity as JSON, with a phrase that says who supplied it."""
    origin = _SUPPLIERS[edition.supplier][lang == "en"].format(edition.guest).replace(" ()", "")
    return {"key": edition.key, **asdict(edition), "origin": origin}


def describe(run: Run, models: Models, lang: Lang) -> View:
    """Return a run in the JSON form of docs/reference/acceptance-book.md#the-api."""
    steps = [_step(run, at, models, lang) for at in range(len(run.attempts))]
    names = (
        "id client partner vhost pack number at is_attended is_closed software connected_as people"
    ).split()
    return {
        **{name: getattr(run, name) for name in (*names, "started_at", "changed_at")},
        "book": describe_book(run.edition, lang),
        "category": run.case.category,
        "label": run.case.label,
        "description": run.case.description,
        "case_id": run.ids.get(CASE, ""),
        "verdict": verdict_of(run),
        "is_given_up": is_given_up(run),
        "fixed_at": None if fixed_at(run) == inf else fixed_at(run),
        "steps": steps,
    }


def summarise(runs: Sequence[View], issued: Confirmation, address: str) -> View:
    """Return the JSON report about some runs of one book. `address` is the pages' base URL."""
    steps = [step for run in runs for step in run["steps"]]
    values = [value for step in steps for value in step["values"]]

    fixed = [run["fixed_at"] for run in runs]

    def count(views: Sequence[View]) -> dict[str, int]:
        found = Counter(view["verdict"] for view in views)
        return {verdict.value: found[verdict] for verdict in reversed(RecetteVerdict)}

    def each(name: str) -> list[str]:
        return list(dict.fromkeys(run[name] for run in runs if run[name]))

    return {
        "id": issued.id,
        "issued_at": issued.issued_at,
        "hub": issued.hub,
        "confirmation": f"{address}/rapport/{issued.id}",
        "fixed_at": None if None in fixed else max(fixed),
        "verdict": worst(run["verdict"] for run in runs),
        "client": runs[0]["client"],
        "people": list(dict.fromkeys(person for run in runs for person in run["people"])),
        "software": each("software"),
        "connected_as": each("connected_as"),
        "packs": each("pack"),
        "book": runs[0]["book"] | {"cases": issued.cases_in_book},
        "cases": count(runs),
        "steps": count(steps),
        "steps_by_page": sum(step["supplier"] == "page" for step in steps),
        "values_compared": sum(
            value["kind"] in (ValueOutcome.EQUAL, ValueOutcome.DIFFERENT) for value in values
        ),
        "values_looked_at": sum(
            value["kind"] is ValueOutcome.SHOWN and bool(value["mark"]) for value in values
        ),
        "values_unseen": sum(
            value["kind"] is ValueOutcome.SHOWN and not value["mark"] for value in values
        ),
        "runs": runs,
    }


def _step(run: Run, at: int, models: Models, lang: Lang) -> View:
    step = run.case.steps[at]
    attempt = run.attempts[at]
    side = lang == "en"
    names = "began_at sent_at ended_at number message_ids answer_id supplier".split()
    sender = attempt.supplier if step.type == "send" else "robot"
    view = {
        **{
            name: getattr(step, name) or ""
            for name in ("id", "type", "label", "description", "model")
        },
        **{name: getattr(attempt, name) for name in names},
        "verdict": verdict_of_step(attempt, run.is_attended),
        "is_answer": step.is_answer,
        "sent_by": _SUPPLIERS[sender][side] if attempt.sent_at else "",
        "answered_by": _SUPPLIERS[attempt.supplier][side] if attempt.answer_id else "",
        "strict": _STRICT[side] if run.case.is_strict and step.type == "send" else "",
        "cut": _cut_of(step, attempt, lang) if step.cut else None,
        "values": [_value(value, run, at, models, lang) for value in attempt.values],
        "remarks": [_remark(each, run, at, lang) for each in attempt.remarks],
    }
    if at == run.at == run.awaited and not run.is_closed:
        example, _ = step_content.write(run, at)
        to_enter = [
            _value(value, run, at, models, lang)
            for value in step_content.values_to_show(run, at, example)
        ]
        view["awaited"] = {
            "kind": step.distribution_kind,
            "status": step.status,
            "example": example,
            "values": to_enter,
        }
    return view


def _cut_of(step: RecetteStep, attempt: Attempt, lang: Lang) -> View:
    """Describe the progress of a step with a cut. Its `at` is 0 until the hub has cut."""
    return {
        "at": attempt.cut.at if attempt.cut else 0.0,
        "text": cuts.describe(attempt.cut)[lang == "en"] if attempt.cut else "",
        "cases": cuts.CASES if step.type == "receive" else 0,
        "answered": len(attempt.answered),
    }


def _remark(remark: Remark, run: Run, at: int, lang: Lang) -> View:
    attempt = run.attempts[at]
    # Only a resend keeps a step's remarks, and it begins the step anew.
    was_resent = run.case.steps[at].type == "receive" and attempt.number > 1
    is_earlier = was_resent and remark.at < attempt.began_at
    prefix = _EARLIER[lang == "en"] if is_earlier else ""
    return {
        "at": remark.at,
        "text": prefix + remark.text[lang == "en"],
        "distribution_id": remark.distribution_id,
        "is_of_earlier_attempt": is_earlier,
    }


def _value(value: Value, run: Run, at: int, models: Models, lang: Lang) -> View:
    fields = models.by_name.get(run.case.steps[at].model or "", {})
    titles = []
    dotted = []
    field = None
    for name, index in _PART.findall(value.path)[1:]:
        dotted.append(name)
        field = fields.get(".".join(dotted))
        title = name
        if field is not None:
            title = field.english if lang == "en" else field.french
        titles.append(f"{title} {int(index) + 1}" if index else title)
    if len(titles) > 1 and dotted[-1] in ("label", "code"):  # "Motif", not "Libellé"
        titles[-2:] = [titles[-2] + " (code)" * (dotted[-1] == "code")]
    labels = (
        _labels_of(models, field.nomenclature) if field is not None and field.nomenclature else {}
    )
    why = value.why[lang == "en"]
    is_sentence = value.kind is ValueOutcome.FAULT or not value.path.startswith("$") and bool(why)
    due = _text(value.due, labels, lang)
    received = _text(value.received, labels, lang)
    is_spelled = (
        value.kind in (ValueOutcome.DIFFERENT, ValueOutcome.CONTRADICTION, ValueOutcome.FAULT)
        and due
        and received
    )
    due_pieces, received_pieces = difference(due, received) if is_spelled else ([], [])
    own_title = titles[-1] if titles else value.path.rpartition(".")[2]
    return {
        "path": value.path,
        "kind": value.kind,
        "group": "" if is_sentence else " › ".join(titles[:-1]),
        "label": why if is_sentence else own_title,
        "why": "" if is_sentence else why,
        "due": value.due,
        "received": value.received,
        "due_text": _cut(due),
        "received_text": _cut(received),
        "due_pieces": due_pieces,
        "received_pieces": received_pieces,
        "mark": value.mark,
        "comment": value.comment,
        "marked_by": value.marked_by,
        "needs_comment": value.mark in (Mark.CLOSE, Mark.WRONG) and not value.comment.strip(),
        "verdict": verdict_of_value(value, run.is_attended),
    }


def _text(value: Any, labels: dict[str, str], lang: Lang) -> str:
    if isinstance(value, dict | list):
        text = " · ".join(_text(leaf, labels, lang) for _, leaf in leaves(value, ("",)))
    elif isinstance(value, bool):
        text = _TRUTH[lang][value]
    else:
        text = "" if value is None else str(value)
        text = f"{labels[text]} ({text})" if labels.get(text, text) not in (text, "") else text
    return text


def _cut(text: str) -> str:
    return text if len(text) <= MOST_CHARACTERS else text[:MOST_CHARACTERS] + "…"
