"""The API of the operators' page "Report": what `hubex report` prints, for a chosen period."""

from datetime import UTC, datetime
from functools import partial
from typing import Final

from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from admin.report.asking import errors_report, query_of
from admin.report.figures import ServiceReport, rounded_share
from admin.report.period import Period
from admin.report.service import service_report
from admin.report.tables import SERVICE_TABLES, errors_table
from admin.report.trial import TRIAL_TABLES, trial_report
from watch.history.api import HistoryClient
from web.operators.operations import require_operator
from web.shared.reports import asked_language, asked_table, download, from_history, rule_words
from web.shared.requests import answer, hub_of


async def report(request: Request) -> Response:
    """Return the service report, the errors and the trials of all clients, or of a `vendor`'s.

    With the parameter `table`, return that table as CSV. Raises ApiError (400, 401, 404, 502).
    """
    require_operator(request)
    vendor = request.query_params.get("vendor") or None
    if name := asked_table(request, {*SERVICE_TABLES, "errors", *TRIAL_TABLES}):
        return await from_history(request, partial(_download, request, name, vendor))

    def read(watch: HistoryClient, period: Period) -> dict[str, object]:
        query = query_of(watch, period, vendor=vendor)
        errors = errors_report(watch, query)
        trial = trial_report(watch, query)
        return {
            "service": _with_rounded_shares(service_report(watch, query, datetime.now(UTC))),
            "errors": errors,
            "trial": trial,
            "rules": rule_words(errors, trial),
            "vendor": query.vendor,
        }

    found = await from_history(request, read)
    clients = (await hub_of(request).parties.newest_content()).clients
    return answer({**found, "vendors": sorted({each.editor for each in clients if each.editor})})


def _download(
    request: Request, name: str, vendor: str | None, watch: HistoryClient, period: Period
) -> Response:
    query = query_of(watch, period, vendor=vendor)
    if name == "errors":
        table = errors_table(errors_report(watch, query), asked_language(request))
    elif name in TRIAL_TABLES:
        table = TRIAL_TABLES[name](trial_report(watch, query), asked_language(request))
    else:
        table = SERVICE_TABLES[name](service_report(watch, query, datetime.now(UTC), name))
    return download(name, period, table)


def _with_rounded_shares(service: ServiceReport) -> ServiceReport:
    """Round the shares as the command does. The plots keep the exact shares of the days."""

    def rounded(share: float | None) -> float | None:
        return None if share is None else rounded_share(share)

    clients = [
        replace(each, connected_share=rounded(each.connected_share)) for each in service.clients
    ]
    return replace(service, refused_share=rounded(service.refused_share), clients=clients)


ROUTES: Final = [Route("/api/report", report)]
