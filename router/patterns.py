"""Builds and parses the broker's patterns that match one of several texts. Does no I/O.

RabbitMQ 4.3 refuses a permission or a policy whose pattern is longer than `MAX_BYTES`. The inboxes
of nine clients fill that. So a longer list is factored, with each shared part written only once:
`sdis-(50|76)\\.in\\.(ack|info|message)`.

An *alternative* is the pattern for one text: the escaped text, which a comment may follow.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from typing import Final

MAX_BYTES: Final = 1024
_MAX_ALTERNATIVES: Final = 100_000
"""A pattern with more alternatives is not the hub's. An operator's can have billions."""
_TOKEN: Final = re.compile(r"\(\?#[^)]*\)|\\.|.", re.DOTALL)
"""A comment, an escaped character or a plain one."""
_DOT: Final = r"\."

_Tokens = tuple[str, ...]


def fits(pattern: str) -> bool:
    """Return whether the broker accepts a pattern of this length."""
    return len(pattern.encode()) <= MAX_BYTES


def spelled_out(alternatives: Sequence[str]) -> str:
    """Return the pattern that lists each alternative in full, however long it becomes."""
    listed = "|".join(alternatives)
    return f"^({listed})$" if len(alternatives) > 1 else f"^{listed}$"


def any_of(alternatives: Sequence[str]) -> str:
    """Return the pattern that matches exactly these alternatives.

    It is spelled out if that fits, so that an operator can read it. Otherwise it is factored, and
    may still not fit.
    """
    if fits(pattern := spelled_out(alternatives)):
        return pattern

    # The names of one client differ in their last word, and most clients have the same last words.
    endings_by_stem: dict[_Tokens, set[_Tokens]] = defaultdict(set)
    for alternative in alternatives:
        tokens = tuple(_TOKEN.findall(alternative))
        last_dot = max((at for at, token in enumerate(tokens) if token == _DOT), default=0)
        endings_by_stem[tokens[:last_dot]].add(tokens[last_dot:])
    stems_by_endings: dict[str, list[_Tokens]] = defaultdict(list)
    for stem, endings in endings_by_stem.items():
        stems_by_endings[_factored(endings)].append(stem)
    groups = sorted(_factored(stems) + endings for endings, stems in stems_by_endings.items())
    return f"^({'|'.join(groups)})$"


def alternatives_of(pattern: str) -> list[str]:
    """Return the alternatives from which `any_of` or `spelled_out` built a pattern.

    The result for any other pattern has no meaning.
    """
    return list(filter(None, _expanded(iter(_TOKEN.findall(pattern[1:-1])))))


def _factored(texts: Collection[_Tokens]) -> str:
    """Return a pattern for distinct texts, with their shared start and end written once."""
    start = _shared_start(texts)
    if len(texts) == 1:
        return "".join(start)
    rests = [text[len(start) :] for text in texts]
    end = _shared_start([rest[::-1] for rest in rests])[::-1]
    middles_by_first_token: dict[_Tokens, list[_Tokens]] = defaultdict(list)
    for rest in rests:
        middle = rest[: len(rest) - len(end)]
        middles_by_first_token[middle[:1]].append(middle)
    choices = sorted(map(_factored, middles_by_first_token.values()))
    return f"{''.join(start)}({'|'.join(choices)}){''.join(end)}"


def _shared_start(texts: Collection[_Tokens]) -> _Tokens:
    shortest = min(texts, key=len)
    for at, token in enumerate(shortest):
        if any(text[at] != token for text in texts):
            return shortest[:at]
    return shortest


def _expanded(tokens: Iterator[str]) -> list[str]:
    """Read tokens to the end of the current group, and return the texts that the group allows."""
    finished: list[str] = []
    current = [""]
    for part in tokens:
        if part == ")":
            break
        if part == "|":
            finished += current
            current = [""]
            continue
        choices = _expanded(tokens) if part == "(" else [part]
        if len(current) * len(choices) > _MAX_ALTERNATIVES:
            choices = []
        current = [text + choice for text in current for choice in choices]
    return finished + current
