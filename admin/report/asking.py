"""Asks the watch's history for the counts and the errors of a period, of all clients or of some."""

import math
from collections import defaultdict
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
    EpochPeriod,
    ErrorCount,
    GroupCounts,
    GroupKey,
    HistoryAnswer,
    HistoryClient,
    HistoryQuery,
)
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
    """Return the errors of the query's period and clients. Raises EventsError."""
    answer = watch.history(replace(query, topics=("errors",)))
    left_out = answer.error_count - len(answer.errors)
    return ErrorsReport(*heading_of(query, answer), error_rows(answer.errors), left_out)


def error_rows(errors: Iterable[ErrorCount]) -> list[ErrorRow]:
    """Return each client's errors, whatever pack it made them in, the most frequent first."""
    alike = defaultdict[tuple[object, ...], list[ErrorCount]](list)
    for each in errors:
        alike[each.client, each.vendor, each.model, each.code, each.field, each.rule].append(each)
    return sorted(map(_error_row, alike.values()), key=lambda row: -row.count)


def _error_row(of_each_pack: list[ErrorCount]) -> ErrorRow:
    latest_first = sorted(of_each_pack, key=lambda each: -each.last_at)
    latest = latest_first[0]
    return ErrorRow(
        latest.client,
        latest.model,
        latest.code,
        latest.field,
        latest.rule,
        sum(each.count for each in of_each_pack),
        moment(min(each.first_at for each in of_each_pack)),
        moment(latest.last_at),
        latest.vendor,
        blame=_BLAMES.get(latest.rule, "sender"),
        versions=tuple(each.version for each in latest_first),
    )


def row_of(by: Sequence[str], counts: GroupCounts) -> Row:
    row: Row = dict(zip(by, counts.key, strict=True))
    for name in COUNTS:
        row[name] = getattr(counts, name)
    return row


def heading_of(
    query: HistoryQuery, answer: HistoryAnswer
) -> tuple[date, date, list[Span], list[Span]]:
    """Return the fields that every `BaseReport` has."""
    return query.since, query.until, spans_of(answer.missing), spans_of(answer.older_rules)


def spans_of(periods: Iterable[EpochPeriod]) -> list[Span]:
    return [span_of(each.since, each.until) for each in periods]


def span_of(since: float, until: float) -> Span:
    """Return the whole seconds that cover two epoch times."""
    first, last = int(since), math.ceil(until)
    return Span(moment(first), moment(last), last - first)


def moment(epoch_seconds: float) -> datetime:
    """Return a time in Paris, to the second."""
    return datetime.fromtimestamp(int(epoch_seconds), PARIS)
