"""Counts messages by sender, use case and inbox, and measures how long they wait.

The other metrics of messages are counted in `recorder.py`. A sender that is not in the directory is
counted as `other`. Each message costs a lookup and a few additions.
"""

from collections.abc import Iterable
from typing import Final

from router.cause import NO_CONVERSION
from router.core.directory.clients import Client, client_finder
from router.core.message.envelope import is_error_report, quotes_a_position
from router.core.protocol.error_codes import Code
from router.core.protocol.overdue import Reason
from router.core.protocol.traffic import Traffic
from router.core.routing.decisions import Decision, Discard, Forward, Park, Refuse, Relay, Retry
from router.core.routing.delivery import Delivery, Role
from router.names import (
    ABOUT_ANOTHER,
    ACK,
    MESSAGE,
    REASON_NACKED,
    REASON_PARKED_EXPIRED,
    reader_of,
)
from router.observe.metrics import OTHER, Cell, Counts

FORWARDED = "forwarded"
REFUSED = "refused"
DEAD_LETTER = "dead_letter"
OVER_QUOTA = "over_quota"
DECLINED = "declined"
_OUTCOMES: Final = {
    Forward: FORWARDED,
    Relay: FORWARDED,
    Refuse: REFUSED,
    Retry: "retried",
    Park: "parked",
    Discard: "discarded",
}
_FOR_ALERTS: Final = (FORWARDED, REFUSED)
CACHE_ENTRIES: Final = 4096
"""How many combinations of sender and use case have cached counters, at 200 bytes each."""
ANSWER_MAX_BYTES: Final = 64 * 1024
"""No sender can make an acknowledgement larger than this, even with the longest ids in XML."""


def outcome_of(decision: Decision) -> str:
    """Return the value of the label `outcome` for a decision.

    The value is the action of the decision's event, or `dead_letter`, `declined`, `over_quota` or
    `no_conversion`.
    """
    if isinstance(decision, Refuse) and decision.is_declined:
        return DECLINED
    if isinstance(decision, Refuse) and decision.is_over_quota:
        return OVER_QUOTA
    if isinstance(decision, Refuse) and decision.lacks_conversion:
        return NO_CONVERSION
    if isinstance(decision, Refuse) and decision.code is Code.DEAD_LETTER_QUEUED:
        return DEAD_LETTER
    if isinstance(decision, Discard) and decision.reason == REASON_PARKED_EXPIRED:
        return "expired"
    return _OUTCOMES[type(decision)]


def _traffic_label(delivery: Delivery) -> str:
    """Return the value of the label `traffic`. Only `case` and `status` can page."""
    if delivery.is_harmless and delivery.traffic in (Traffic.CASE, Traffic.STATUS):
        return "harmless"
    return delivery.traffic.name.lower()


