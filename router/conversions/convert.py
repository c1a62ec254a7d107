"""Convert a message for a client of another model version or force (docs/concepts/conversions.md).

Law: the same input gives the same bytes. A value that a conversion makes up depends only on the
message's id and time. Versions change one step at a time; the force changes at v3.
"""

from collections.abc import Iterable, Iterator, Mapping
from math import inf
from typing import Final

import orjson
from msgspec import Struct

from router.conversions import ids
from router.conversions.context import MARK, Context, Element, Rule, find_messages
from router.conversions.crossing import BY_ROOT, HEADER, KEEP_HEADER, STATE, limit_fields
from router.conversions.fit import Fitting
from router.conversions.refusals import NotConvertible, refusal
from router.conversions.room import Room
from router.conversions.rules import Compiler, Models, Rules, UseCaseRules
from router.conversions.site_codes import compile_maps
from router.conversions.vehicles import Fleet, Gathered, gather, leave_out, spread
from router.conversions.whitelist import keep
from validators import Pack
from validators.model import Object, Text, find_node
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
_VEHICLE_LIST: Final = "resourcesInfoCisu"
_NOTE_IDS_OF_V1: Final = ("idPat", "idObs")
_JOINT: Final = ids.JOINT.encode()
_UNCHECKED_IDS: Final = frozenset(("createCase", "resourcesRequest", "documentLink"))
"""These have an id that no pattern has checked: v2 leaves it open, or the hub takes it from the
envelope."""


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


class _Step(Struct, frozen=True):
    """The compiled rules by root element, and the models to which their results are fitted before
    the next step."""

    use_cases: Mapping[str, _UseCase]
    models: Models


