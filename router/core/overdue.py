"""The overdue notice: when a sender is told that its message is not acknowledged, and why (docs/delivery.md#overdue).

`hubex watch` judges each message with `judge`, and asks a worker for the notice. The worker reports it like all else.
"""

from collections.abc import Iterable
from datetime import UTC, datetime
from enum import StrEnum
from fnmatch import fnmatchcase
from math import inf
from typing import Annotated, Final

from msgspec import Meta, Struct

from router.cause import Cause
from router.core.message_ids import DIGEST

UNREAD_SECONDS: Final = 10.0
"""The time for a message whose inbox nobody reads, or whose link is down."""
DEADLINE_MAX_SECONDS: Final = 3600
PARTNER_SECONDS: Final = 5.0
"""A partner hub that has taken a message knows better why it is late. Its own notice gets so long to come first."""
EXPIRY_SECONDS: Final = 0.5
"""A message that expires at the head of its inbox is reported for good within this time, and needs no notice."""
ANSWERS: Final = ("RC-REF", "RS-ERROR")


class Deadline(Struct, frozen=True, forbid_unknown_fields=True):
    """The time for the functional acknowledgement of a use case; 0: none. `*` in the use case stands for any text."""

    use_case: str
    seconds: Annotated[int, Meta(ge=0, le=DEADLINE_MAX_SECONDS)]


DEFAULT_DEADLINES: Final = tuple(Deadline(use_case, 60) for use_case in ("RC-EDA", "RS-EDA", "RS-DR", "EMSI"))


def deadline_seconds(own: Iterable[Deadline], use_case: str) -> int:
    """Return a use case's time, 0 if it has none. A site's own deadline with the longest name wins over the others."""
    if use_case in ANSWERS:
        return 0
    ordered = (*sorted(own, key=lambda each: -len(each.use_case)), *DEFAULT_DEADLINES)
    return next((each.seconds for each in ordered if fnmatchcase(use_case, each.use_case)), 0)


def has_deadlines(own: tuple[Deadline, ...]) -> bool:
    return any(deadline_seconds(own, each.use_case) for each in (*own, *DEFAULT_DEADLINES))


class Reason(StrEnum):
    NOT_CONNECTED = "not_connected"
    NOT_READING = "not_reading"
    TAKEN = "taken"
    LINK_DOWN = "link_down"
    UNKNOWN = "unknown"
    """The broker's figures do not tell where the message is."""


class Situation(Struct, frozen=True):
    """What is known of an unacknowledged message. Times are seconds since 1970.

    `in_inbox` is None when it is not known. `unread_since` is None while its inbox has a consumer and its link is up.
    `is_linked`: a partner hub reads the inbox.
    """

    delivered_at: float
    deadline_at: float
    in_inbox: bool | None = None
    unread_since: float | None = None
    is_linked: bool = False
    is_connected: bool = True
    acknowledges: bool = True
    expires_at: float = inf

    @property
    def due_at(self) -> float:
        """The earliest time for a notice. A client that reconnects within `UNREAD_SECONDS` causes none."""
        at = self.deadline_at
        if self.in_inbox is False:
            at += PARTNER_SECONDS * self.is_linked
        elif self.unread_since is not None:
            at = min(at, max(self.delivered_at, self.unread_since) + UNREAD_SECONDS)
        return min(at, self.expires_at + EXPIRY_SECONDS)


def judge(case: Situation, now: float) -> Reason | None:
    """Return why the sender must be told now; None if it need not."""
    if now < case.due_at:
        return None
    is_unread = case.unread_since is not None
    if case.in_inbox or (is_unread and case.in_inbox is None):
        if case.is_linked:
            return Reason.LINK_DOWN
        return Reason.NOT_CONNECTED if is_unread and not case.is_connected else Reason.NOT_READING
    if not case.acknowledges:
        return None
    if is_unread and case.is_linked:  # the acknowledgement cannot come back
        return Reason.LINK_DOWN
    return Reason.UNKNOWN if case.in_inbox is None else Reason.TAKEN


class Overdue(Struct, frozen=True):
    """The watch's request for a notice. Its first two fields are named as in an envelope, where reports look for them.
    `since` is that of NOT_CONNECTED and LINK_DOWN. Times are seconds since 1970."""

    distributionID: str
    senderID: str
    recipient: str
    reason: Reason
    since: int = 0
    has_expired: bool = False
    use_case: str = ""
    case_id: str = ""
    delivered_at: int = 0


_WHY: Final = {
    Reason.NOT_CONNECTED: (
        "{recipient} n'est pas connecté, au moins depuis {since}.",
        "{recipient} is not connected, at least since {since}.",
    ),
    Reason.NOT_READING: (
        "{recipient} est connecté mais ne lit pas ses messages.",
        "{recipient} is connected and does not read its messages.",
    ),
    Reason.TAKEN: (
        "Le message a été pris pour {recipient}. Le hub n'a pas trace d'un acquittement.",
        "The message was taken for {recipient}. The hub has no record of an acknowledgement.",
    ),
    Reason.LINK_DOWN: (
        "La liaison vers {recipient} est coupée ou bloquée, au moins depuis {since}.",
        "The link to {recipient} is down or blocked, at least since {since}.",
    ),
    Reason.UNKNOWN: (
        "Le hub n'a pas trace d'un acquittement de {recipient}.",
        "The hub has no record of an acknowledgement by {recipient}.",
    ),
}
"""None says that the recipient has not acknowledged: a killed worker may have lost that event."""
_MAY_ARRIVE: Final = ("Le message peut encore arriver.", "The message may still arrive.")
_EXPIRED: Final = (
    "Le message peut encore arriver, mais seulement s'il a déjà été pris : il a expiré.",
    "The message may still arrive, but only if it was taken already: it has expired.",
)
_WHICH: Final = (
    "Il s'agit du message {use_case} passé par le hub à {delivered_at}. Son distributionID a des caractères"
    " inhabituels : cet avis n'en donne que l'empreinte SHA-256.",
    "This is about the {use_case} message that passed the hub at {delivered_at}. Its distributionID has unusual"
    " characters: this notice gives only its SHA-256 digest.",
)
_CASE: Final = ("Dossier : {case_id}.", "Case: {case_id}.")
_CALL: Final = ("Téléphone : {phone}.", "Telephone: {phone}.")


def overdue_cause(overdue: Overdue, phone: str) -> Cause:
    """Return the notice's `errorCause`. `phone` is the recipient's telephone number, or ""."""
    sentences = [_WHY[overdue.reason], _EXPIRED if overdue.has_expired else _MAY_ARRIVE]
    if overdue.distributionID.startswith(DIGEST):
        sentences += [_WHICH, _CASE] if overdue.case_id else [_WHICH]
    french, english = map(" ".join, zip(*sentences, *[_CALL] * bool(phone), strict=True))
    facts = {"recipient": overdue.recipient, "use_case": overdue.use_case, "case_id": overdue.case_id, "phone": phone}
    times = {"since": _utc(overdue.since), "delivered_at": _utc(overdue.delivered_at)}
    return Cause.of_sentences((french, english), facts | times)


def _utc(seconds: int) -> str:
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M:%S} UTC"
