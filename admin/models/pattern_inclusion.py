"""Decides whether one pattern accepts a text that another pattern refuses."""

from functools import lru_cache
from typing import Any, Final

import interegular
from interegular.fsm import Alphabet

from validators.patterns import for_whole_text

_CLOCK: Final = "([01][0-9]|2[0-3]):[0-5][0-9]"
_DATE_TIME: Final = (
    "[0-9]{4}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])"
    rf"[Tt]{_CLOCK}:[0-5][0-9](\.[0-9]+)?([Zz]|[+\-]{_CLOCK})"
)
"""A pattern that every date-time matches."""


@lru_cache(maxsize=1024)
def takes_more(pattern: str, other: str, is_date: bool) -> bool:
    """Return whether `pattern` accepts a text that `other` refuses; "" accepts every text.

    With `is_date`, only date-times are compared. If no automaton can be built for one of the
    patterns, the answer is True, so that no breaking change is missed.

    The function walks both automata together and stops at the first such text, because building
    their difference would take seconds.
    """
    if not other:
        return False
    try:
        one = _automaton(pattern, is_date)
        two = _automaton(other, is_date)
    except interegular.Unsupported, interegular.InvalidSyntax:
        return True
    alphabet, (letters, others) = Alphabet.union(one.alphabet, two.alphabet)
    waiting: list[tuple[Any, Any]] = [(one.initial, two.initial)]
    seen = set(waiting)
    while waiting:
        here, there = waiting.pop()
        if here in one.finals and there not in two.finals:
            return True
        for letter in alphabet.by_transition:
            state = one.map.get(here, {}).get(letters[letter])
            step = (state, two.map.get(there, {}).get(others[letter]))
            if state is not None and step not in seen:
                seen.add(step)
                waiting.append(step)
    return False


@lru_cache(maxsize=256)
def _automaton(pattern: str, is_date: bool) -> interegular.FSM:
    """Build the automaton of the whole texts that a pattern matches; with `is_date`, date-times."""
    taken = interegular.parse_pattern(for_whole_text(pattern)).to_fsm()
    return taken & interegular.parse_pattern(_DATE_TIME).to_fsm() if is_date else taken
