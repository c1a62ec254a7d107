"""Overdue notices, which warn a sender that its message has not been acknowledged in time.

See docs/delivery/watch.md#overdue. `hubex watch` detects the missed deadline, finds the recipient's
client status, and sends a request (`Overdue`) to a worker. The worker then publishes the notice
like any other error report. This module has the deadlines, the request and the texts.
"""

from collections.abc import Iterable
from enum import StrEnum
from fnmatch import fnmatchcase
from math import inf
from typing import Annotated, Final

from msgspec import Meta, Struct

from router.cause import Cause
from router.core.protocol.error_codes import utc_text
from router.core.protocol.message_ids import DIGEST
from router.core.protocol.traffic import HARMLESS_USE_CASES, TRAFFIC_OF_USE_CASE, Traffic

DEADLINE_MAX_SECONDS: Final = 3600
ANSWERS: Final = ("RC-REF", "RS-ERROR")


class Deadline(Struct, frozen=True, forbid_unknown_fields=True):
    """The time within which a recipient must send its acknowledgement of one type of message.

    0 seconds means no deadline. `*` in the use case matches any text.
    """

    use_case: str
    seconds: Annotated[int, Meta(ge=0, le=DEADLINE_MAX_SECONDS)]


DEFAULT_DEADLINES: Final = tuple(
    Deadline(use_case, 60) for use_case in ("RC-EDA", "RS-EDA", "RS-DR", "EMSI")
)


def deadline_seconds(own: Iterable[Deadline], use_case: str) -> int:
    """Return the seconds allowed for acknowledging a type of message, or 0 for no deadline.

    The site's `own` deadlines override the defaults. Among them, the longest matching pattern wins.
    Answers and positions never have a deadline.
    """
    if use_case in ANSWERS or TRAFFIC_OF_USE_CASE.get(use_case) is Traffic.POSITION:
        return 0
    ordered = (*sorted(own, key=lambda each: -len(each.use_case)), *DEFAULT_DEADLINES)
    return next((each.seconds for each in ordered if fnmatchcase(use_case, each.use_case)), 0)


def most_urgent(own: tuple[Deadline, ...], use_cases: tuple[str, ...]) -> str:
    """Return the content type with the shortest deadline among those that one message has.

    The message is logged and timed under that type.

    On a tie, an emergency case wins over a vehicle's status or position, because the result also
    selects the message's quota and priority. After that, the first use case wins.
    """
    if len(use_cases) == 1:
        return use_cases[0]

    def urgency(use_case: str) -> tuple[float, bool, Traffic]:
        seconds = deadline_seconds(own, use_case) or inf
        return (
            seconds,
            use_case in HARMLESS_USE_CASES,
            TRAFFIC_OF_USE_CASE.get(use_case, Traffic.CASE),
        )

    return min(dict.fromkeys(use_cases), key=urgency)


def has_deadlines(own: tuple[Deadline, ...]) -> bool:
    """Return whether any message type has a deadline, given the operator's `own` deadlines."""
    return any(deadline_seconds(own, each.use_case) for each in (*own, *DEFAULT_DEADLINES))


class Reason(StrEnum):
    """Why a sender is notified: the recipient's status, or another reason for a report.

    The statuses are listed in docs/delivery/watch.md#client-status.
    """

    SERVED = "served"
    BLOCKED = "blocked"
    NOT_CONNECTED = "not_connected"
    LINK_DOWN = "link_down"
    NOT_READING = "not_reading"
    NOT_ACKNOWLEDGING = "not_acknowledging"
    BUSY = "busy"
    """The client reads, and late messages wait in its backlog."""
    REJECTING = "rejecting"
    UNKNOWN = "unknown"
    """The broker gives no information about the client."""
    LOST = "lost"
    """Not a client status: the broker has lost its data since it stored the message."""
    ACK_REFUSED = "ack_refused"
    """Not a client status: the recipient sent an acknowledgement, but the hub refused it."""


class Overdue(Struct, frozen=True):
    """A request from `hubex watch` that a worker notify the sender of a late or lost message.

    The first two fields are named as in an envelope, because the code that builds reports scans the
    body for those names. `since` is when the status NOT_CONNECTED, BLOCKED or LINK_DOWN began.
    Times are epoch seconds.
    """

    distributionID: str
    senderID: str
    recipient: str
    reason: Reason
    since: int = 0
    has_expired: bool = False
    use_case: str = ""
    case_id: str = ""
    delivered_at: int = 0
    has_left: bool = False
    """Whether the inbox was seen empty after the message arrived in it.

    This does not prove reception: somebody may have purged the inbox.
    """
    ack_refusal_code: int = 0
    is_exercise: bool = False


