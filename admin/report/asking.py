"""Asks the watch's history for the counts and the errors of a period, of all clients or of some."""

import math
from collections.abc import Iterable, Sequence
from datetime import date, datetime
from difflib import get_close_matches
from typing import Final, get_args

from msgspec.structs import replace

from admin.report.figures import COUNTS, Blame, CountsReport, ErrorRow, ErrorsReport, Row, Span
from admin.report.period import Period, ReportError
from router.cause import RULES_OF_THE_HUB
from watch.asking import TooLarge
from watch.history.api import (
    ROWS_MAX,
    Counts,
    ErrorCount,
    GroupKey,
    HistoryAnswer,
    HistoryClient,
    HistoryQuery,
)
from watch.history.api import Period as EpochPeriod
from watch.history.calendar import PARIS

KEYS: Final[tuple[GroupKey, ...]] = get_args(GroupKey)
_BLAMES: Final[dict[str, Blame]] = {**dict.fromkeys(RULES_OF_THE_HUB, "hub"), "expired": "unknown"}
"""A message may have been sent too late, or have expired while it waited for a router."""


def query_of(
    watch: HistoryClient, period: Period, clients: Sequence[str] = (), vendor: str | None = None
) -> HistoryQuery:
    """Return the query for a period, and for clients and a vendor as somebody typed them.

    Raises EventsError, or ReportError for a name that neither the directory nor the period has:
    an empty report would pass for good news.
    """
    query = HistoryQuery(*period)
    if not clients and vendor is None:
        return query
    # One day is quick to read, and has all of today's directory.
    known = watch.history(HistoryQuery(period.until, period.until, ("clients", "vendors")))
    if {each.strip() for each in clients} - {each.client for each in known.clients}:
        known = watch.history(replace(query, topics=("clients", "vendors")))
    names = [each.client for each in known.clients]
    ids = tuple(_meant("client", "client", each, names) for each in clients)
    if vendor is None:
        return replace(query, clients=ids)
    pairs = {(each.client, each.vendor) for each in known.clients}
    pairs |= {(each.client, each.vendor) for each in known.vendors}
    vendor = _meant("éditeur", "vendor", vendor, (name for _, name in pairs if name))
    for client in ids:
        if (client, vendor) not in pairs:
            raise ReportError(
                f"{client} n'est pas un client de {vendor}.", f"{client} is no client of {vendor}"
            )
    return replace(query, clients=ids, vendor=vendor)


def ask(watch: HistoryClient, query: HistoryQuery) -> HistoryAnswer:
    """Return the watch's answer. Raises EventsError, or ReportError if it would be too large."""
    try:
        return watch.history(query)
    except TooLarge:
        raise ReportError(
            "Ce rapport aurait trop de lignes. Choisissez une période plus courte, ou un éditeur.",
            f"the report would have more than {ROWS_MAX} rows: ask for a shorter period, "
            "for fewer keys in --by, or for one --vendor or --client",
        ) from None


def _meant(french: str, english: str, typed: str, known: Iterable[str]) -> str:
    """Return the one known name that was typed, in whichever case. Raises ReportError."""
    names = sorted(set(known))
    if typed in names:
        return typed
    alike = [name for name in names if name.strip().casefold() == typed.strip().casefold()]
    if len(alike) == 1:
        return alike[0]
    near = ", ".join(alike or get_close_matches(typed, names, cutoff=0.4))
    raise ReportError(
        f"Aucun {french} ne s'appelle « {typed} »" + (f" : {near} ?" if near else "."),
        f"no {english} is named {typed!r}" + (f": {near}?" if near else ""),
    )


def keys_of(typed: Iterable[str]) -> tuple[GroupKey, ...]:
    """Return the keys in texts such as "sender, model", each once. Raises ReportError."""
    known: dict[str, GroupKey] = {key: key for key in KEYS}
    words = ",".join(typed).lower().replace(",", " ").split() or [""]
    for word in words:
        if word not in known:
            listed = ", ".join(KEYS)
            raise ReportError(f"Groupez par {listed}.", f"--by {word!r}: choose among {listed}")
    return tuple(known[word] for word in dict.fromkeys(words))


def counts_report(watch: HistoryClient, query: HistoryQuery) -> CountsReport:
    """Return the messages, grouped by `query.by`. Raises the errors of `ask`."""
    answer = ask(watch, replace(query, topics=("rows",)))
    rows = [row_of(query.by, each) for each in answer.rows]
    return CountsReport(*heading_of(query, answer), rows)


def errors_report(watch: HistoryClient, query: HistoryQuery) -> ErrorsReport:
    """Return each client's errors, whatever pack it made them in. Raises EventsError."""
    answer = watch.history(replace(query, topics=("errors",)))
    merged: dict[tuple[object, ...], ErrorCount] = {}
    for error in answer.errors:
        key = error.client, error.vendor, error.model, error.code, error.field, error.rule
        merged[key] = _together(merged[key], error) if key in merged else error
    rows = sorted(map(_error_row, merged.values()), key=lambda row: -row.count)
    return ErrorsReport(*heading_of(query, answer), rows, answer.error_count - len(answer.errors))


def _error_row(error: ErrorCount) -> ErrorRow:
    return ErrorRow(
        error.client,
        error.model,
        error.code,
        error.field,
        error.rule,
        error.count,
        moment(error.first_at),
        moment(error.last_at),
        error.vendor,
        blame=_BLAMES.get(error.rule, "sender"),
    )


def _together(one: ErrorCount, other: ErrorCount) -> ErrorCount:
    return replace(
        one,
        count=one.count + other.count,
        first_at=min(one.first_at, other.first_at),
        last_at=max(one.last_at, other.last_at),
    )


def row_of(by: Sequence[str], counts: Counts) -> Row:
    row: Row = dict(zip(by, counts.key, strict=True))
    for name in COUNTS:
        row[name] = getattr(counts, name)
    return row


def heading_of(
    query: HistoryQuery, answer: HistoryAnswer
) -> tuple[date, date, list[Span], list[Span]]:
    """Return the fields that every `Report` has."""
    return query.since, query.until, spans_of(answer.missing), spans_of(answer.older_rules)


def spans_of(periods: Iterable[EpochPeriod]) -> list[Span]:
    return [Span(moment(each.since), moment(math.ceil(each.until))) for each in periods]


def moment(epoch_seconds: float) -> datetime:
    """Return a time in Paris, to the second."""
    return datetime.fromtimestamp(int(epoch_seconds), PARIS)
