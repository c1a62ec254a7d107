"""What the hub may still publish because of each client (docs/delivery.md#budget).

One worker reads all messages of a client in a vhost, so it counts alone. What a client has spent comes back evenly
within a day. Bytes do not tell what a message costs to check, so the time of slow decisions is bounded too.
"""

from typing import Final

from msgspec import Struct

from router import names
from router.core.clients import BUDGET_BYTES, Client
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
SLOW_SECONDS: Final = 0.005
"""Of CPU. A case takes a fiftieth of it, a message made to cost sixty times as much."""
BUSY_SECONDS: Final = 4.0
"""For so long a client's slow decisions may hold up its dispatch queue; longer in proportion with a larger budget."""
BUSY_SHARE: Final = 0.25
"""Of a worker's time: at this rate those seconds come back."""
PARKED_TIMES: Final = 4
"""How often the copies of a parked message count, those in retry queues included. Parking is a quarter of an inbox, and
all clients share it."""
_RETRY, _PARK, _REPORTS = OutputKind.RETRY, OutputKind.PARK, (OutputKind.REPORT, OutputKind.NOTICE)
_FROM_CLIENTS: Final = (Role.DISPATCH, Role.UNKNOWN, Role.DEAD_SHARD)
"""With an AMQP expiration a client sends its own messages to `hub.dead.shard`."""
_MESSAGE_INBOX: Final = f".{names.MESSAGE}"


class _Account(Struct, gc=False):
    """What a client has spent, as of `refilled_at` (monotonic seconds)."""

    refilled_at: float
    spent_bytes: float = 0.0
    busy_seconds: float = 0.0


class Budgets:
    """The clients of one vhost in one worker. It outlives connections."""

    def __init__(self) -> None:
        self._accounts: dict[str, _Account] = {}
        self._deciding: _Account | None = None
        """The account of the message that `refuse` saw last, if it let it pass."""

    def refuse(self, delivery: Delivery, directory: Directory) -> Refuse | None:
        """Refuse a client's message, unchecked, if less than its size is left. An operator's replay always passes."""
        self._deciding = None
        owner = directory.owners.get(delivery.publish_key) if delivery.role in _FROM_CLIENTS else None
        if owner is None:
            return None
        client, body = owner.client, delivery.body
        account = self._refilled(client, delivery.received_at)
        if delivery.replayed:
            return None
        if account.spent_bytes + (len(body) if len(body) > LEAST_BYTES else LEAST_BYTES) > client.budget_bytes:
            text = cause("over_budget", client=client.id, limit=client.budget_bytes)
        elif account.busy_seconds and account.busy_seconds > BUSY_SECONDS * max(1, client.budget_bytes / BUDGET_BYTES):
            text = cause("over_time", client=client.id)
        else:
            self._deciding = account
            return None
        may_be_poison = delivery.redelivered or delivery.role is Role.DEAD_SHARD
        reference = scan_reference(body) if may_be_poison else reference_id(body)
        reported_to = None if is_error_report(body) else client
        return Refuse(Code.UNROUTABLE_MESSAGE, text, reference, reported_to, client.id, NO_FACTS, is_over_budget=True)

    def _refilled(self, client: Client, now: float) -> _Account:
        budget_bytes, account = client.budget_bytes, self._accounts.get(client.id)
        if account is None:
            account = self._accounts[client.id] = _Account(now)
        # No debt: what was under way when the budget ended must not silence the client for hours.
        spent_bytes = account.spent_bytes if account.spent_bytes < budget_bytes else budget_bytes
        if (seconds := now - account.refilled_at) > 0.0:  # not for a held message: its time is that of its arrival
            spent_bytes -= seconds * budget_bytes / REFILL_SECONDS
            account.refilled_at = now
            if account.busy_seconds:
                account.busy_seconds = max(0.0, account.busy_seconds - seconds * BUSY_SHARE)
        account.spent_bytes = spent_bytes if spent_bytes > 0.0 else 0.0
        return account

    def charge(self, output: Output) -> None:
        """Charge a publish to the client whose message caused it. A report goes to that client's own inbox, and is
        free. So are further attempts of a delivery: it is their recipient that does not read."""
        delivery, kind, size_bytes = output.delivery, output.kind, len(output.body)
        if (account := self._accounts.get(delivery.decision.client_id)) is None:
            return
        if kind is _PARK:
            account.spent_bytes += size_bytes * max(1, PARKED_TIMES - delivery.attempt)
        elif kind is _RETRY or not (delivery.attempt or delivery.has_failed or kind in _REPORTS):
            is_small_message = size_bytes < LEAST_BYTES and output.queue.endswith(_MESSAGE_INBOX)
            account.spent_bytes += LEAST_BYTES if is_small_message else size_bytes

    def charge_refused(self, delivery: Delivery, refused: Refuse) -> None:
        """Charge a client's message that failed a check: checking it cost as much as delivering it."""
        account = self._accounts.get(refused.client_id)
        if account is not None and delivery.role in _FROM_CLIENTS and not refused.is_over_budget:
            account.spent_bytes += max(len(delivery.body), LEAST_BYTES)

    def charge_time(self, cpu_seconds: float) -> None:
        """Charge the decision that was just made, if it was slow."""
        if self._deciding is not None and cpu_seconds > SLOW_SECONDS:
            self._deciding.busy_seconds += cpu_seconds
