"""What the model test learns from the hub's log: records of reports, and what the workers are
doing."""

from collections import Counter, defaultdict
from pathlib import Path
from typing import Any

from tests.support import log_lines
from tests.support.model.clients import outcome_of
from tests.support.model.ledger import UNDELIVERED, Ledger, Sent
from tests.support.model.words import Words

_NO_ROOM = "publish_nacked", "report_failed"


class HubLog:
    """Reads a log as it grows. `outcomes` counts the records in it, and the deaths of workers."""

    def __init__(self, file: Path, outcomes: Counter[str]) -> None:
        file.touch()
        self._file, self._outcomes, self._offset = file, outcomes, 0
        self.workers_by_version: dict[str, set[int]] = defaultdict(set)
        """The workers that have used each version of the directory."""

    def read(self, ledger: Ledger, words: Words) -> None:
        """Tell both judges of the new lines. Raises Violation."""
        with self._file.open("rb") as log:
            log.seek(self._offset)
            text = log.read()
        self._offset += text.rfind(b"\n") + 1
        for event in log_lines.read(text):
            if event.get("name") == "directory_used":
                self.workers_by_version[event["text"].split()[1]].add(event["worker"])
            elif event.get("name") == "worker_ended" and event["level"] == "error":
                self._outcomes["worker died"] += 1
                words.worker_died()
            elif event.get("name") == "held":
                facts = event["facts"]
                if (sent := ledger.sent.get(facts["distribution_id"])) is not None:
                    sent.found_no_room |= facts["reason"] in _NO_ROOM
            elif (
                sent := ledger.sent.get(event.get("distribution_id", "").partition(":hub-")[0])
            ) is not None:
                self._tell(ledger, sent, event)

    def _tell(self, ledger: Ledger, sent: Sent, event: dict[str, Any]) -> None:
        sent.is_settled |= event["event"] in ("forwarded", "refused", "parked", "discarded")
        sent.found_no_room |= event["event"] == "retried" and event["reason"] in _NO_ROOM
        why, action = event.get("unreported"), event["event"]
        if not why:
            return
        if action == "unreported":
            self._outcomes["notice recorded"] += 1
            ledger.recorded_notice(sent, why)
        elif action == "lost":
            self._outcomes["loss recorded"] += 1
            ledger.recorded_lost(sent, why)
        elif action == "discarded":
            self._outcomes["client's report recorded"] += 1
            ledger.recorded_itself(sent, why)
        else:
            code, cause = event.get("status_code") or UNDELIVERED, event.get("cause", "")
            if action == "parked":
                cause = f"parked ({event['reason']}); it may still be delivered"
            self._outcomes[f"{outcome_of(code, cause)} recorded"] += 1
            ledger.recorded(sent, why, code, cause)
