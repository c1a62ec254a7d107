"""The cause of a refusal: one text for the sender's error report, and one for the log."""

from collections.abc import Mapping
from typing import Final, Self

_LOGGED_FACTS: Final = frozenset(
    (
        "client",
        "force",
        "instead",
        "kind",
        "limit",
        "most",
        "prefix",
        "reader",
        "reason",
        "rule",
        "senders",
        "size",
    )
    + (
        "source",
        "target",
        "use_case",
        "used",
        "wanted",
        "vhost",
        "perimeter",
        "carried",
        "since",
        "delivered_at",
    )
    + ("now", "code")
)
"""The placeholders whose text comes from the hub, its directory or the models, and never from a
body."""


class Cause(str):
    """An `errorCause`: French, then English after a slash. It may quote its sender; `logged` never
    does."""

    logged: str

    def __new__(cls, text: str, logged: str = "") -> Self:
        made = super().__new__(cls, text)
        made.logged = logged
        return made

    @classmethod
    def of_sentences(cls, sentences: tuple[str, str], facts: Mapping[str, str | int]) -> Self:
        """Fill the placeholders of a French and an English sentence."""
        template = " / ".join(sentences)
        logged = {key: value if key in _LOGGED_FACTS else "…" for key, value in facts.items()}
        return cls(template.format_map(facts), template.format_map(logged))
