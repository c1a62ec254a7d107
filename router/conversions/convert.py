"""Converts a message for a recipient that uses another model version or belongs to another force.

See docs/concepts/conversions.md.

Invariant: the same input gives the same bytes. Any value that a conversion supplies depends only on
the message's id and time. A conversion goes from one model version to the next (v1, v2, v3), one
step at a time. The step between the health models and the fire service's models is made at version
v3. The own rules of the source's pack come before all steps, and those of the target's after them.
"""

from collections.abc import Iterable, Iterator, Mapping
from math import inf
from typing import Final

import orjson
from msgspec import Struct

from router.conversions import ids
from router.conversions.context import PART_SUFFIX, Context, Element, Rule, find_messages
from router.conversions.crossing import BY_ROOT, HEADER, KEEP_HEADER, STATUS, limit_fields
from router.conversions.fit import Fitting
from router.conversions.marks import disarm, may_hold_marks
from router.conversions.refusals import NotConvertible, refusal
from router.conversions.renaming import Renaming
from router.conversions.rules import Compiler, ConversionRules, Models, UseCaseRules
from router.conversions.site_codes import compile_maps
from router.conversions.size_budget import SizeBudget
from router.conversions.unchanged import ANYTHING, describe_whitelisted, describe_written
from router.conversions.vehicles import Fleet, Gathered, gather, leave_out, spread
from router.conversions.whitelist import keep
from validators import Pack
from validators.model import Node, Object, Text, find_node
from validators.xml import MAX_WRITTEN_BYTES

HEALTH_PERIMETER: Final = "15-15"
FIRE_PERIMETER: Final = "15-18"
PERIMETERS: Final = (HEALTH_PERIMETER, FIRE_PERIMETER)
GENERATIONS: Final = ("v1", "v2", "v3")
PIVOT: Final = "v3"
"""The model version at which a message is converted between the health and the fire models."""
TO_FIRE: Final = f"{HEALTH_PERIMETER}_{FIRE_PERIMETER}"
TO_HEALTH: Final = f"{FIRE_PERIMETER}_{HEALTH_PERIMETER}"
_KEEP_STATUS: Final = keep(STATUS)
_VEHICLE_LIST: Final = "resourcesInfoCisu"
_NOTE_IDS_OF_V1: Final = ("idPat", "idObs")
_UNCHECKED_IDS: Final = frozenset(("createCase", "resourcesRequest", "documentLink"))
"""The use cases with an id that no pattern has checked at the source.

Either v2 has no pattern for the id, or the hub copies the id from the envelope.
"""


class Side(Struct, frozen=True):
    """One end of a conversion: a vhost's model version and perimeter (health, or health-fire)."""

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
    """The converted messages as JSON, in delivery order. If empty, `left_out` has the reason."""
    lost: tuple[str, ...]
    """The fields whose values were removed or changed for the recipient."""
    fleet: Fleet | None = None
    """The vehicle state to store for the next message about this case, if there is any."""
    filled: tuple[str, ...] = ()
    """The fields whose values the hub supplied, because the sender gave none."""
    left_out: str = ""
    """The cause to report to the sender about vehicles that the target cannot express."""
    parsed: Element | None = None
    """The parsed form of the only message, if it is at hand."""


class _UseCase(Struct, frozen=True):
    """The compiled rules that convert one type of content in one step, such as v1 to v2."""

    rules: tuple[Rule, ...]
    becomes: str
    vehicles: str
    written: tuple[str, ...]
    """The dotted paths at which the step may change the content; "" for anywhere.

    What `disarm` and the whitelist change is not listed.
    """


class _Step(Struct, frozen=True):
    """One compiled step of a conversion, such as v1 to v2.

    `use_cases` has the rules by root element. Their results are fitted to `models` before the next
    step.
    """

    use_cases: Mapping[str, _UseCase]
    models: Models


