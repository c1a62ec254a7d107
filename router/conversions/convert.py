"""A message as a client of another version or perimeter reads it: `(message, way, last state) -> messages, losses, new
state` (docs/conversions.md).

Law: the same input gives the same bytes. What a conversion makes up follows from the message's id and its own time;
there is no clock here and no chance. Versions change one step at a time, perimeters at v3.
"""

from collections.abc import Mapping
from typing import Final

import orjson
from msgspec import Struct

from router.conversions.context import MARK, Context, Element, Rule
from router.conversions.refusals import NotConvertible, refusal
from router.conversions.rules import Compiler, Rules
from router.conversions.vehicles import Fleet, Gathered, gather, spread
from router.conversions.whitelist import Shape, keep
from validators import Pack
from validators.model import Array, Object, Text

HEALTH_PERIMETER: Final = "15-15"
PERIMETERS: Final = (HEALTH_PERIMETER, "15-18")
GENERATIONS: Final = ("v1", "v2", "v3")
PIVOT: Final = "v3"
"""The generation at which perimeters change."""
_PARTY: Final[Shape] = {"name": None, "URI": None}
_HEADER: Final[Shape] = {
    "messageId": None, "sender": _PARTY, "sentAt": None, "kind": None, "status": None, "recipient": _PARTY,
}  # fmt: skip
_KEEP_HEADER: Final = keep(_HEADER)
"""The fields beside a use case. The models leave others open: they could hold anything."""


class Side(Struct, frozen=True):
    """What one vhost speaks."""

    generation: str
    perimeter: str = HEALTH_PERIMETER

    def __str__(self) -> str:
        return f"{self.generation} {self.perimeter}"


class Converted(Struct, frozen=True):
    """The messages as JSON, in the order in which they go out. `lost`: the fields that they do not have as they were.
    `fleet`: the vehicles to remember. `left_out`: the cause to report to the sender about vehicles that the target
    cannot express. Only with such a cause can there be no message."""

    messages: tuple[bytes, ...]
    lost: tuple[str, ...]
    fleet: Fleet | None = None
    filled: tuple[str, ...] = ()
    """The fields whose values the hub made up."""
    left_out: str = ""


