"""Validates messages against a model pack, the set of schemas that one vhost uses.

`loading.py` builds a pack from a folder of JSON Schemas and a manifest.

A message must hold exactly one use case, identified by its root element. A message with none or two
is refused, even if one of them is valid. The header is required if the use case has one. Extra
fields are accepted where the models allow them: beside the use case in `message`, and beside
`message`.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cached_property
from typing import Any, NamedTuple

import msgspec

from validators.accept import Acceptor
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
from validators.xml import XmlForm, XmlReading


class Model(NamedTuple):
    """One model: its name, its tree of nodes, and its slow-path validator."""

    name: str
    node: Object
    valid: ModelValidator


class Verdict(NamedTuple):
    """The result of validating a whole message. With `faults`, the `models` are a guess."""

    models: tuple[str, ...]
    faults: tuple[Fault, ...] = ()
    warnings: tuple[Fault, ...] = ()


class _Content(msgspec.Struct):
    content: msgspec.Raw


_Accept = Callable[[bytes | msgspec.Raw], tuple[str, ...] | None]


class Pack:
    """Validates messages against one model pack. Bad input raises only `ContentFaults`.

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
        self._use_cases = use_cases
        self._headed = frozenset(case.root for case in manifest.use_cases if case.header)
        self._accept_by_root: dict[str, _Accept] = {}

    @cached_property
    def xml(self) -> XmlForm:
        """Converts this pack's messages and use cases between XML and JSON."""
        return XmlForm(self.manifest, *self.classes())

    @cached_property
    def _accept(self) -> _Accept:
        return self._fast_path(self._use_cases, listed=False)

    @cached_property
    def _accept_listed(self) -> _Accept:
        return self._fast_path(self._use_cases, listed=True)

    @cached_property
    def _watch(self) -> NomenclatureIndex:
        return NomenclatureIndex(model.node for model in (self._header, *self._use_cases.values()))

    def _fast_path(self, roots: Iterable[str], *, listed: bool) -> _Accept:
        cases = {
            root: (self._use_cases[root].name, root in self._headed, self._use_cases[root].node)
            for root in roots
        }
        return Acceptor(self._header.node, cases, listed).accept

    def compile(self) -> None:
        """Build now all that the router uses, so that no message waits for it."""
        _ = self._accept, self._accept_listed, self._watch, self.xml
        for model in (self._envelope, self._content, self._header, *self._use_cases.values()):
            _ = model.valid.function

    def classes(self) -> tuple[Object, Object, dict[str, Object]]:
        """Return the schema trees of the envelope, the header, and each type of content.

        The types of content are keyed by their root element.
        """
        cases = {root: model.node for root, model in self._use_cases.items()}
        return self._envelope.node, self._header.node, cases

    def class_of(self, root: str) -> Object | None:
        """Return the schema tree of the content with this root element, if the pack has one."""
        model = self._use_cases.get(root)
        return None if model is None else model.node

    def check(self, content: bytes | msgspec.Raw) -> tuple[str, ...]:
        """Validate the content, and return each element's type, such as "RC-EDA" (a case).

        `content` is the raw JSON of the envelope's `content` field. Raises ContentFaults, with the
        faults, if the content is invalid.
        """
        return self._accept(content) or self._check_slowly(content)

    def judge(self, content: bytes | msgspec.Raw) -> tuple[tuple[str, ...], tuple[Fault, ...]]:
        """Return the content's models and its warnings about codes, or raise ContentFaults.

        The results are those of `check` and `warnings`, but most messages are decoded only once.
        """
        models = self._accept_listed(content)
        return (models, ()) if models is not None else (self.check(content), self.warnings(content))

    def judge_message(self, body: bytes, value: Any) -> Verdict:
        """Validate a whole message, given as its text and as the `value` that `parse` made of it.

        The faults are those of `check_message`. Only what this message's type needs is built.
        """
        try:
            duplicates = self._repeats(mark_duplicates(body, value))
            models = None if duplicates else self._accept_message(body, value)
            if models is not None:
                return Verdict(models)
            models = self._models_of(value, self._envelope, duplicates)
        except ContentFaults as refused:
            return Verdict(self.models_in(value), refused.faults)
        return Verdict(models, warnings=self._warnings_in(value))

    def _accept_message(self, body: bytes, value: Any) -> tuple[str, ...] | None:
        """Return the models of a valid message without warnings, or None if that is not certain."""
        roots = {root for _, message in _messages(value) for root in self._cases_in(message)}
        if len(roots) != 1 or find_faults(value, self._envelope.node):
            return None
        (root,) = roots
        if root not in self._accept_by_root:
            self._accept_by_root[root] = self._fast_path(roots, listed=True)
        try:
            content = msgspec.json.decode(body, type=_Content).content
        except RecursionError:
            return None
        return self._accept_by_root[root](content)

    def check_message(self, body: bytes) -> tuple[Fault, ...]:
        """Return all faults of a whole message, the envelope's first."""
        try:
            value = parse(body)
            self._models_of(value, self._envelope, self._repeats(mark_duplicates(body, value)))
        except ContentFaults as refused:
            return refused.faults
        return ()

    def warnings(self, content: bytes | msgspec.Raw) -> tuple[Fault, ...]:
        """Return a warning for each code of a valid content that is not in its code list.

        `content` and the paths are as in `check`. Unparsable content has no warnings.
        """
        try:
            return self._warnings_in({"content": parse(content)})
        except ContentFaults:
            return ()

    def _warnings_in(self, value: Any) -> tuple[Fault, ...]:
        found: list[Fault] = []
        for path, message in _messages(value):
            self._watch.warnings(message, self._header.node, path, found)
            for root, model in self._cases_in(message).items():
                self._watch.warnings(message[root], model.node, field_path(path, root), found)
        return tuple(found)

    def check_case(self, root: str, body: Any, path: str) -> tuple[Fault, ...]:
        """Return all validation errors of a parsed content of the type `root`, found at `path`."""
        model = self._use_cases[root]
        if model.valid(body):
            return ()
        return find_faults(body, model.node, path) or (Fault(path, "model", model.name, "object"),)

    def warnings_of_case(self, root: str, body: Any, path: str) -> tuple[Fault, ...]:
        """Return a warning for each code in one parsed content that is not in its code list."""
        found: list[Fault] = []
        self._watch.warnings(body, self._use_cases[root].node, path, found)
        return tuple(found)

    def models_in(self, value: Any) -> tuple[str, ...]:
        """Guess the models of a parsed message from its root elements, without validating it."""
        return tuple(
            model.name
            for _, message in _messages(value)
            for model in self._cases_in(message).values()
        )

    def all_faults(self, reading: XmlReading) -> tuple[Fault, ...]:
        """Return all faults of a message read from XML, beginning with the XML-specific ones."""
        return reading.all_faults(self.check_message(reading.json))

    def _check_slowly(self, content: bytes | msgspec.Raw) -> tuple[str, ...]:
        value = parse(content)
        duplicates = self._repeats({"content": mark_duplicates(bytes(content), value)})
        return self._models_of({"content": value}, self._content, duplicates)

    def _repeats(self, value: Any) -> tuple[Fault, ...]:
        return tuple(repeats(value, frozenset(self._use_cases)))

    def _models_of(
        self, value: Any, outline: Model, duplicates: tuple[Fault, ...]
    ) -> tuple[str, ...]:
        """Return the model name of each message in a value.

        Raises ContentFaults if the value is invalid or has duplicate fields. What the fast path
        has not accepted is nearly always invalid, so the faults are looked for first.
        """
        if faults := self._faults(value, outline, duplicates):
            raise ContentFaults(faults)
        if outline.valid(value) and all(self._is_valid(each) for _, each in _messages(value)):
            return self.models_in(value)
        # The message is refused even if no fault can be named; the tests know of no such case.
        raise ContentFaults((Fault("$", "model", outline.name, "object"),))

    def _is_valid(self, message: dict[str, Any]) -> bool:
        return all(
            (root not in self._headed or self._header.valid(message)) and model.valid(message[root])
            for root, model in self._cases_in(message).items()
        )

    def _cases_in(self, message: dict[str, Any]) -> dict[str, Model]:
        return {root: model for root, model in self._use_cases.items() if root in message}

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
                path, "use_case", ", ".join(self._use_cases), "several" if present else "none"
            )
        has_only_header = not present and not message.keys().isdisjoint(self._header.node.fields)
        if has_only_header or not self._headed.isdisjoint(present):
            collect(message, self._header.node, path, findings)
        for root, model in present.items():
            collect(message[root], model.node, field_path(path, root), findings)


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
