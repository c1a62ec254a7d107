"""What a watch does for each message, without a broker: it decodes the event, and stores it.

Half of the messages are cases, and the other half are their acknowledgements. The watch's rounds
are left out, because their cost follows the clients and the waiting messages, and not the rate.
"""

from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
from msgspec.structs import replace

from bench.micro.data_path import BATCH_MESSAGES, SCENARIOS, DataPath, WrongOutcome, make_batches
from router.observe.events import Action, MessageEvent
from watch.process.store import Store
from watch.stream.listening import StreamEntry


def make_event_batches(batches: int) -> list[bytes]:
    """Return the bodies of `batches` stream entries, each about `BATCH_MESSAGES` messages."""
    with closing(DataPath(SCENARIOS["json"])) as worker:
        worker.process(make_batches(SCENARIOS["json"], (batches + 1) // 2))
        cases = [event for event in worker.events() if event.action == Action.FORWARDED]
    events = [event for case in cases for event in (case, _acknowledgement_of(case))]
    encoder = msgspec.json.Encoder()
    starts = range(0, batches * BATCH_MESSAGES, BATCH_MESSAGES)
    return [encoder.encode_lines(events[start : start + BATCH_MESSAGES]) for start in starts]


def _acknowledgement_of(case: MessageEvent) -> MessageEvent:
    return replace(
        case,
        distribution_id=case.distribution_id.replace(case.sender, case.recipient),
        references=case.distribution_id,
        kind="Ack",
        use_case="RC-REF",
        case_id="",
        client=case.recipient,
        sender=case.recipient,
        recipient=case.sender,
        queue=f"{case.sender}.in.ack",
    )


class WatchPath:
    """A watch's database in a temporary folder. Call `close` at the end."""

    def __init__(self) -> None:
        self._folder = TemporaryDirectory()
        self._store = Store(Path(self._folder.name, "watch.sqlite"), may_create=True)
        self._entries = 0
        self._acknowledged_cases = 0

    def process(self, batches: list[bytes]) -> None:
        """Store the next batches of `make_event_batches`, each in its own transaction."""
        for body in batches:
            self._entries += 1
            at_ms = 200 * self._entries
            key = f"worker:{self._entries}:{at_ms}:{at_ms}"
            taken = self._store.take([StreamEntry(self._entries, key, body)])
            self._acknowledged_cases += len(taken.waits)

    def check_outcomes(self, expected_messages: int) -> None:
        """Raise WrongOutcome unless the watch has matched each case with its acknowledgement."""
        if 2 * self._acknowledged_cases != expected_messages:
            raise WrongOutcome(
                f"expected {expected_messages // 2} acknowledged cases, "
                f"but the watch has {self._acknowledged_cases}"
            )

    def close(self) -> None:
        self._store.close()
        self._folder.cleanup()