class Conversion:
    """Converts messages from one `Side` to another, with rules that are compiled once.

    Between equal sides, a message is only adapted to the target's pack. If the sides differ and no
    sequence of steps connects them, `convert` refuses every message.
    """

    def __init__(
        self, rules: ConversionRules, source: Side, target: Side, pack: Pack, source_pack: Pack
    ) -> None:
        """Compile the steps. `pack` is the target's model pack, and `source_pack` the source's."""
        self.source = source
        self.target = target
        self.name = f"{source} > {target}"
        self.changes_perimeter = source.perimeter != target.perimeter
        self._has_equal_sides = source == target
        self._is_to_fire = self.changes_perimeter and target.is_fire
        self._is_from_fire = self.changes_perimeter and source.is_fire
        self._changes_nothing = source == target and pack is source_pack
        self._rules = rules
        self._source_names = Renaming(source_pack, pack if self._has_equal_sides else None)
        self._target_names = Renaming(pack, source_pack if self._has_equal_sides else None)
        self._renames = bool(self._source_names.roots or self._target_names.roots)
        source_models = self._source_names.models
        self._target_models = self._target_names.models
        self._pack_name = pack.name
        self._leaving, self._entering = compile_maps(
            source_pack, pack, rules.meanings, self._is_to_fire
        )
        self._steps = _compile_steps(rules, plan_steps(source, target), self._target_models)
        self._unchanged = {
            root: self._describe_unchanged(root, model) for root, model in source_models.items()
        }
        types = find_node(self._target_models.get(_VEHICLE_LIST), "resource.vehicleType")
        self._vehicle_types = types.codes if isinstance(types, Text) else None
        self._models = {case.root: case.model for case in source_pack.manifest.use_cases}
        self._source_ids = {root: ids.list_ids(model) for root, model in source_models.items()}
        is_narrow = target.generation == ids.NARROW
        self._folding = {
            root: ids.compile_folding(model, is_narrow)
            for root, model in self._target_models.items()
        }
        # Optimisation: a header with only the standard fields can skip the whitelist. This does not
        # hold in v1, whose schema allows extra fields in `sender` and `recipient`.
        headed = {case.root for case in source_pack.manifest.use_cases if case.header}
        self._closed_header = (
            set() if source.generation == GENERATIONS[0] or target.is_fire else headed
        )
        # Optimisation: ids need no folding within one generation, and v2 ids are valid in every
        # generation. `_UNCHECKED_IDS` lists the exceptions.
        fit = source.generation in (target.generation, ids.NARROW)
        self._ids_fit = headed - _UNCHECKED_IDS if fit else set()

    def _describe_unchanged(self, root: str, model: Object) -> Node:
        """Return the schema that a valid content still satisfies just before its last fitting."""
        if len(self._steps) > 1 or self._leaving or self._entering:
            return ANYTHING
        case = self._steps[0].use_cases.get(root) if self._steps else None
        if case is None:
            return model
        known = describe_written(model, case.written)
        if self._is_to_fire and (shape := BY_ROOT[case.becomes].fields):
            return describe_whitelisted(known, shape)
        return known

    def convert(
        self,
        text: bytes,
        fleet: Fleet | None = None,
        max_message_bytes: int = MAX_WRITTEN_BYTES,
        now: float = inf,
        parsed: Element | None = None,
    ) -> Converted:
        """Convert a JSON message that is valid at the source. Raises NotConvertible.

        `fleet` is the vehicle state that the last conversion for the same sender, recipient and
        case returned. `now` is the hub's clock in epoch seconds. `parsed` is the parsed form of
        `text`, if the caller has it; the conversion changes it.
        """
        if self._changes_nothing:
            return Converted((text,), ())
        envelope = parsed or orjson.loads(text)
        recipient = envelope["descriptor"]["explicitAddress"]["explicitAddressValue"]
        identifier = envelope["distributionID"]
        budget = SizeBudget(max_message_bytes)
        context = Context(
            {}, identifier, envelope["senderID"], recipient, envelope["dateTimeSent"], budget
        )
        if self._has_equal_sides:
            return self._adapt(text, envelope, context)
        if len(envelope["content"]) != 1:
            raise refusal("several_contents")
        (message,) = find_messages(envelope)
        root = self._find_root(message)
        if not self._steps or root not in self._steps[0].use_cases:
            raise self._refuse(root)
        body = message.pop(root)
        if self._renames:
            body = self._source_names.to_shipped(root, body, context)
        context.root = body
        context.note_owner = recipient if self.source.is_fire else ""
        if root not in self._closed_header or not message.keys() <= HEADER.keys():
            KEEP_HEADER(message, context)
        if has_folded_ids := ids.may_hold_folded(text):
            ids.unfold_all(
                body, context, self.source.generation == ids.NARROW, self._source_ids[root]
            )
        _apply(self._leaving.get(root, ()), body, context)
        if self._is_from_fire:
            is_as_sent = not context.lost and self.source.generation == PIVOT
            context.may_have_marks = not is_as_sent or may_hold_marks(text)
        use_cases, gathered = self._apply_steps(
            root, context, fleet, envelope["distributionKind"] == "Cancel", now
        )
        for new_root, body in use_cases:
            self._enter(new_root, body, context, root)
        left_out = self._leave_out(*use_cases[0], context, gathered)
        if left_out and not use_cases[0][1]["resource"]:
            use_cases = []
        folded: Iterable[tuple[str, Element]] = (
            self._fold_ids(use_cases, context)
            if has_folded_ids or root not in self._ids_fit
            else use_cases
        )
        if self._renames:
            to_own = self._target_names.to_own
            folded = ((name, to_own(name, content, context)) for name, content in folded)
        messages = _write_messages(envelope, message, folded, budget)
        filled = tuple(context.filled)
        # Medical notes never reach the fire service, so do not report their fields as filled.
        if self._is_to_fire:
            filled = tuple([name for name in filled if not name.startswith("medicalNote.")])
        fleet = gathered.fleet if gathered else None
        parsed = envelope if len(messages) == 1 else None
        return Converted(messages, tuple(context.lost), fleet, filled, left_out, parsed)

    def _adapt(self, text: bytes, envelope: Element, context: Context) -> Converted:
        """Convert a message between two sets of schemas that need no conversion step.

        Both sets belong to the same generation of the models (such as v3) and to the same
        perimeter.

        A message that needs no change is returned byte for byte.
        """
        messages = find_messages(envelope)
        left_out = ""
        is_renamed = False
        # No step renames the ids of a note that the code maps write.
        if self.source.generation == GENERATIONS[0]:
            context.note_ids = _NOTE_IDS_OF_V1
        for message in messages:
            root = self._find_root(message)
            body = message[root]
            if self._renames:
                body = self._source_names.to_shipped(root, body, context)
            context.root = body
            _apply(self._leaving.get(root, ()), body, context)
            self._enter(root, body, context, root)
            if left_out := self._leave_out(root, body, context, None):
                if len(messages) > 1:  # the report could not say what was delivered
                    raise refusal("several_contents")
                if not body["resource"]:
                    return Converted((), tuple(context.lost), left_out=left_out)
            if self._renames:
                body = self._target_names.to_own(root, body, context)
                is_renamed = is_renamed or body != message[root]
                message[root] = body
        if context.lost or context.filled or is_renamed:
            text = _encode(envelope, context.budget)
        return Converted((text,), tuple(context.lost), None, tuple(context.filled), left_out)

    def _find_root(self, message: Element) -> str:
        return next(filter(self._models.__contains__, message), "")

    def _apply_steps(
        self, root: str, context: Context, fleet: Fleet | None, cancels: bool, now: float
    ) -> tuple[list[tuple[str, Element]], Gathered | None]:
        """Run all conversion steps on the content of a message.

        Return the resulting (root, body) pairs, and the gathered vehicles if a vehicle list for the
        fire service (RC-RI) was built.
        """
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
                    # Refuse now, or the sender of an RS-SR would be wrongly asked to send its
                    # vehicle list first.
                    if case.becomes not in self._target_models:
                        raise self._refuse(root)
                    gathered = gather(body, context, fleet or Fleet(), cancels, now)
                    use_cases.append((case.becomes, gathered.body))
                else:
                    use_cases.append((case.becomes, body))
            for name, body in use_cases:
                if name in step.models:
                    context.root = body
                    self._make_fitting(name, context, fills=False).fit(step.models[name])
        return use_cases, gathered

    def _enter(self, root: str, body: Element, context: Context, sent_root: str) -> None:
        """Translate the content's codes for the target vhost, then adjust it to that schema.

        Raises NotConvertible.
        """
        if root not in self._target_models:
            raise self._refuse(sent_root)
        if self.target.generation == GENERATIONS[0]:
            context.note_ids = _NOTE_IDS_OF_V1
        context.root = body
        _apply(self._entering.get(root, ()), body, context)
        fitting = self._make_fitting(root, context, fills=True)
        known = ANYTHING if context.may_have_marks else self._unchanged[sent_root]
        fitting.fit(self._target_models[root], known)

    def _make_fitting(self, root: str, context: Context, fills: bool) -> Fitting:
        rules = self._rules
        return Fitting(rules.meanings, rules.names, root, context, fills, self._is_from_fire)

    def _leave_out(
        self, root: str, body: Element, context: Context, gathered: Gathered | None
    ) -> str:
        """Remove the vehicles that the target's vehicle list (RC-RI) cannot describe.

        Return the cause to report to the sender, or "" if there is nothing to report.
        """
        if root != _VEHICLE_LIST:
            return ""
        return leave_out(
            body, context, self._vehicle_types, gathered.passed_over if gathered else ()
        )

    def _fold_ids(
        self, use_cases: list[tuple[str, Element]], context: Context
    ) -> Iterator[tuple[str, Element]]:
        """Yield each piece of content with its ids rewritten to match the target's patterns.

        This is lazy because rewriting copies each id, and the size limit may stop the conversion
        early.
        """
        for root, body in use_cases:
            _apply(self._folding[root], body, context)
            yield root, body

    def _refuse(self, root: str) -> NotConvertible:
        if root == "createCaseHealthUpdate" and self.changes_perimeter:
            return refusal("partial_update")
        target = self._pack_name if self._has_equal_sides else str(self.target)
        return refusal(
            "no_conversion",
            use_case=self._models.get(root, "?"),
            source=str(self.source),
            target=target,
        )