class Conversion:
    """The compiled rules from one side to another. If no way leads there, it refuses each
    message."""

    def __init__(
        self, rules: Rules, source: Side, target: Side, pack: Pack, source_pack: Pack
    ) -> None:
        """Compile the steps. `pack` is the target's."""
        self.source = source
        self.target = target
        self.name = f"{source} > {target}"
        self.changes_perimeter = source.perimeter != target.perimeter
        self._changes_nothing = source == target and pack is source_pack
        self._rules = rules
        self._target_models = pack.classes()[2]
        self._pack_name = pack.name
        to_fire = self.changes_perimeter and target.is_fire
        self._leaving, self._entering = compile_maps(source_pack, pack, rules.meanings, to_fire)
        self._steps = _compile_steps(rules, _plan_steps(source, target), self._target_models)
        types = find_node(self._target_models.get(_VEHICLE_LIST), "resource.vehicleType")
        self._vehicle_types = types.codes if isinstance(types, Text) else None
        self._models = {case.root: case.model for case in source_pack.manifest.use_cases}
        self._source_ids = {
            root: ids.list_ids(model) for root, model in source_pack.classes()[2].items()
        }
        is_narrow = target.generation == ids.NARROW
        self._folding = {
            root: ids.compile_folding(model, is_narrow) for root, model in pack.classes()[2].items()
        }
        # A shortcut: a header without other fields needs no white-list, except in v1, which leaves
        # its parties open.
        headed = {case.root for case in source_pack.manifest.use_cases if case.header}
        self._closed_header = (
            set() if source.generation == GENERATIONS[0] or target.is_fire else headed
        )
        # Another: ids fit their own generation, and those of v2 fit each one. `_UNCHECKED_IDS` are
        # the exceptions.
        fit = source.generation in (target.generation, ids.NARROW)
        self._ids_fit = headed - _UNCHECKED_IDS if fit else set()

    def convert(
        self,
        text: bytes,
        fleet: Fleet | None = None,
        max_message_bytes: int = MAX_WRITTEN_BYTES,
        now: float = inf,
    ) -> Converted:
        """Convert the JSON of a message that is valid at the source. `fleet` is what the last
        conversion for the same sender, recipient and case returned, and `now` the hub's time in
        epoch seconds. Raises NotConvertible.
        """
        if self._changes_nothing:
            return Converted((text,), ())
        envelope = orjson.loads(text)
        recipient = envelope["descriptor"]["explicitAddress"]["explicitAddressValue"]
        identifier = envelope["distributionID"]
        room = Room(max_message_bytes)
        context = Context(
            {}, identifier, envelope["senderID"], recipient, envelope["dateTimeSent"], room
        )
        if self.source == self.target:
            return self._adapt(text, envelope, context)
        if len(envelope["content"]) != 1:
            raise refusal("several_contents")
        (message,) = find_messages(envelope)
        root = self._find_root(message)
        if not self._steps or root not in self._steps[0].use_cases:
            raise self._refuse(root)
        context.root = body = message.pop(root)
        context.note_owner = recipient if self.source.is_fire else ""
        if root not in self._closed_header or not message.keys() <= HEADER.keys():
            KEEP_HEADER(message, context)
        if has_folded_ids := _JOINT in text:
            ids.unfold_all(
                body, context, self.source.generation == ids.NARROW, self._source_ids[root]
            )
        _apply(self._leaving.get(root, ()), body, context)
        use_cases, gathered = self._apply_steps(
            root, context, fleet, envelope["distributionKind"] == "Cancel", now
        )
        for made, body in use_cases:
            self._enter(made, body, context, root)
        left_out = self._leave_out(*use_cases[0], context, gathered)
        if left_out and not use_cases[0][1]["resource"]:
            use_cases = []
        folded = (
            self._fold_ids(use_cases, context)
            if has_folded_ids or root not in self._ids_fit
            else use_cases
        )
        messages = _write_messages(envelope, message, folded, room)
        filled = tuple(context.filled)
        # A medical note of an earlier step has stayed behind.
        if self.changes_perimeter and self.target.is_fire:
            filled = tuple(name for name in filled if not name.startswith("medicalNote."))
        return Converted(
            messages, tuple(context.lost), gathered.fleet if gathered else None, filled, left_out
        )

    def _adapt(self, text: bytes, envelope: Element, context: Context) -> Converted:
        """Convert between two packs of one generation and perimeter. A message that needs no change
        keeps its bytes."""
        messages = find_messages(envelope)
        left_out = ""
        # No step renames the ids of a note that the code maps write.
        if self.source.generation == GENERATIONS[0]:
            context.note_ids = _NOTE_IDS_OF_V1
        for message in messages:
            root = self._find_root(message)
            context.root = body = message[root]
            _apply(self._leaving.get(root, ()), body, context)
            self._enter(root, body, context, root)
            if left_out := self._leave_out(root, body, context, None):
                if len(messages) > 1:  # the report could not say what was delivered
                    raise refusal("several_contents")
                if not body["resource"]:
                    return Converted((), tuple(context.lost), left_out=left_out)
        if context.lost or context.filled:
            text = _encode(envelope, context.room)
        return Converted((text,), tuple(context.lost), None, tuple(context.filled), left_out)

    def _find_root(self, message: Element) -> str:
        return next(filter(self._models.__contains__, message), "")

    def _apply_steps(
        self, root: str, context: Context, fleet: Fleet | None, cancels: bool, now: float
    ) -> tuple[list[tuple[str, Element]], Gathered | None]:
        """Return the use cases that the message becomes, and the vehicles of an RC-RI among
        them."""
        use_cases = [(root, context.root)]
        gathered = None
        for step in self._steps:
            before = use_cases
            use_cases = []
            for name, body in before:
                if (case := step.use_cases.get(name)) is None:
                    raise self._refuse(root)
                context.root = body
                _apply(case.rules, body, context)
                if case.vehicles == "spread":
                    use_cases += spread(body)
                elif case.vehicles == "gather":
                    # Else an RS-SR would be told to send its list first.
                    if case.becomes not in self._target_models:
                        raise self._refuse(root)
                    gathered = gather(body, context, fleet or Fleet(), cancels, now)
                    use_cases.append((case.becomes, gathered.body))
                else:
                    use_cases.append((case.becomes, body))
            for name, body in use_cases:
                if name in step.models:
                    self._fit(name, body, step.models[name], context, fills=False)
        return use_cases, gathered

    def _enter(self, root: str, body: Element, context: Context, sent_root: str) -> None:
        """Apply the target's code maps to a use case, and fit it to the target's models. Raises
        NotConvertible."""
        if root not in self._target_models:
            raise self._refuse(sent_root)
        if self.target.generation == GENERATIONS[0]:
            context.note_ids = _NOTE_IDS_OF_V1
        context.root = body
        _apply(self._entering.get(root, ()), body, context)
        self._fit(root, body, self._target_models[root], context, fills=True)

    def _fit(self, root: str, body: Element, model: Object, context: Context, fills: bool) -> None:
        context.root = body
        Fitting(self._rules.meanings, self._rules.names, root, context, fills).fit(model)

    def _leave_out(
        self, root: str, body: Element, context: Context, gathered: Gathered | None
    ) -> str:
        """Remove the vehicles that the target's RC-RI cannot have; return the cause to report, or
        ""."""
        if root != _VEHICLE_LIST:
            return ""
        return leave_out(
            body, context, self._vehicle_types, gathered.passed_over if gathered else ()
        )

    def _fold_ids(
        self, use_cases: list[tuple[str, Element]], context: Context
    ) -> Iterator[tuple[str, Element]]:
        """Fold the ids of each use case when its turn comes: a folded id is a copy, and the room
        may end before."""
        for made, body in use_cases:
            _apply(self._folding[made], body, context)
            yield made, body

    def _refuse(self, root: str) -> NotConvertible:
        if root == "createCaseHealthUpdate" and self.changes_perimeter:
            return refusal("partial_update")
        target = self._pack_name if self.source == self.target else str(self.target)
        return refusal(
            "no_conversion",
            use_case=self._models.get(root, "?"),
            source=str(self.source),
            target=target,
        )


