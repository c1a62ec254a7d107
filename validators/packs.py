"""Validates messages against a model pack, the set of schemas that one vhost uses.

`loading.py` builds a pack from a folder of JSON Schemas and a manifest.

A message must hold exactly one use case, identified by its root element. A message with none or two
is refused, even if one of them is valid. The header is required if the use case has one. Extra
fields are accepted where the models allow them: beside the use case in `message`, and beside
`message`.

Four engines apply a schema's rules (docs/reference/validation.md#engines). The first two can only
accept, and only the last two can refuse:

1. msgspec checks the types, the required fields and the enums (`accept.py`).
2. A generated function checks the patterns, dates and limits. What passes both is valid.
3. For any other message, a walk along the schema's tree lists the faults (`explain.py`).
4. If the walk finds none, fastjsonschema has the last word (`model_validator.py`).
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cached_property
from typing import Any

import msgspec

from validators.accept import Accepted, Acceptor
from validators.code_maps import CodeMaps
from validators.explain import collect, find_faults
from validators.faults import ContentFaults, EnoughFaults, Fault, Findings, field_path
from validators.manifest import Manifest
from validators.model import Object
from validators.model_validator import ModelValidator
from validators.nomenclatures import ListedCode, NomenclatureIndex
from validators.reading import parse
from validators.renames import Renames
from validators.repeats import PATH_TO_MESSAGE, mark_duplicates, repeats
from validators.xml import XmlForm


class Verdict(msgspec.Struct, frozen=True, gc=False):
    """The result of a validation. `models` names the type of each element, such as "RC-EDA".

    With `faults`, the `models` are missing or a guess. `warnings` are about unlisted codes.
    """

    models: tuple[str, ...]
    faults: tuple[Fault, ...] = ()
    warnings: tuple[Fault, ...] = ()


class Model:
    """One model: its name, its tree of nodes, and its slow-path validator."""

    def __init__(self, name: str, node: Object, valid: ModelValidator) -> None:
        self.name = name
        self.node = node
        self.valid = valid

    @cached_property
    def nomenclatures(self) -> NomenclatureIndex:
        return NomenclatureIndex([self.node])

    def validate(self, value: Any, path: str = "$") -> Verdict:
        """Validate a parsed use case that has no envelope and no header, and lies at `path`."""
        if not self.valid(value):
            return Verdict(
                (self.name,), find_faults(value, self.node, path) or _unnamed(self, path)
            )
        warnings: list[Fault] = []
        self.nomenclatures.warnings(value, self.node, path, warnings)
        return Verdict((self.name,), warnings=tuple(warnings))


class _Content(msgspec.Struct):
    content: msgspec.Raw


class Pack:
    """Validates messages against one model pack. Bad input raises nothing.

    Decoders, validators and XML tables are built when they are first needed, or by `compile`.
    """

    def __init__(
        self,
        manifest: Manifest,
        envelope: Model,
        content: Model,
        header: Model,
        use_cases: Mapping[str, Model],
        code_maps: CodeMaps,
        nomenclatures: Mapping[str, tuple[ListedCode, ...]],
        renames: Mapping[str, Renames],
    ) -> None:
        """Build the pack. `use_cases` maps root elements to models.

        `envelope` validates whole messages and `content` only that field; neither looks inside
        `message`.
        """
        self.manifest = manifest
        self.code_maps = code_maps
        self.renames = renames
        """The pack's own rules by root element; `load_checked_pack` of the router checks them."""
        self.nomenclatures = nomenclatures
        """The published codes with their labels, by the name of the nomenclature."""
        self.name = manifest.pack
        self.version = manifest.version
        self._envelope = envelope
        self._content = content
        self._header = header
        self.use_cases = use_cases
        """The model of each type of content, by its root element."""
        self._nodes = {root: model.node for root, model in use_cases.items()}
        self._headed = frozenset(case.root for case in manifest.use_cases if case.header)
        self._acceptor_by_root: dict[str, Acceptor] = {}

    @cached_property
    def xml(self) -> XmlForm:
        """Converts this pack's messages and use cases between XML and JSON."""
        return XmlForm(self.manifest, *self.classes())

    @cached_property
    def _acceptor(self) -> Acceptor:
        return self._build_acceptor(self.use_cases)

    def _build_acceptor(self, roots: Iterable[str]) -> Acceptor:
        cases = {
            root: (self.use_cases[root].name, root in self._headed, self.use_cases[root].node)
            for root in roots
        }
        return Acceptor(self._header.node, cases)

    def compile(self) -> None:
        """Build now all that the router uses, so that no message waits for it."""
        self._acceptor_by_root = dict.fromkeys(self.use_cases, self._acceptor)
        _ = self.xml
        for model in (self._envelope, self._content, self._header, *self.use_cases.values()):
            _ = model.valid.function, model.nomenclatures

    def classes(self) -> tuple[Object, Object, dict[str, Object]]:
        """Return the schema trees of the envelope, the header, and each type of content.

        The types of content are keyed by their root element.
        """
        return self._envelope.node, self._header.node, self._nodes

    def class_of(self, root: str) -> Object | None:
        """Return the schema tree of the content with this root element, if the pack has one."""
        return self._nodes.get(root)

    def validate_content(self, content: bytes | msgspec.Raw) -> Verdict:
        """Validate the raw JSON of an envelope's field `content`."""
        accepted = self._acceptor.accept(content)
        if accepted is not None and not accepted.has_unlisted_codes:
            return Verdict(accepted.models)
        try:
            value = parse(content)
            if accepted is not None:
                return Verdict(accepted.models, warnings=self._warnings_in({"content": value}))
            marked = mark_duplicates(bytes(content), value)
        except ContentFaults as unreadable:
            return Verdict((), unreadable.faults)
        duplicates = self._repeats({"content": marked})
        return self._validate_slowly({"content": value}, self._content, duplicates)

    def validate_message(self, body: bytes, value: Any = None) -> Verdict:
        """Validate a whole JSON message. The envelope's faults come first.

        `value` is the parsed `body`, if the caller has it. Only the decoder that this type of
        message needs is built, which spares a command most of its start.
        """
        try:
            value = parse(body) if value is None else value
            duplicates = self._repeats(mark_duplicates(body, value))
        except ContentFaults as unreadable:
            return Verdict(self._models_in(value), unreadable.faults)
        accepted = None if duplicates else self._accept_message(body, value)
        if accepted is None:
            verdict = self._validate_slowly(value, self._envelope, duplicates)
            return Verdict(self._models_in(value), verdict.faults, verdict.warnings)
        warnings = self._warnings_in(value) if accepted.has_unlisted_codes else ()
        return Verdict(accepted.models, warnings=warnings)

    def _accept_message(self, body: bytes, value: Any) -> Accepted | None:
        roots = {root for _, message in _messages(value) for root in self._cases_in(message)}
        if len(roots) != 1 or find_faults(value, self._envelope.node):
            return None
        (root,) = roots
        if root not in self._acceptor_by_root:
            self._acceptor_by_root[root] = self._build_acceptor(roots)
        try:
            content = msgspec.json.decode(body, type=_Content).content
        except RecursionError:
            return None
        return self._acceptor_by_root[root].accept(content)

    def _validate_slowly(
        self, value: Any, outline: Model, duplicates: tuple[Fault, ...]
    ) -> Verdict:
        """Validate a parsed message, or an object with only its `content`.

        What the fast path has not accepted is nearly always invalid, so the walk comes first.
        """
        if faults := self._faults(value, outline, duplicates):
            return Verdict((), faults)
        if outline.valid(value) and all(self._is_valid(each) for _, each in _messages(value)):
            return Verdict(self._models_in(value), warnings=self._warnings_in(value))
        return Verdict((), _unnamed(outline, "$"))

    def _warnings_in(self, value: Any) -> tuple[Fault, ...]:
        found: list[Fault] = []
        for path, message in _messages(value):
            self._header.nomenclatures.warnings(message, self._header.node, path, found)
            for root, model in self._cases_in(message).items():
                case_path = field_path(path, root)
                model.nomenclatures.warnings(message[root], model.node, case_path, found)
        return tuple(found)

    def _models_in(self, value: Any) -> tuple[str, ...]:
        """Guess the models of a parsed message from its root elements, without validating it."""
        return tuple(
            model.name
            for _, message in _messages(value)
            for model in self._cases_in(message).values()
        )

    def _repeats(self, value: Any) -> tuple[Fault, ...]:
        return tuple(repeats(value, frozenset(self.use_cases)))

    def _is_valid(self, message: dict[str, Any]) -> bool:
        return all(
            (root not in self._headed or self._header.valid(message)) and model.valid(message[root])
            for root, model in self._cases_in(message).items()
        )

    def _cases_in(self, message: dict[str, Any]) -> dict[str, Model]:
        return {root: model for root, model in self.use_cases.items() if root in message}

    def _faults(
        self, value: Any, outline: Model, duplicates: tuple[Fault, ...]
    ) -> tuple[Fault, ...]:
        findings = Findings()
        with suppress(EnoughFaults):
            for fault in duplicates:
                findings.add(fault.path, fault.rule, fault.expected, fault.found)
            collect(value, outline.node, "$", findings)
            for path, message in _messages(value):
                self._collect_message(message, path, findings)
        return findings.faults()

    def _collect_message(self, message: dict[str, Any], path: str, findings: Findings) -> None:
        present = self._cases_in(message)
        if len(present) != 1:
            findings.add(
                path, "use_case", ", ".join(self.use_cases), "several" if present else "none"
            )
        has_only_header = not present and not message.keys().isdisjoint(self._header.node.fields)
        if has_only_header or not self._headed.isdisjoint(present):
            collect(message, self._header.node, path, findings)
        for root, model in present.items():
            collect(message[root], model.node, field_path(path, root), findings)


def _unnamed(model: Model, path: str) -> tuple[Fault, ...]:
    """Return the fault of a value that only fastjsonschema refuses. The tests know of none."""
    return (Fault(path, "model", model.name, "object"),)


def _messages(value: Any) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the path and value of each message in the content, skipping malformed elements."""
    content = value.get("content") if isinstance(value, dict) else None
    for index, element in enumerate(content if isinstance(content, list) else ()):
        found = element
        path = f"$.content[{index}]"
        for name in PATH_TO_MESSAGE:
            found = found.get(name) if isinstance(found, dict) else None
            path = f"{path}.{name}"
        if isinstance(found, dict):
            yield path, found
