"""The life of messages, from the log lines about them: what happened, where and when, and their state. Pure.

A message is `delivered` when its recipient has answered its sender, by an acknowledgement or an error about it. Until
then it is in its inbox; `inboxes` asks whether that was emptied.
"""

import textwrap
from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Final

from msgspec import Struct

from admin.trace.state import State, answer_to, most_complete, state_of
from client.messages import printable
from router import names
from router.core.message_ids import ERROR_STEP
from router.core.message_ids import redacted as as_told
from router.observe.log_reader import LogLine, Logs, in_order

IN_INBOX: Final = "in inbox, nothing has shown that it was read"


class Stage(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One thing that happened. `replica` is host/worker; `duration_ms` runs from the delivery to the last confirm."""

    at: datetime
    what: str
    queue: str = ""
    replica: str = ""
    duration_ms: float | None = None
    detail: str = ""


class Message(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One message. `state` is in words, `outcome` for programs; `about` is the id that an acknowledgement or an error
    refers to."""

    distribution_id: str
    state: str
    outcome: State
    vhost: str = ""
    inbox_vhost: str = ""
    """Its recipient's, if that is another one."""
    sender: str = ""
    recipient: str = ""
    kind: str = ""
    use_case: str = ""
    message_id: str = ""
    case_id: str = ""
    about: str = ""
    stages: list[Stage] = []


def written(identifier: str) -> set[str]:
    """The forms that an id may have in a log line: as it is, or redacted when it does not look like an id."""
    return {identifier, as_told(identifier)}


def gathered(logs: Logs, identifier: str) -> list[LogLine]:
    """The lines of the messages with this id, and of the messages that they refer to or that refer to them. Raises
    LogsError."""
    asked = written(identifier)
    lines = logs.find(asked)
    ids = {line.distribution_id for line in lines} - {""}
    if asked & ids:  # a distributionID: lines of its answers name it; only a message that it refers to is missing
        missing = {line.references for line in lines if line.distribution_id in asked} - {""}
    else:  # a messageId or caseId: answers and undecoded copies do not have it
        missing = ids
    if not missing:
        return lines
    found = logs.find(ids | missing)
    return in_order([*lines, *(line for line in found if not line.has(asked))])


def told(lines: Iterable[LogLine]) -> list[Message]:
    """The messages that the lines (oldest first) are about, in the order of their first line."""
    grouped: dict[str, list[LogLine]] = {}
    for line in lines:
        grouped.setdefault(line.distribution_id, []).append(line)
    answers: dict[str, list[LogLine]] = {}
    for group in grouped.values():
        for line in group:
            if line.references and line.action == "forwarded":
                answers.setdefault(line.references, []).append(line)
    return [_message(identifier, group, answers.get(identifier, [])) for identifier, group in grouped.items()]


def stages(lines: Iterable[LogLine]) -> list[Stage]:
    """The stages of one message, from its lines, oldest first."""
    found, taken_at = list[Stage](), dict[int | None, datetime]()
    for line in lines:
        if line.action == "received":
            taken_at[line.worker] = line.at
        found.append(_stage(line, taken_at.get(line.worker)))
    return found


def _message(identifier: str, lines: list[LogLine], answers: list[LogLine]) -> Message:
    best = most_complete(lines)
    answer = answer_to(best, answers)
    return Message(
        distribution_id=identifier,
        state=_state(lines[-1], answer),
        outcome=state_of(lines[-1], answer),
        vhost=best.vhost,
        inbox_vhost=best.inbox_vhost,
        sender=best.sender,
        recipient=best.recipient,
        kind=best.kind,
        use_case=best.use_case,
        message_id=best.message_id,
        case_id=best.case_id,
        about=best.references,
        stages=stages(lines),
    )


def _state(last: LogLine, answer: LogLine | None) -> str:
    if answer is not None and last.action in ("forwarded", "received"):  # received: once more, after a redelivery
        return f"delivered and {_answered(answer)} ({answer.distribution_id})"
    if last.action == "refused" and last.dead_in:
        return f"not delivered: {last.reason} in {last.dead_in}, its sender was told (500)"
    return {
        "received": "in the router's hands",
        "forwarded": IN_INBOX,
        "refused": f"refused {last.status_code} {last.reason}",
        "retried": f"waits for another try ({last.reason})",
        "parked": f"parked ({last.reason})",
        "discarded": f"discarded ({last.reason})",
        "expired": "expired while it was parked",
    }.get(last.action, last.action)


def _answered(answer: LogLine) -> str:
    if answer.kind != "Ack":
        return "answered with an error"
    if answer.ack_refused:
        return "refused by its recipient"
    return "failed at its recipient" if answer.ack_step == ERROR_STEP else "acknowledged"


_FROM: Final = {
    names.DEAD_INBOX: "came back from its inbox",
    names.DEAD_SHARD: "came back from its shard",
    names.DEAD_PARKED: "came to the end of its parking",
    names.UNKNOWN_QUEUE: "received with a key of no client",
}
_BECAME: Final = {
    "forwarded": "forwarded and confirmed",
    "refused": "refused, report confirmed",
    "retried": "to be tried again",
    "parked": "parked",
    "discarded": "discarded",
    "expired": "expired",
}


def _stage(line: LogLine, taken_at: datetime | None) -> Stage:
    replica = f"{line.host}/worker-{line.worker}" if line.worker is not None else line.host
    if line.action == "received":
        return Stage(at=line.at, what=_received(line), queue=line.queue, replica=replica, detail=_received_how(line))
    # A line about an outcome has the time of its batch. The exact one is the delivery's plus the duration.
    at = line.at if taken_at is None else taken_at + timedelta(microseconds=line.duration_ns // 1000)
    return Stage(
        at=at,
        what=_BECAME.get(line.action, line.action),
        queue=line.queue,
        replica=replica,
        duration_ms=line.duration_ns / 1e6 if line.duration_ns else None,
        detail=_how(line),
    )


def _received(line: LogLine) -> str:
    if line.queue in _FROM:
        return _FROM[line.queue]
    if line.attempt:
        return "came back for another try"
    return "replayed and checked" if line.replayed else "received and checked"


def _received_how(line: LogLine) -> str:
    return ", ".join(
        word
        for word, holds in ((f"attempt {line.attempt + 1}", line.attempt), ("redelivered", line.redelivered))
        if holds
    )


def _how(line: LogLine) -> str:
    code = str(line.status_code or "")
    said = (code, line.reason, f"in {line.dead_in}" if line.dead_in else "")
    changes = (("converted to", line.converted), ("lost:", line.lost), ("filled:", line.filled))
    marks = [f"{label} {text}" for label, text in changes if text]
    says = ("says refused" if line.ack_refused else "", f"says {line.ack_step}" if line.ack_step else "")
    marked = ("marked possible duplicate" if line.possible_duplicate else "",)
    return ", ".join(filter(None, (" ".join(filter(None, said)), *marks, *says, *marked)))


# ---- as text for people --------------------------------------------------------------------------

_WHAT_WIDTH = 24
_QUEUE_WIDTH = 44
LIST_COLUMNS: Final = 80


def message_text(told: Message) -> str:
    """A message for people: its state, its parties, then a line for each stage."""
    heading = f"{printable(told.distribution_id) or '(no distributionID)'}\n  {printable(told.state)}"
    parties = f"{told.sender} → {told.recipient}" if told.sender or told.recipient else ""
    facts = (
        ("", f"{told.kind} {told.use_case}".strip()),
        ("", parties),
        ("vhost", " > ".join(filter(None, (told.vhost, told.inbox_vhost)))),
        ("case", told.case_id),
        ("message", told.message_id),
        ("about", told.about),
    )
    known = "  ".join(f"{name} {printable(value)}".strip() for name, value in facts if value)
    return "\n".join([heading, f"  {known}", *(f"  {stage_text(each)}" for each in told.stages)])


def list_text(told: Message) -> str:
    """A message of a list: when, and its id to copy; then who, what and its state. 80 columns, but for long ids."""
    about = f"{told.sender} → {told.recipient}  {told.use_case or told.kind}: {told.state.partition(' (')[0]}"
    indented = textwrap.wrap(
        printable(about), LIST_COLUMNS, initial_indent="  ", subsequent_indent="  ", break_on_hyphens=False
    )
    return "\n".join([f"{told.stages[0].at:%d %H:%M:%S}  {printable(told.distribution_id)}", *indented])


def stage_text(told: Stage) -> str:
    """One line; the time is UTC."""
    at = f"{told.at:%Y-%m-%d %H:%M:%S}.{told.at.microsecond // 1000:03d}Z"
    took = f"{told.duration_ms:.1f} ms" if told.duration_ms is not None else ""
    rest = "  ".join(printable(word) for word in (took, told.detail, told.replica) if word)
    return f"{at}  {told.what:<{_WHAT_WIDTH}}  {printable(told.queue):<{_QUEUE_WIDTH}}  {rest}".rstrip()
