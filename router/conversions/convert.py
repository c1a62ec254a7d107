"""Convert a message for a client of another model version or force (docs/conversions.md).

Law: the same input gives the same bytes. A value that a conversion makes up depends only on the message's id and time.
Versions change one step at a time; the force changes at v3.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

import orjson
from msgspec import Struct

from router.conversions import ids
from router.conversions.context import MARK, Context, Element, Rule
from router.conversions.crossing import BY_ROOT, HEADER, KEEP_HEADER, STATE, limit_fields
from router.conversions.refusals import NotConvertible, refusal
from router.conversions.room import Room
from router.conversions.rules import Compiler, Rules, SiteMaps, UseCaseRules
from router.conversions.vehicles import Fleet, Gathered, gather, spread
from router.conversions.whitelist import keep
from validators import Pack
from validators.model import Array, Object, Text
from validators.xml import MAX_WRITTEN_BYTES

HEALTH_PERIMETER: Final = "15-15"
FIRE_PERIMETER: Final = "15-18"
PERIMETERS: Final = (HEALTH_PERIMETER, FIRE_PERIMETER)
GENERATIONS: Final = ("v1", "v2", "v3")
PIVOT: Final = "v3"
"""The generation at which the force changes."""
TO_FIRE: Final = f"{HEALTH_PERIMETER}_{FIRE_PERIMETER}"
TO_HEALTH: Final = f"{FIRE_PERIMETER}_{HEALTH_PERIMETER}"
_KEEP_STATUS: Final = keep({"caseId": None, "resourceId": None, "state": STATE})
_JOINT: Final = ids.JOINT.encode()
_UNCHECKED_IDS: Final = frozenset(("createCase", "resourcesRequest", "documentLink"))
"""These have an id that no pattern has checked: v2 leaves it open, or the hub takes it from the envelope."""


class Side(Struct, frozen=True):
    """The models and the perimeter of one vhost."""

    generation: str
    perimeter: str = HEALTH_PERIMETER

    def __str__(self) -> str:
        return f"{self.generation} {self.perimeter}"

    @property
    def is_fire(self) -> bool:
        return self.perimeter == FIRE_PERIMETER


class Converted(Struct, frozen=True):
    """The result of a conversion."""

    messages: tuple[bytes, ...]
    """JSON, in the order of delivery. Empty only if `left_out` says why."""
    lost: tuple[str, ...]
    """The fields that the messages do not have as they were."""
    fleet: Fleet | None = None
    """The vehicles to remember."""
    filled: tuple[str, ...] = ()
    """The fields whose values the hub made up."""
    left_out: str = ""
    """The cause to report to the sender about vehicles that the target cannot express."""


class _UseCase(Struct, frozen=True):
    """The compiled rules of one use case in one step."""

    rules: tuple[Rule, ...]
    becomes: str
    vehicles: str


class Conversion:
    """The compiled rules from one side to another. If no way leads there, it refuses each message."""

    def __init__(self, rules: Rules, source: Side, target: Side, pack: Pack, source_pack: Pack) -> None:
        """Compile the steps. `pack` is the target's; the fire service's pack may have a site's code maps."""
        self.source, self.target = source, target
        self.name = f"{source} > {target}"
        self.changes_perimeter = source.perimeter != target.perimeter
        self._changes_nothing = source == target
        site_maps = (source_pack if source.is_fire else pack).code_maps
        self._steps = [_compile_step(rules, name, pack, site_maps) for name in _plan_steps(source, target)]
        self._models = {case.root: case.model for case in source_pack.manifest.use_cases}
        self._source_ids = {root: ids.list_ids(model) for root, model in source_pack.classes()[2].items()}
        is_narrow = target.generation == ids.NARROW
        self._folding = {root: ids.compile_folding(model, is_narrow) for root, model in pack.classes()[2].items()}
        # A shortcut: a header without other fields needs no white-list, except in v1, which leaves its parties open.
        headed = {case.root for case in source_pack.manifest.use_cases if case.header}
        self._closed_header = set() if source.generation == GENERATIONS[0] or target.is_fire else headed
        # Another: ids fit their own generation, and those of v2 fit each one. `_UNCHECKED_IDS` are the exceptions.
        fit = source.generation in (target.generation, ids.NARROW)
        self._ids_fit = headed - _UNCHECKED_IDS if fit else set()

    def convert(self, text: bytes, fleet: Fleet | None = None, max_message_bytes: int = MAX_WRITTEN_BYTES) -> Converted:
        """Convert the JSON of a message that is valid at the source. `fleet` is what the last conversion for the same
        sender, recipient and case returned. Raises NotConvertible."""
        if self._changes_nothing:
            return Converted((text,), ())
        envelope = orjson.loads(text)
        if len(envelope["content"]) != 1:
            raise refusal("several_contents")
        message = envelope["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]
        root = next(filter(self._models.__contains__, message), "")
        if not self._steps or root not in self._steps[0]:
            raise self._refuse(root)
        body = message.pop(root)
        recipient = envelope["descriptor"]["explicitAddress"]["explicitAddressValue"]
        identifier, room = envelope["distributionID"], Room(max_message_bytes)
        context = Context(body, identifier, envelope["senderID"], recipient, envelope["dateTimeSent"], room)
        if root not in self._closed_header or not message.keys() <= HEADER.keys():
            KEEP_HEADER(message, context)
        if has_folded_ids := _JOINT in text:
            ids.unfold_all(body, context, self.source.generation == ids.NARROW, self._source_ids[root])
        use_cases, gathered = self._apply_steps(root, context, fleet, envelope["distributionKind"] == "Cancel")
        if any(made not in self._folding for made, _ in use_cases):
            raise self._refuse(root)
        folded = self._fold_ids(use_cases, context) if has_folded_ids or root not in self._ids_fit else use_cases
        messages = _write_messages(envelope, message, folded, room)
        filled = tuple(context.filled)
        if self.target.is_fire:  # a medical note that an earlier step wrote has stayed behind
            filled = tuple(name for name in filled if not name.startswith("medicalNote."))
        kept, left_out = (gathered.fleet, gathered.left_out) if gathered else (None, "")
        return Converted(messages, tuple(context.lost), kept, filled, left_out)

    def _fold_ids(self, use_cases: list[tuple[str, Element]], context: Context) -> Iterator[tuple[str, Element]]:
        """Fold the ids of each use case when its turn comes: a folded id is a copy, and the room may end before."""
        for made, body in use_cases:
            for rule in self._folding[made]:
                rule(body, context)
            yield made, body

    def _apply_steps(
        self, root: str, context: Context, fleet: Fleet | None, cancels: bool
    ) -> tuple[list[tuple[str, Element]], Gathered | None]:
        """Return the use cases that the message becomes, and the vehicles of an RC-RI among them."""
        use_cases, gathered = [(root, context.root)], None
        for step in self._steps:
            before, use_cases = use_cases, []
            for name, body in before:
                if (case := step.get(name)) is None:
                    raise self._refuse(root)
                context.root = body
                for rule in case.rules:
                    rule(body, context)
                if case.vehicles == "spread":
                    use_cases += spread(body)
                elif case.vehicles == "gather":
                    gathered = gather(body, context, fleet or Fleet(), cancels)
                    use_cases += [(case.becomes, gathered.body)] if gathered.body else []
                else:
                    use_cases.append((case.becomes, body))
        return use_cases, gathered

    def _refuse(self, root: str) -> NotConvertible:
        if root == "createCaseHealthUpdate" and self.changes_perimeter:
            return refusal("partial_update")
        model = self._models.get(root, "?")
        return refusal("no_conversion", use_case=model, source=str(self.source), target=str(self.target))


def _write_messages(
    envelope: Element, header: Element, use_cases: Iterable[tuple[str, Element]], room: Room
) -> tuple[bytes, ...]:
    """Encode a whole message for each use case; all but the first get their own id. Raises NotConvertible."""
    identifier, written = envelope["distributionID"], []
    for number, (root, body) in enumerate(use_cases, 1):
        message = {**header, root: body}
        if number > 1:
            envelope["distributionID"] = own = f"{identifier}{MARK}{number}"
            message |= {"messageId": own} if "messageId" in header else {}
        envelope["content"] = [{"jsonContent": {"embeddedJsonContent": {"message": message}}}]
        try:
            written.append(orjson.dumps(envelope))
        except orjson.JSONEncodeError:
            raise refusal("too_deep") from None
        room.take(len(written[-1]))
    return tuple(written)


def _plan_steps(source: Side, target: Side) -> list[str]:
    """Return the names of the steps from one side to the other; none if no way leads there."""
    if source.generation not in GENERATIONS or target.generation not in GENERATIONS:
        return []
    if source.perimeter == target.perimeter:
        return _plan_versions(source.generation, target.generation)
    if source.perimeter not in PERIMETERS or target.perimeter not in PERIMETERS:
        return []
    crossing = TO_FIRE if target.is_fire else TO_HEALTH
    return [*_plan_versions(source.generation, PIVOT), crossing, *_plan_versions(PIVOT, target.generation)]


def _plan_versions(source: str, target: str) -> list[str]:
    start, end = GENERATIONS.index(source), GENERATIONS.index(target)
    forward = 1 if end > start else -1
    return [f"{GENERATIONS[at]}_{GENERATIONS[at + forward]}" for at in range(start, end, forward)]


def _compile_step(rules: Rules, name: str, pack: Pack, site_maps: SiteMaps) -> Mapping[str, _UseCase]:
    """Compile a step. A use case that may cross between forces and has no rules passes as it is."""
    step = rules.steps[name]
    compiler = Compiler(rules, step, _find_vehicle_types(pack), site_maps)
    compiled = {}
    for root, case in {**dict.fromkeys(BY_ROOT, UseCaseRules()), **step.use_cases}.items():
        becomes = case.becomes or root
        lines = step.use_cases[case.like].rules if case.like else case.rules
        first = compiler.compile((*lines, *({"each": field, "rules": lines} for field in case.also_in)))
        limits: tuple[Rule, ...] = ()
        if name == TO_FIRE:
            limits = (_KEEP_STATUS,) if root == "resourcesStatus" else limit_fields(becomes)
        compiled[root] = _UseCase((*first, *limits, *compiler.compile(case.complete)), becomes, case.vehicles)
    return compiled


def _find_vehicle_types(pack: Pack) -> Mapping[str, frozenset[str]]:
    """Return a pack's codes for vehicles, by root element. Packs of one generation differ in them."""
    found = {}
    for root, node in pack.classes()[2].items():
        vehicles = node.fields.get("resource")
        vehicle = vehicles.items if isinstance(vehicles, Array) else None
        code = vehicle.fields.get("vehicleType") if isinstance(vehicle, Object) else None
        if isinstance(code, Text) and code.codes:
            found[root] = frozenset(code.codes)
    return found
