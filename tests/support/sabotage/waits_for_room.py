"""A router that keeps a refused message until its sender's `info` inbox has room for the report."""

import sys

from router import names
from router.core.routing.decisions import Refuse
from router.core.routing.delivery import Delivery, UndeliverableReason
from router.session.pipeline import Pipeline
from tests.support.sabotage.poisoned import main


def record(
    self: Pipeline, delivery: Delivery, why: UndeliverableReason, reader_id: str = ""
) -> None:
    if why is UndeliverableReason.INBOX_FULL and isinstance(delivery.decision, Refuse):
        self._hold(delivery, names.REASON_REPORT_FAILED)
    else:
        real_record(self, delivery, why, reader_id)


real_record = Pipeline._log_as_undeliverable
Pipeline._log_as_undeliverable = record  # type: ignore[method-assign]

if __name__ == "__main__":
    sys.exit(main())
