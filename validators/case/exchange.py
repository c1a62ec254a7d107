"""Computes the state of a case between two parties, from the messages delivered between them.

One state for all partners cannot be true, since each partner gets other messages. A part of the
state is left empty if a message that may have changed it cannot be read
(docs/how-to/editors/try-messages.md#the-state-of-a-case).
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from validators import Pack
from validators.case.fold import PART_OF_ROOT, fold_case
from validators.case.state import Case, CasePart

Pair = frozenset[str]
"""The ids of the two parties of an exchange."""

_RULES_ACROSS_MESSAGES: Final = {
    "unknown_patient": CasePart.SITUATION,
    "age_of_another_birth": CasePart.SITUATION,
    "reversed_answer": CasePart.REQUESTS,
}
"""The contradictions that an unread message may explain, each with that message's part."""


class CaseMessage(Struct, frozen=True):
    """One message of a case, as far as the page knows it.

    `model` is a name such as "RS-RR", or "" if it is not known. `envelopes` has the parsed bodies
    that were delivered; a conversion may have made several of one message. It is None if the
    message was not delivered, and empty if it was delivered and cannot be read.
    """

    parties: Pair
    model: str
    envelopes: Sequence[Any] | None
    is_exercise: bool = False

    @property
    def exchange(self) -> tuple[Pair, bool]:
        """What the messages of one state share. An exercise may reuse the id of a real case."""
        return self.parties, self.is_exercise


def state_between(
    parties: Pair,
    messages: Iterable[CaseMessage],
    now_seconds: float,
    packs: Sequence[Pack],
    *,
    is_exercise: bool = False,
) -> Case:
    """Return the state of the exchange between two parties. `messages` may be in any order.

    Messages that were not delivered, or that are between other parties, are ignored. So are
    exercises in a real case, and real messages in an exercise.
    """
    delivered = [
        each
        for each in messages
        if each.exchange == (parties, is_exercise) and each.envelopes is not None
    ]
    envelopes = [envelope for each in delivered for envelope in each.envelopes or ()]
    case = fold_case(envelopes, now_seconds, packs)

    roots = {each.model: each.root for pack in packs for each in pack.manifest.use_cases}
    for model in {each.model for each in delivered if not each.envelopes}:
        if model not in roots:
            case.unknown_parts |= set(CasePart)
        elif roots[model] in PART_OF_ROOT:
            case.unknown_parts.add(PART_OF_ROOT[roots[model]])
        else:
            case.has_other_models = True
    return _without_unknown_parts(case)


def _without_unknown_parts(case: Case) -> Case:
    unknown = case.unknown_parts
    return replace(
        Case(case.id) if CasePart.SITUATION in unknown else case,
        requests=[] if CasePart.REQUESTS in unknown else case.requests,
        vehicles=[] if CasePart.VEHICLES in unknown else case.vehicles,
        contradictions=[
            each
            for each in case.contradictions
            if _RULES_ACROSS_MESSAGES.get(each.rule) not in unknown
        ],
        unknown_parts=unknown,
        has_other_models=case.has_other_models,
    )