_NOT_CONNECTED: Final = (
    "{recipient} n'est pas connecté, au moins depuis {since}.",
    "{recipient} is not connected, at least since {since}.",
)
_WHY: Final = {
    Reason.NOT_CONNECTED: _NOT_CONNECTED,
    Reason.BLOCKED: _NOT_CONNECTED,  # senders must not learn that a client is blocked
    Reason.NOT_READING: (
        "{recipient} est connecté mais ne lit pas ses messages.",
        "{recipient} is connected and does not read its messages.",
    ),
    Reason.NOT_ACKNOWLEDGING: (
        "{recipient} est connecté. Le hub n'a pas trace d'un acquittement.",
        "{recipient} is connected. The hub has no record of an acknowledgement.",
    ),
    Reason.LINK_DOWN: (
        "La liaison vers {recipient} est coupée ou bloquée, au moins depuis {since}.",
        "The link to {recipient} is down or blocked, at least since {since}.",
    ),
}
"""The sentence that explains each client status to the sender.

No sentence claims that the recipient did not acknowledge: a killed worker may have lost that event.
"""
_NO_RECORD_BY: Final = (
    "Le hub n'a pas trace d'un acquittement de {recipient}.",
    "The hub has no record of an acknowledgement by {recipient}.",
)
_NO_RECORD: Final = (
    "Le hub n'a pas trace d'un acquittement.",
    "The hub has no record of an acknowledgement.",
)
_LOST: Final = (
    "Le broker du hub a perdu des données depuis qu'il a accepté ce message.",
    "The hub's broker has lost data since it accepted this message.",
)
_ACK_REFUSED: Final = (
    "{recipient} a répondu à ce message, "
    "mais le hub a refusé son acquittement ou son rapport d'erreur (code {code}) :"
    " téléphonez pour connaître sa réponse.",
    "{recipient} has answered this message, "
    "but the hub refused its acknowledgement or error report (code {code}):"
    " telephone to learn its answer.",
)
_SEND_AGAIN: Final = ("Renvoyez le message.", "Send it again.")
_MAY_ARRIVE: Final = ("Le message peut encore arriver.", "The message may still arrive.")
_EXPIRED: Final = (
    "Le message peut encore arriver, mais seulement s'il a déjà été pris : il a expiré.",
    "The message may still arrive, but only if it was taken already: it has expired.",
)
_LEFT: Final = (
    "Le message n'est plus dans sa file, et seul un acquittement prouve la réception : "
    "téléphonez, ou renvoyez-le.",
    "The message is no longer in the inbox, and only an acknowledgement proves reception: "
    "telephone, or send it again.",
)
_WHICH: Final = (
    "Il s'agit du message {use_case} passé par le hub à {delivered_at}. "
    "Son distributionID a des caractères"
    " inhabituels : cet avis n'en donne que l'empreinte SHA-256.",
    "This is about the {use_case} message that passed the hub at {delivered_at}. "
    "Its distributionID has unusual"
    " characters: this notice gives only its SHA-256 digest.",
)
_CASE: Final = ("Dossier : {case_id}.", "Case: {case_id}.")
_CALL: Final = ("Téléphone : {phone}.", "Telephone: {phone}.")


def overdue_cause(overdue: Overdue, phone: str) -> Cause:
    """Return the report's `errorCause`. `phone` is the recipient's telephone number, or ""."""
    if overdue.reason is Reason.LOST:
        sentences = [_LOST, _NO_RECORD_BY if overdue.recipient else _NO_RECORD, _SEND_AGAIN]
    elif overdue.reason is Reason.ACK_REFUSED:
        sentences = [_ACK_REFUSED]
    else:
        if overdue.has_left:
            outlook = _LEFT
        elif overdue.has_expired:
            outlook = _EXPIRED
        else:
            outlook = _MAY_ARRIVE
        sentences = [_WHY.get(overdue.reason, _NO_RECORD_BY), outlook]
    if overdue.distributionID.startswith(DIGEST):
        sentences += [_WHICH, _CASE] if overdue.case_id else [_WHICH]
    if phone:
        sentences.append(_CALL)
    french, english = map(" ".join, zip(*sentences, strict=True))

    use_case = overdue.use_case or "EDXL-DE"  # a parked message may never have been decoded
    facts = {
        "recipient": overdue.recipient,
        "use_case": use_case,
        "case_id": overdue.case_id,
        "phone": phone,
    }
    times = {"since": utc_text(overdue.since), "delivered_at": utc_text(overdue.delivered_at)}
    return Cause.of_sentences(
        (french, english), {**facts, **times, "code": overdue.ack_refusal_code}
    )
