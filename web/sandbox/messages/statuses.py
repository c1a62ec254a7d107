"""Derives from the hub's events what a message's publisher and recipient may each see of it."""

import sqlite3
from typing import Final

from msgspec.structs import replace

from router.core.protocol.message_ids import redact
from router.observe.events import Action, MessageEvent
from watch.api import OVERDUE
from watch.state import State, Status, statuses
from web.sandbox.messages import recent
from web.sandbox.messages.rows import Key, MessageRow, id_of_digest

_NOTICES: Final = (Action.NOTICED, Action.UNREPORTED)
"""The actions of the events by which the watch reports a delivered message as overdue."""
DUPLICATE: Final = "duplicate"


def status_for(database: sqlite3.Connection, message: MessageRow, client: str) -> Status | None:
    """Return a message's status as this client may see it, or None before the first event."""
    if client == message.publisher:
        found = recent.read_statuses(database, redact(message.id))
    else:
        found = [
            each
            for each in deliveries(database, redact(message.id))
            if each.subject.recipient == client
        ]
    addressed = [each for each in found if each.subject.recipient == message.recipient]
    return by_key(addressed).get(message.key) or by_key(found).get(message.key)


def namesakes(found: list[Status], shown: Status) -> list[Status]:
    """Return the publisher's messages that have the id of `shown`, and another recipient.

    An earlier attempt that reached nobody is left out, since `shown` has corrected it.
    """
    return [
        each
        for each in found
        if each.subject.client == shown.subject.client
        and each.subject.recipient != shown.subject.recipient
        and (each.delivered_at is not None or each.last.at >= shown.events[0].at)
    ]


def deliveries(database: sqlite3.Connection, identifier: str) -> list[Status]:
    """Return the statuses of the messages with this id, as their recipients may see them.

    Attempts that reached no inbox are left out.
    """
    events = recent.read_events(database, identifier)
    reached = {
        (event.client, event.at)  # an outcome has the time of its `received`
        for event in events
        if event.action == Action.FORWARDED or event.dead_in
    }
    found = statuses(
        event for event in events if (event.client, event.at) in reached or event.action in _NOTICES
    )
    return [
        each
        for each in found
        if each.subject.distribution_id == identifier and each.delivered_at is not None
    ]


def with_id(event: MessageEvent) -> MessageEvent:
    if event.distribution_id or not event.body_sha256:
        return event
    return replace(event, distribution_id=id_of_digest(event.client, event.body_sha256))


def event_columns(status: Status) -> tuple[object, ...]:
    """Return the values of the columns from `sender` to `is_exercise` that a status provides."""
    subject = status.subject
    sender = subject.sender or subject.client  # the hub may not have read the envelope
    is_status_known = status.is_exercise or status.delivered_at is not None
    return (
        sender,
        subject.recipient,
        subject.kind,
        subject.use_case,
        subject.case_id,
        subject.references,
        status.state,
        status.last.status_code,
        _reason(status),
        status.is_exercise if is_status_known else None,
    )


def namesake_row(listed: MessageRow, status: Status) -> MessageRow:
    """Return a row for one of a listed message's namesakes, which have none in the database."""
    subject = status.subject
    return MessageRow(
        vhost=listed.vhost,
        id=listed.id,
        changed=listed.changed,
        at=status.events[0].at.timestamp(),
        sender=subject.sender or subject.client,
        recipient=subject.recipient,
        publisher=listed.publisher,
        kind=subject.kind,
        use_case=subject.use_case,
        case_id=subject.case_id,
        about=subject.references,
        state=status.state,
        code=status.last.status_code,
        reason=_reason(status),
        is_exercise=status.is_exercise,
        is_namesake=True,
    )


def _reason(status: Status) -> str:
    """Return a row's `reason`, as `MessageRow` describes it."""
    if _is_overdue(status):
        return OVERDUE
    return status.last.reason or (DUPLICATE if _was_delivered_twice(status) else "")


def _was_delivered_twice(status: Status) -> bool:
    """Return whether one body has reached the inbox more than once."""
    # An outcome has the time of its `received`, and only one of the two has the digest.
    digest_at = {event.at: event.body_sha256 for event in status.events if event.body_sha256}
    digests = [digest_at.get(each.at) for each in status.events if each.action == Action.FORWARDED]
    return len(set(digests)) < len(digests)


def _is_overdue(status: Status) -> bool:
    """Return whether the watch has reported a delivered, unanswered message as overdue."""
    if status.state is not State.DELIVERED or status.delivered_at is None:
        return False
    notices = (event for event in status.events if event.action in _NOTICES)
    return any(notice.at >= status.delivered_at for notice in notices)


def keys_of(status: Status) -> list[Key]:
    """Return the keys of a message's rows. A converted message has a row in both vhosts."""
    vhosts = {name for event in status.events for name in (event.vhost, event.inbox_vhost) if name}
    return [(vhost, status.subject.distribution_id, status.subject.client) for vhost in vhosts]


def by_key(found: list[Status]) -> dict[Key, Status]:
    """Return the status that each row shows, by the row's key.

    If a client has used one id for several recipients, the row shows the first message that was
    delivered, or the last message if none was. The others are its `namesakes`.
    """
    rows: dict[Key, Status] = {}
    for status in found:
        for key in keys_of(status):
            if key not in rows or rows[key].delivered_at is None:
                rows[key] = status
    return rows
