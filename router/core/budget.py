"""What the hub may still publish because of each client (docs/delivery.md#budget).

One worker reads all messages of a client in a vhost, so it counts alone. What a client has spent comes back evenly
within a day.
"""

from typing import Final

from router import names
from router.core.clients import Client
from router.core.decisions import NO_FACTS, Refuse
from router.core.delivery import Delivery, Role
from router.core.directory import Directory
from router.core.envelope import is_error_report, reference_id, scan_reference
from router.core.error_codes import Code, cause
from router.core.outcomes import OutputKind
from router.core.outputs import Output

REFILL_SECONDS: Final = 24 * 3600.0
LEAST_BYTES: Final = 4096
"""What a message costs at least. An answer costs only its size, a fraction of that: so a flood of small messages spends
its sender's budget, and not that of a recipient that acknowledges them."""
_TIMES: Final = dict.fromkeys(OutputKind, 1) | {OutputKind.PARK: 4, OutputKind.REPORT: 0, OutputKind.NOTICE: 0}
"""How often an output's bytes count. Parking is a quarter of an inbox, and all clients share it. A report goes to the
client's own inbox."""
_FROM_CLIENTS: Final = (Role.SHARD, Role.UNKNOWN)
_MESSAGE_INBOX: Final = f".{names.MESSAGE}"


class Budgets:
    """The clients of one vhost in one worker. It outlives connections."""

    def __init__(self) -> None:
        self._spent: dict[str, list[float]] = {}
        """By client: the bytes that it has spent, and when they were last refilled, in monotonic seconds."""

    def refuse(self, delivery: Delivery, directory: Directory) -> Refuse | None:
        """Refuse a client's message, unchecked, if less than its size is left. An operator's replay always passes."""
        owner = directory.owners.get(delivery.publish_key) if delivery.role in _FROM_CLIENTS else None
        if owner is None or self._has(owner.client, len(delivery.body), delivery.received_at) or delivery.replayed:
            return None
        client, body = owner.client, delivery.body
        reference = scan_reference(body) if delivery.redelivered else reference_id(body)  # it may be poison
        text = cause("over_budget", client=client.id, limit=client.budget_bytes)
        reported_to = None if is_error_report(body) else client
        return Refuse(Code.UNROUTABLE_MESSAGE, text, reference, reported_to, client.id, NO_FACTS, is_over_budget=True)

    def _has(self, client: Client, size_bytes: int, now: float) -> bool:
        budget_bytes, account = client.budget_bytes, self._spent.get(client.id)
        if account is None:
            account = self._spent[client.id] = [0.0, now]
        # No debt: what was under way when the budget ended must not silence the client for hours.
        spent_bytes = account[0] if account[0] < budget_bytes else budget_bytes
        if now > account[1]:  # not for a message that was held: its time is that of its arrival
            spent_bytes -= (now - account[1]) * budget_bytes / REFILL_SECONDS
            account[1] = now
        account[0] = spent_bytes if spent_bytes > 0.0 else 0.0
        return account[0] + (size_bytes if size_bytes > LEAST_BYTES else LEAST_BYTES) <= budget_bytes

    def charge(self, output: Output) -> None:
        """Charge a publish to the client whose message caused it."""
        if (account := self._spent.get(output.delivery.decision.client_id)) is not None:
            size_bytes = len(output.body)
            is_small_message = size_bytes < LEAST_BYTES and output.queue.endswith(_MESSAGE_INBOX)
            account[0] += LEAST_BYTES if is_small_message else size_bytes * _TIMES[output.kind]

    def charge_refused(self, delivery: Delivery, refused: Refuse) -> None:
        """Charge a client's message that failed a check: checking it cost as much as delivering it."""
        account = self._spent.get(refused.client_id)
        if account is not None and delivery.role in _FROM_CLIENTS and not refused.is_over_budget:
            account[0] += max(len(delivery.body), LEAST_BYTES)
