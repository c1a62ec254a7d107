"""Formats parked messages for the operator. The text never contains a message's payload."""

from datetime import UTC, datetime

from admin.parked.message import Parked
from clientlib.display import printable

HEADING = ("ID", "PARKED (UTC)", "REASON", "CLIENT", "BYTES", "DISTRIBUTION ID")


def row(parked: Parked) -> tuple[str, ...]:
    """Return a parked message as one table row, with the columns of `HEADING`."""
    cells = (
        parked.id,
        moment(parked.parked_at_ms),
        parked.reason,
        parked.client,
        parked.body_bytes,
        parked.reference,
    )
    return tuple(printable(str(cell)) for cell in cells)


def details(parked: Parked) -> str:
    """Format everything known about a parked message except its payload, one fact on a line."""
    facts = (
        ("id", parked.id),
        ("vhost", parked.vhost),
        ("distributionID", parked.reference),
        ("client", parked.client),
        ("reason", parked.reason),
        ("history", history(parked.history)),
        ("first seen", moment(parked.first_seen_ms)),
        ("parked", moment(parked.parked_at_ms)),
        (
            "kept until",
            moment(parked.expires_at_ms) if parked.expires_at_ms else "24 h after it was parked",
        ),
        ("origin", parked.origin),
        ("content type", parked.content_type),
        ("body", f"{parked.body_bytes} bytes, SHA-256 {parked.body_sha256}"),
    )
    return "\n".join(f"{name:<15} {printable(value)}" for name, value in facts if value)


def history(text: str) -> str:
    """Replace the timestamps in a history header (`<ms> <what>;…`) by dates, and keep the rest."""
    steps = []
    for step in text.split(";"):
        at, blank, what = step.strip().partition(" ")
        readable = blank and at.isascii() and at.isdigit() and len(at) <= 15
        steps.append(f"{moment(int(at))} {what}" if readable else step.strip())
    return "; ".join(step for step in steps if step)


def moment(ms: int) -> str:
    """Format epoch milliseconds as `2026-01-31 12:00:00Z`, or as "?" if the value is invalid."""
    try:
        return f"{datetime.fromtimestamp(ms / 1000, UTC):%Y-%m-%d %H:%M:%S}Z" if ms > 0 else "?"
    except ValueError, OverflowError, OSError:
        return "?"