def _apply(rules: Iterable[Rule], body: Element, context: Context) -> None:
    for rule in rules:
        rule(body, context)


def _encode(envelope: Element, budget: SizeBudget) -> bytes:
    """Encode a whole message and charge its size to the budget. Raises NotConvertible."""
    try:
        text = orjson.dumps(envelope)
    except orjson.JSONEncodeError:
        raise refusal("too_deep") from None
    budget.take(len(text))
    return text


def _write_messages(
    envelope: Element, header: Element, use_cases: Iterable[tuple[str, Element]], budget: SizeBudget
) -> tuple[bytes, ...]:
    """Wrap each piece of content in the envelope and encode it. Raises NotConvertible.

    The first message keeps the original id; the others get a numbered suffix.
    """
    identifier = envelope["distributionID"]
    written = []
    for number, (root, body) in enumerate(use_cases, 1):
        message = {**header, root: body}
        if number > 1:
            envelope["distributionID"] = numbered_id = f"{identifier}{PART_SUFFIX}{number}"
            message |= {"messageId": numbered_id} if "messageId" in header else {}
        envelope["content"] = [{"jsonContent": {"embeddedJsonContent": {"message": message}}}]
        written.append(_encode(envelope, budget))
    return tuple(written)


def plan_steps(source: Side, target: Side) -> list[str]:
    """Return the names of the steps from `source` to `target`, or [] if no conversion exists."""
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