class MessageMetrics:
    """The message metrics of one vhost in one worker. Call `know` when the directory changes."""

    def __init__(self, counts: Counts, vhost: str, clients: Iterable[Client]) -> None:
        self._counts = counts
        self._vhost = vhost
        self._forwards: dict[tuple[str, str, str, Traffic, bool, str], tuple[Cell, Cell]] = {}
        self._by_id: dict[str, Client] = {}
        self._client_of = client_finder(())
        self._dead: dict[str, Cell] = {}
        self._bytes: dict[str, Cell] = {}
        """The counter of each client's sent bytes, by the name of its dispatch queue."""
        self._muted: list[Cell] = []
        self.know(clients)

    def know(self, all_clients: Iterable[Client]) -> None:
        """Set the clients of the whole hub, and create the series of this vhost's clients.

        The series must start at 0, because Prometheus' `increase` ignores a series' first value.
        """
        all_clients = tuple(all_clients)
        clients = [client for client in all_clients if client.is_on(self._vhost)]
        self._by_id = {client.id: client for client in all_clients}
        self._client_of = client_finder(all_clients)
        for name in (OTHER, *(client.id for client in clients)):
            self._counts.cell("hubex_unreported_total", self._vhost, name, "", "")
        self._dead = {
            inbox: self._counts.cell("hubex_dead_letters_total", self._vhost, inbox)
            for client in clients
            # Dead error reports are not counted.
            for inbox in (client.inbox(MESSAGE), client.inbox(ACK))
        }
        self._bytes = {
            client.dispatch_queue: self._counts.cell(
                "hubex_sender_bytes_total", self._vhost, client.id
            )
            for client in clients
        }
        for client in clients:
            for outcome in _FOR_ALERTS:
                self._sender(client, "", Traffic.CASE.name.lower(), outcome)
        self._mute(all_clients)

    def _mute(self, all_clients: tuple[Client, ...]) -> None:
        """Export `hubex_muted` for the logins and inboxes of test clients and blocked clients.

        Alerts about these names do not call the on-call operator (docs/alerts.md#who-is-paged). A
        login that an ordinary client also uses is not muted.
        """
        muted_clients = []
        paging: set[str] = set()
        for client in all_clients:
            if client.test or client.blocked:
                muted_clients.append(client)
            else:
                paging.update(client.users)
        for cell in self._muted:
            cell.n = 0
        self._muted = [
            self._counts.cell("hubex_muted", client.id, name)
            for client in muted_clients
            for name in {*client.users, *client.inboxes} - paging
        ]
        for cell in self._muted:
            cell.n = 1

    def received(self, delivery: Delivery) -> None:
        """Count a delivery's bytes for its sender, if it came from the sender's dispatch queue."""
        sent_bytes = self._bytes.get(delivery.queue)
        decision = delivery.decision
        if sent_bytes is not None:
            # Ordinary answers do not count, or a client that acknowledges a flood would look like a
            # flooder itself.
            is_valid_answer = decision.facts.kind in ABOUT_ANOTHER and type(decision) is not Refuse
            if not is_valid_answer or len(delivery.body) > ANSWER_MAX_BYTES:
                sent_bytes.n += len(delivery.body)

    def forwarded(self, delivery: Delivery, decision: Forward | Relay) -> None:
        """Count a message that was confirmed in its inbox."""
        client = decision.client
        facts = decision.facts
        key = (
            client.id,
            delivery.party,
            client.editor,
            delivery.traffic,
            delivery.is_harmless,
            facts.use_case,
        )
        cells = self._forwards.get(key)
        if cells is None:
            if len(self._forwards) >= CACHE_ENTRIES:
                self._forwards.clear()
            use_case = self._use_case(facts.use_case, FORWARDED)
            sender = self._sender(client, delivery.party, _traffic_label(delivery), FORWARDED)
            cells = self._forwards[key] = (sender, use_case)
        sender, use_case = cells
        sender.n += 1
        use_case.n += 1

    def ended(self, delivery: Delivery) -> None:
        """Count a message that was finished without being forwarded.

        Its client may be on another vhost.
        """
        decision = delivery.decision
        outcome = outcome_of(decision)
        client = self._by_id.get(decision.client_id)
        self._sender(client, delivery.party, _traffic_label(delivery), outcome).n += 1
        self._use_case(decision.facts.use_case, outcome).n += 1

    def refused(self, refusal: Refuse) -> None:
        """Count a refusal for the vendor of the client that published the message."""
        client = self._by_id.get(refusal.client_id)
        editor = (client and client.editor) or OTHER
        self._counts.cell("hubex_vendor_refusals_total", editor, str(int(refusal.code))).n += 1

    def unreported(self, delivery: Delivery, client_id: str) -> Cell | None:
        """Count a report that a client did not get, and return the counter for the alert.

        Count nothing and return None if the message is no reason to wake anybody
        (docs/alerts.md#who-is-paged). The client may be on another vhost.
        """
        is_answer = delivery.traffic is Traffic.ANSWER
        is_acknowledgement = is_answer and not is_error_report(delivery.body)
        is_about_a_position = is_answer and quotes_a_position(delivery.body)
        is_position = delivery.traffic is Traffic.POSITION or is_about_a_position
        is_declined = outcome_of(delivery.decision) == DECLINED
        if is_position or delivery.is_harmless or is_acknowledgement or is_declined:
            return None
        name = client_id if client_id in self._by_id else OTHER
        recipient = self._failing_recipient(delivery, client_id)
        # One of the two is enough to say whom to call, and their product would be too many series.
        party = "" if recipient else delivery.party
        cell = self._counts.cell("hubex_unreported_total", self._vhost, name, party, recipient)
        cell.n += 1
        return cell

    def _failing_recipient(self, delivery: Delivery, unreported_to: str) -> str:
        """Return the client that has not taken a message, or "" if the fault lies elsewhere."""
        decision = delivery.decision
        if unreported_to != decision.client_id:
            # The undeliverable report is the recipient's own, about a message that it cannot use.
            return self._client_of(decision.client_id)
        if delivery.died_in_inbox:
            return self._client_of(reader_of(delivery.death()[1]))
        reason = decision.reason if isinstance(decision, Park | Discard) else ""
        is_overdue = delivery.role is Role.OVERDUE and reason != Reason.LOST
        is_full = reason == REASON_NACKED or outcome_of(decision) == OVER_QUOTA
        return self._client_of(decision.facts.recipient) if is_overdue or is_full else ""

    def dead_letter(self, inbox: str) -> None:
        """Count a message that expired or was rejected in an inbox."""
        cell = self._dead.get(inbox) or self._counts.cell(
            "hubex_dead_letters_total", self._vhost, OTHER
        )
        cell.n += 1

    def _sender(self, client: Client | None, party: str, traffic: str, outcome: str) -> Cell:
        sender, editor = (OTHER, OTHER) if client is None else (client.id, client.editor or OTHER)
        labels = (self._vhost, sender, party, editor, traffic, outcome)
        return self._counts.cell("hubex_sender_messages_total", *labels)

    def _use_case(self, use_case: str, outcome: str) -> Cell:
        return self._counts.cell(
            "hubex_use_case_messages_total", self._vhost, use_case or OTHER, outcome
        )
