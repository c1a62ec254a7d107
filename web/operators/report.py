"""The API of the operators' page "Report": what `hubex report` prints, for a chosen period."""

from datetime import UTC, datetime
from typing import Final

from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from admin.report.asking import query_of
from admin.report.figures import ServiceReport, rounded_share
from admin.report.period import Period
from admin.report.service import service_report
from watch.history.api import HistoryClient
from web.operators.operations import require_operator
from web.shared.reports import from_history
from web.shared.requests import answer, hub_of

MOST_ERRORS: Final = 20


async def report(request: Request) -> Response:
    """Return the service report and the most frequent errors, of all clients or the `vendor`'s."""
    require_operator(request)
    vendor = request.query_params.get("vendor") or None

    def read(watch: HistoryClient, period: Period) -> dict[str, object]:
        query = query_of(watch, period, vendor=vendor)
        errors = watch.history(replace(query, topics=("errors",)))
        return {
            "service": _with_rounded_shares(service_report(watch, query, datetime.now(UTC))),
            "errors": errors.errors[:MOST_ERRORS],
            "error_count": errors.error_count,
            "vendor": query.vendor,
        }

    found = await from_history(request, read)
    clients = (await hub_of(request).parties.newest_content()).clients
    return answer({**found, "vendors": sorted({each.editor for each in clients if each.editor})})


def _with_rounded_shares(service: ServiceReport) -> ServiceReport:
    """Round the shares as the command does. The plots keep the exact shares of the days."""

    def rounded(share: float | None) -> float | None:
        return None if share is None else rounded_share(share)

    clients = [
        replace(each, connected_share=rounded(each.connected_share)) for each in service.clients
    ]
    return replace(service, refused_share=rounded(service.refused_share), clients=clients)


ROUTES: Final = [Route("/api/report", report)]
