"""Validates and converts files for the command line and the sandbox.

A file holds a whole message, or one use case with or without its root element. A file that begins
with `<` is XML. An object with a single field is one use case if that field has a use case's name
or holds an object; anything else is a whole message. Only JSON may omit the root; the caller then
names the model.
"""

from typing import Any, Final, Literal

import msgspec

from validators.faults import ContentFaults, Fault
from validators.manifest import UseCase
from validators.packs import Pack, Verdict
from validators.reading import BYTE_ORDER_MARK, CROWDED, is_crowded_json, json_of, parse
from validators.sentences import Lang, explanation
from validators.xml import in_elements

Format = Literal["json", "xml"]
_BLANKS: Final = b" \t\r\n"


class Document(msgspec.Struct, frozen=True):
    """A validated file.

    `models` has the model of each content element, guessed if the file is invalid. `json` is its
    JSON text including the root, or None if it could not be parsed, and `value` is that text in
    parsed form. `whole` says that the file was read as a message with its envelope.
    """

    format: Format
    whole: bool
    models: tuple[str, ...]
    faults: tuple[Fault, ...]
    warnings: tuple[Fault, ...]
    json: bytes | None
    value: Any = None


class UnknownModel(Exception):
    """A pack lacks the model that the user has named. The text is one line for the user."""


def use_case_named(pack: Pack, model: str | None) -> UseCase | None:
    """Return the use case of a model, or None if no model is named. Raises UnknownModel."""
    if model is None:
        return None
    cases = {case.model: case for case in pack.manifest.use_cases}
    if model not in cases:
        raise UnknownModel(f"pack {pack.name!r} has no model {model!r}; it has {', '.join(cases)}")
    return cases[model]


def format_of(body: bytes) -> Format:
    """Return "xml" if the first non-blank character is `<`, and "json" otherwise."""
    return "xml" if body.removeprefix(BYTE_ORDER_MARK).lstrip(_BLANKS)[:1] == b"<" else "json"


def judge(pack: Pack, body: bytes, rootless: UseCase | None = None) -> Document:
    """Validate a file and return a `Document` with all its faults.

    For a JSON body without a root element, `rootless` says which use case the body is.
    """
    try:
        if format_of(body) == "xml":
            return _xml(pack, body)
        if is_crowded_json(body):
            raise ContentFaults([CROWDED])
        value = parse(body)
        if rootless is None:
            return _json(pack, body, value)
        rooted = {rootless.root: value}
        text = json_of(rooted)
        return _document(pack.use_cases[rootless.root].validate(value), text, rooted)
    except ContentFaults as refused:
        form = format_of(body)
        return Document(
            form,
            False,
            (),
            in_elements(refused.faults) if form == "xml" else refused.faults,
            (),
            None,
        )


def refused_unread(fault: Fault) -> Document:
    """Return the `Document` of a file that is refused before its format is known."""
    return Document("json", False, (), (fault,), (), None)


def convert_document(
    pack: Pack, document: Document, to: Format, rootless: UseCase | None = None
) -> bytes:
    """Convert a valid document to the format `to`. Raises Unwritable if XML cannot represent it.

    JSON output omits the root element if the document's use case is `rootless`.
    """
    if to == "xml":
        write = pack.xml.write_parsed if document.whole else pack.xml.write_case
        return write(document.value)
    if rootless is not None and not document.whole and document.models == (rootless.model,):
        return json_of(document.value[rootless.root])
    return document.json or b""


def validation_result(document: Document, lang: Lang) -> dict[str, Any]:
    """Return the validation result as shown by `hubex validate --format json` and the sandbox."""
    return {
        "valid": not document.faults,
        "model": ", ".join(document.models) or None,
        "errors": [_describe_fault(fault, lang) for fault in document.faults],
        "warnings": [_describe_fault(fault, lang) for fault in document.warnings],
    }


def _describe_fault(fault: Fault, lang: Lang) -> dict[str, str]:
    return {"path": fault.path, "rule": fault.rule, "message": explanation(fault, lang)}


def _json(pack: Pack, text: bytes, value: Any) -> Document:
    if isinstance(value, dict) and len(value) == 1:
        ((root, body),) = value.items()
        if root in pack.use_cases:
            return _document(pack.use_cases[root].validate(body, f"$.{root}"), text, value)
        if isinstance(body, dict):
            unknown_root = Fault("$", "use_case", ", ".join(pack.use_cases), "none")
            return _document(Verdict((), (unknown_root,)), text, value)
    return _document(pack.validate_message(text, value), text, value, whole=True)


def _document(verdict: Verdict, text: bytes, value: Any, *, whole: bool = False) -> Document:
    return Document("json", whole, verdict.models, verdict.faults, verdict.warnings, text, value)


def _xml(pack: Pack, body: bytes) -> Document:
    reading, whole = pack.xml.read_file(body)
    found = _json(pack, reading.json, reading.value)
    root = pack.manifest.envelope.root if whole else ""
    faults = in_elements(reading.all_faults(found.faults), root)
    warnings = () if faults else in_elements((*reading.warnings, *found.warnings), root)
    return msgspec.structs.replace(found, format="xml", faults=faults, warnings=warnings)