def _apply(rules: Iterable[Rule], body: Element, context: Context) -> None:
    for rule in rules:
        rule(body, context)


def _encode(envelope: Element, room: Room) -> bytes:
    """Encode a whole message and count it. Raises NotConvertible."""
    try:
        text = orjson.dumps(envelope)
    except orjson.JSONEncodeError:
        raise refusal("too_deep") from None
    room.take(len(text))
    return text


def _write_messages(
    envelope: Element, header: Element, use_cases: Iterable[tuple[str, Element]], room: Room
) -> tuple[bytes, ...]:
    """Encode a whole message for each use case; all but the first get their own id. Raises
    NotConvertible."""
    identifier = envelope["distributionID"]
    written = []
    for number, (root, body) in enumerate(use_cases, 1):
        message = {**header, root: body}
        if number > 1:
            envelope["distributionID"] = own = f"{identifier}{MARK}{number}"
            message |= {"messageId": own} if "messageId" in header else {}
        envelope["content"] = [{"jsonContent": {"embeddedJsonContent": {"message": message}}}]
        written.append(_encode(envelope, room))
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
    return [
        *_plan_versions(source.generation, PIVOT),
        crossing,
        *_plan_versions(PIVOT, target.generation),
    ]


def _plan_versions(source: str, target: str) -> list[str]:
    start = GENERATIONS.index(source)
    end = GENERATIONS.index(target)
    forward = 1 if end > start else -1
    return [f"{GENERATIONS[at]}_{GENERATIONS[at + forward]}" for at in range(start, end, forward)]


def _compile_steps(rules: Rules, names: list[str], target_models: Models) -> list[_Step]:
    """Compile each step. The last one is not fitted here: the target's code maps come first."""
    steps = []
    for at, name in enumerate(names, 1):
        generation = name.rpartition("_")[2] if name not in (TO_FIRE, TO_HEALTH) else PIVOT
        models = rules.between[generation] if at < len(names) else target_models
        # Before the white-list nothing is fitted: a field that may not leave would leave as text.
        is_fitted = at < len(names) and TO_FIRE not in names[at:]
        steps.append(_Step(_compile_step(rules, name, models), models if is_fitted else {}))
    return steps


def _compile_step(rules: Rules, name: str, models: Models) -> Mapping[str, _UseCase]:
    """Compile a step. A use case that may cross between forces and has no rules passes as it is."""
    step = rules.steps[name]
    compiled = {}
    for root, case in {**dict.fromkeys(BY_ROOT, UseCaseRules()), **step}.items():
        becomes = case.becomes or root
        lines = step[case.like].rules if case.like else case.rules
        lines += tuple({"each": field, "rules": lines} for field in case.also_in)
        limits: tuple[Rule, ...] = ()
        if name == TO_FIRE:
            limits = (_KEEP_STATUS,) if root == "resourcesStatus" else limit_fields(becomes)
        compiled[root] = _UseCase(
            (*Compiler(rules, models.get(becomes)).compile(lines), *limits), becomes, case.vehicles
        )
    return compiled