class Conversion:
    """From one side to another, all rules made ready."""

    def __init__(self, rules: Rules, source: Side, target: Side, pack: Pack) -> None:
        """`pack`: the target's. Where no way leads there, every message is refused."""
        self.source, self.target = source, target
        self.name = f"{source} > {target}"
        self.changes_perimeter = source.perimeter != target.perimeter
        self._steps = [_compiled(rules, name, pack) for name in _steps(source, target)]
        self._models = {case.root: case.model for case in pack.manifest.use_cases}

    def convert(self, text: bytes, fleet: Fleet | None = None) -> Converted:
        """`text` is the JSON of a message that is valid at the source, `fleet` what the last conversion of the same
        sender, recipient and case returned. Raises NotConvertible."""
        if self.source == self.target:
            return Converted((text,), ())
        envelope = orjson.loads(text)
        if len(envelope["content"]) != 1:
            raise refusal("several_contents")
        message = envelope["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
        for root in message:
            if self._steps and root in self._steps[0]:
                break
        else:
            raise self._without_way(next((name for name in message if name not in _HEADER), ""))
        body = message.pop(root)
        identifier = envelope["distributionID"]
        recipient = envelope["descriptor"]["explicitAddress"]["explicitAddressValue"]
        context = Context(body, identifier, envelope["senderID"], recipient, envelope["dateTimeSent"], {})
        _KEEP_HEADER(message, context)
        use_cases, gathered = [(root, body)], None
        cancels = envelope["distributionKind"] == "Cancel"
        for step in self._steps:
            before, use_cases = use_cases, []
            for root, body in before:
                if root not in step:
                    raise self._without_way(root)
                changed, found = step[root].applied(root, body, context, fleet, cancels)
                use_cases += changed
                gathered = found or gathered
        kept, left_out = (gathered.fleet, gathered.left_out) if gathered else (None, "")
        messages = tuple(_written(envelope, message, identifier, use_cases))
        return Converted(messages, tuple(context.lost), kept, left_out=left_out)

    def _without_way(self, root: str) -> NotConvertible:
        if root == "createCaseHealthUpdate" and self.changes_perimeter:
            return refusal("partial_update")
        model = self._models.get(root, root[:64])
        return refusal("no_conversion", use_case=model, source=str(self.source), target=str(self.target))


class _UseCase(Struct, frozen=True):
    """The rules of one use case, as functions."""

    rules: tuple[Rule, ...]
    becomes: str
    vehicles: str

    def applied(
        self, root: str, body: Element, context: Context, fleet: Fleet | None, cancels: bool
    ) -> tuple[list[tuple[str, Element]], Gathered | None]:
        """The use cases that it becomes, and what is to be kept of the vehicles."""
        context.root = body
        for rule in self.rules:
            rule(body, context)
        if self.vehicles == "spread":
            return spread(body), None
        if self.vehicles == "gather":
            gathered = gather(body, context, fleet or Fleet(), cancels)
            return ([(self.becomes, gathered.body)] if gathered.body else []), gathered
        return [(self.becomes or root, body)], None


def _written(envelope: Element, message: Element, identifier: str, use_cases: list[tuple[str, Element]]) -> list[bytes]:
    """Whole messages; the second and all further ones get ids of their own. Changes `envelope`. Raises
    NotConvertible."""
    written = []
    for number, (root, body) in enumerate(use_cases, 1):
        headed = {**message, root: body}
        if number > 1:
            envelope["distributionID"] = own = f"{identifier}{MARK}{number}"
            headed |= {"messageId": own} if "messageId" in message else {}
        envelope["content"] = [{"jsonContent": {"embeddedJsonContent": {"message": headed}}}]
        try:
            written.append(orjson.dumps(envelope))
        except orjson.JSONEncodeError:
            raise refusal("too_deep") from None
    return written


def _steps(source: Side, target: Side) -> list[str]:
    """The names of the steps on the way, none where there is no way."""
    if source.generation not in GENERATIONS or target.generation not in GENERATIONS:
        return []
    if source.perimeter == target.perimeter:
        return _versions(source.generation, target.generation)
    if source.perimeter not in PERIMETERS or target.perimeter not in PERIMETERS:
        return []
    if source.perimeter == HEALTH_PERIMETER:
        change = [f"{source.perimeter}_{target.perimeter}"] if target.generation == PIVOT else []
        return [*_versions(source.generation, PIVOT), *change] if change else []
    if source.generation != PIVOT:
        return []
    return [f"{source.perimeter}_{target.perimeter}", *_versions(PIVOT, target.generation)]


def _versions(source: str, target: str) -> list[str]:
    start, end = GENERATIONS.index(source), GENERATIONS.index(target)
    forward = 1 if end > start else -1
    return [f"{GENERATIONS[at]}_{GENERATIONS[at + forward]}" for at in range(start, end, forward)]


def _compiled(rules: Rules, name: str, pack: Pack) -> Mapping[str, _UseCase]:
    step = rules.steps[name]
    compiler = Compiler(rules, step, _vehicle_types(pack))
    return {
        root: _UseCase(compiler.compiled(step.use_cases[case.like or root].rules), case.becomes, case.vehicles)
        for root, case in step.use_cases.items()
    }


def _vehicle_types(pack: Pack) -> Mapping[str, frozenset[str]]:
    """The codes that a pack knows for vehicles, by the use case's root element. They differ within a generation."""
    found = {}
    for root, node in pack.classes()[2].items():
        vehicles = node.fields.get("resource")
        vehicle = vehicles.items if isinstance(vehicles, Array) else None
        code = vehicle.fields.get("vehicleType") if isinstance(vehicle, Object) else None
        if isinstance(code, Text) and code.codes:
            found[root] = frozenset(code.codes)
    return found
