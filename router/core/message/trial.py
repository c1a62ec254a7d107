"""Checks a valid message against the pack on trial (docs/how-to/install-models.md#try-it).

Invariant: the result is only logged. No error of that pack leaves this module, so a trial changes
no decision.
"""

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from router.cause import BrokenRule
from router.core.directory.clients import Format
from router.core.message.envelope import Unread, ValidMessage, read_json, read_xml
from router.core.message.invalid_bodies import name_repeated_elements, rules_broken_on_trial
from validators import Fault, Pack

PASSED: Final = "passed"
REFUSED: Final = "refused"
UNCHECKED: Final = "unchecked"


class TrialResult(Struct, frozen=True, gc=False):
    """What the pack named `pack` says of a message. `error` names the type of a check's error."""

    pack: str
    outcome: str
    faults: tuple[BrokenRule, ...] = ()
    error: str = ""


class Trial:
    """A vhost's trial of the pack `name`. `pack` is None if this worker cannot use that pack."""

    def __init__(self, name: str, pack: Pack | None) -> None:
        self.pack = pack
        self.unchecked = TrialResult(name, UNCHECKED)
        self._name = name
        self._passed = TrialResult(name, PASSED)

    def check(self, body: bytes, form: Format, valid: ValidMessage, own: Pack) -> TrialResult:
        """Check a body as it was sent. The vhost's `own` pack has read it as `valid`."""
        if self.pack is None:
            return self.unchecked
        try:
            faults = _faults_in(body, form, valid, self.pack)
            if faults is None:
                return self._passed
            return TrialResult(self._name, REFUSED, rules_broken_on_trial(faults, own, self.pack))
        except Exception as error:
            return TrialResult(self._name, UNCHECKED, error=type(error).__name__)


def _faults_in(
    body: bytes, form: Format, valid: ValidMessage, pack: Pack
) -> Sequence[Fault] | None:
    """Return why a vhost with this pack would refuse the body, or None if it would not."""
    if form is Format.XML:
        result = read_xml(body, pack)
        return name_repeated_elements(result.faults) if isinstance(result, Unread) else None
    if not valid.has_usual_envelope:
        result = read_json(body, pack)
        return result.faults if isinstance(result, Unread) else None
    return pack.validate_content(valid.envelope.content).faults or None
