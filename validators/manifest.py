"""Reads the manifest that lists a model pack's contents, and reports all its faults at once."""

from typing import Any, Final

import msgspec

MANIFEST: Final = "manifest.json"


class ModelEntry(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The manifest's entry for the envelope or the header: file, root element and namespace."""

    model: str
    file: str
    root: str
    namespace: str


class UseCase(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The manifest's entry for one type of content. `header` says whether it has a header."""

    model: str
    file: str
    root: str
    header: bool
    namespace: str


class Manifest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The table of contents of a model pack.

    `namespace_aliases` are earlier base namespaces, which are accepted but never written.
    `generation` names the shipped pack whose conversion rules apply to this pack, or is "" if none
    do. `may_leave_health` names the pack's new models that health services may send to other
    forces (docs/reference/model-packs.md#a-new-model-for-other-forces).
    """

    pack: str
    version: str
    base_namespace: str
    namespace_aliases: tuple[str, ...]
    envelope: ModelEntry
    header: ModelEntry
    use_cases: tuple[UseCase, ...]
    generation: str = ""
    may_leave_health: tuple[str, ...] = ()


class ManifestError(Exception):
    """A manifest cannot be used. `faults` has one line for each problem."""

    def __init__(self, faults: list[str]) -> None:
        super().__init__("; ".join(faults))
        self.faults = tuple(faults)


def read_manifest(text: bytes) -> Manifest:
    """Parse a manifest. Raises ManifestError."""
    try:
        value = msgspec.json.decode(text)
    except (msgspec.DecodeError, ValueError) as error:
        raise ManifestError([f"{MANIFEST}: {error}"]) from None
    faults: list[str] = []
    _check(value, Manifest, "$", faults)
    if not faults:
        manifest = msgspec.convert(value, Manifest)
        faults = _contradictions(manifest)
        if not faults:
            return manifest
    raise ManifestError([f"{MANIFEST}: {fault}" for fault in faults])


def _check(value: Any, struct: type[msgspec.Struct], path: str, faults: list[str]) -> None:
    """Add the faults of one object, field by field, because the decoder would stop at the first."""
    if not isinstance(value, dict):
        faults.append(f"{path}: an object is due")
        return
    fields = msgspec.structs.fields(struct)
    known = {field.name: field.type for field in fields}
    faults += [
        f"{path}: {field.name!r} is missing"
        for field in fields
        if field.required and field.name not in value
    ]
    faults += [f"{path}: {name!r} is unknown" for name in value if name not in known]
    for name, kind in known.items():
        if name not in value:
            continue
        if kind is ModelEntry:
            _check(value[name], ModelEntry, f"{path}.{name}", faults)
        elif name == "use_cases" and isinstance(value[name], list):
            for index, case in enumerate(value[name]):
                _check(case, UseCase, f"{path}.{name}[{index}]", faults)
        else:
            _check_plain(value[name], kind, f"{path}.{name}", faults)


def _check_plain(value: Any, kind: Any, path: str, faults: list[str]) -> None:
    try:
        msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        faults.append(f"{path}: {error}")
    else:
        if value == "":
            faults.append(f"{path}: is empty")


def _contradictions(manifest: Manifest) -> list[str]:
    roots = [case.root for case in manifest.use_cases]
    faults = [] if roots else ["$.use_cases: is empty"]
    if len(set(roots)) < len(roots):
        faults.append("two use cases have the same root element")
    models = {case.model for case in manifest.use_cases}
    faults += [
        f"$.may_leave_health: {model!r} is no use case of the pack"
        for model in manifest.may_leave_health
        if model not in models
    ]
    return faults
