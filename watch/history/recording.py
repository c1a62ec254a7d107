"""Writes into the history what a round knows besides the events: vendors, and rooms' outages."""

from datetime import timedelta

from router.core.directory.version import Version
from watch.history import days
from watch.history.calendar import day_of
from watch.history.days import Additions
from watch.history.outage_log import OutageLog
from watch.history.tables import History
from watch.history.vocabulary import vendor_of
from watch.status.outages import OutageFinder


class HistoryRecorder:
    """Records for one process and one file. The methods raise sqlite3.Error."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._version: Version | None = None
        self._vendors: dict[str, str] = {}
        self._outage_log: OutageLog | None = None

    def note_vendors(self, version: Version, now: float, origin: int) -> None:
        """Record each vendor that this process has not yet seen for its client."""
        if version is self._version:
            return
        changed_at = version.changed_at
        vendors = {client.id: vendor_of(client) for client in version.content.clients}
        additions = Additions()
        for client, vendor in vendors.items() - self._vendors.items():
            since_ms = int(1000 * changed_at.get(client, 0))
            additions.put(day_of(now), days.VENDORS, (client, vendor, str(since_ms)), 1)
        self._history.append(additions, origin)
        self._version = version
        self._vendors = vendors

    def note_outages(self, finder: OutageFinder, origin: int) -> None:
        """Record what the finder's last round has found, unless the time is in doubt."""
        with self._history.changed_coverage() as coverage:
            if not coverage.routed_at or coverage.doubted_seconds is not None:
                return
            self._outage_log = self._outage_log or self._stored_log(coverage.judged_at)
            coverage.judged_at = at = coverage.routed_at
            additions = self._outage_log.count(finder.troubles, finder.unserved, at)
            self._history.append(additions, origin)

    def _stored_log(self, judged_at: float) -> OutageLog:
        self._history.fold()
        last_day = day_of(judged_at)
        stored = self._history.section_by_day(days.OUTAGES, last_day - timedelta(1), last_day)
        return OutageLog((item for _, section in stored for item in section.items()), judged_at)