def _compile_steps(rules: ConversionRules, names: list[str], target_models: Models) -> list[_Step]:
    """Compile the named steps.

    The last step's result is fitted later, after the target's code maps have been applied. On the
    way to the fire service, the results of the steps before the whitelist are not fitted either.
    """
    steps = []
    for at, name in enumerate(names, 1):
        generation = name.rpartition("_")[2] if name not in (TO_FIRE, TO_HEALTH) else PIVOT
        models = rules.between[generation] if at < len(names) else target_models
        # Fit nothing before the whitelist has run: fitting could copy a forbidden field into free
        # text, which the whitelist would let through.
        is_fitted = at < len(names) and TO_FIRE not in names[at:]
        steps.append(_Step(_compile_step(rules, name, models), models if is_fitted else {}))
    return steps


def _compile_step(rules: ConversionRules, name: str, models: Models) -> Mapping[str, _UseCase]:
    """Compile the rules of one conversion step, such as v1 to v2.

    A type of content that may be sent between health and fire services, and has no rules, passes
    unchanged.
    """
    step = rules.steps[name]
    compiled = {}
    for root, case in {**dict.fromkeys(BY_ROOT, UseCaseRules()), **step}.items():
        becomes = case.becomes or root
        lines = step[case.like].rules if case.like else case.rules
        lines += tuple({"each": field, "rules": lines} for field in case.also_in)
        limits: tuple[Rule, ...] = ()
        if name == TO_FIRE:
            limits = (_KEEP_STATUS,) if root == "resourcesStatus" else limit_fields(becomes)
        first = (disarm,) if name == TO_HEALTH and root == "createCase" else ()
        compiler = Compiler(rules, models.get(becomes))
        own = compiler.compile(lines)
        written = ("",) if case.vehicles or root == "error" else tuple(compiler.written)
        compiled[root] = _UseCase((*first, *own, *limits), becomes, case.vehicles, written)
    return compiled
