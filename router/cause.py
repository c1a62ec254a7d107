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
        "now",
        "code",
    )
)
"""The placeholders whose values may be logged.

Their values come from the hub, its directory or the models, and never from a message's body.
"""


BrokenRule = tuple[str, str]
"""A field, or "" if the fault is of no single field, and the rule that a message breaks there."""
NO_CONVERSION: Final = "no_conversion"
"""The rule of every refusal of a message that the hub cannot convert. No sender is to blame."""
RULES_OF_THE_HUB: Final = frozenset((NO_CONVERSION, "no_inbox", "kept_too_long", "unkept"))
"""The rules by which the hub refuses a message although its sender has done nothing wrong."""


class Cause(str):
    """The `errorCause` text of an error report: French, then English after a slash.

    The text may quote what the sender wrote. The attribute `logged` is the same text without such
    quotes, and is the only form that may be logged. `broken_rules` say the same to programs.
    """

    logged: str
    broken_rules: tuple[BrokenRule, ...] = ()

    def __new__(cls, text: str, logged: str = "") -> Self:
        cause = super().__new__(cls, text)
        cause.logged = logged
        return cause

    @classmethod
    def of_sentences(cls, sentences: tuple[str, str], facts: Mapping[str, str | int]) -> Self:
        """Build a cause from a French and an English template, filled with `facts`."""
        template = " / ".join(sentences)
        logged = {key: value if key in _LOGGED_FACTS else "…" for key, value in facts.items()}
        return cls(template.format_map(facts), template.format_map(logged))
