"""Converts the national models, as they are published, into a model pack.

The published form is a folder with one JSON Schema per model, code lists inline, and an envelope
whose `embeddedJsonContent` is a `oneOf` over `<root>: {$ref: <file>}`, with the header's file
beside it (`allOf`) where the use case has the header. The header alone may be a use case too, in
the base namespace: if the `oneOf` lists the header, so does the pack. The XML namespaces are in
the XSDs beside that folder (`release.py`), and the nomenclatures in CSV (`published_lists.py`).
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec
import orjson

from validators.loading import CODES_FOLDER, NOMENCLATURES_FOLDER
from validators.manifest import MANIFEST
from validators.model import Node, Object, Text, item_of
from validators.packs import Pack
from validators.published_lists import Lists, PublishedLists
from validators.release import RENAMED, Options, Release
from validators.schema import DEFINITION, NOMENCLATURE, NOTE

SUFFIX: Final = ".schema.json"
DRAFT: Final = "http://json-schema.org/draft-07/schema#"
MAX_NESTING: Final = 20
"""The maximum depth to follow the envelope's `oneOf` and `allOf`, which may be recursive."""

_LEFT_OUT: Final = frozenset(
    ("$schema", "$id", "$comment", "default", "example", "examples", "version")
)
_UNSAFE: Final = re.compile(r"[^A-Za-z0-9_.-]")

Schema = dict[str, Any]

ENVELOPES: Final = ("EDXL-DE-full", "EDXL-DE")
"""The models that can serve as the envelope, in order of preference."""
ENVELOPE_MODEL: Final = "EDXL-DE"
HEADER_ROOT: Final = "distributionElement"
"""The header's root element, unless the envelope names another."""

_ENVELOPE_ORDER: Final = (
    "distributionID",
    "senderID",
    "dateTimeSent",
    "dateTimeExpires",
    "distributionStatus",
    "distributionKind",
    "descriptor",
    "content",
    "language",
    "explicitAddress",
    "explicitAddressScheme",
    "explicitAddressValue",
)
"""The order of the envelope's fields in XML, which differs from the published JSON Schema's."""


class ImportFaults(Exception):
    """The models cannot be imported. `faults` has one line for each reason."""

    def __init__(self, faults: list[str]) -> None:
        super().__init__("; ".join(faults))
        self.faults = tuple(faults)


class Imported(NamedTuple):
    """The result of an import.

    `files` has the pack's files by relative path. `sources` says where each fact of the manifest
    came from.
    """

    files: dict[str, Schema]
    sources: list[str]


def import_models(
    files: Mapping[str, bytes], lists: Lists, name: str, shipped: Sequence[Pack], options: Options
) -> Imported:
    """Convert the published `files`, JSON Schemas and XSDs by name, into the pack `name`.

    `lists` are the release's nomenclatures, and `shipped` has the pack of each generation. Raises
    ImportFaults. Unsupported keywords are left for `load_pack` to find.
    """
    release = Release(files, options, [pack.manifest for pack in shipped])
    return _Import(files, name, release).made(lists, shipped)


class _Branch(NamedTuple):
    """One type of content that an envelope allows: root element, schema file and header file.

    Not every type has a header file.
    """

    root: str
    file: str
    header: str | None


class _Import:
    def __init__(self, files: Mapping[str, bytes], name: str, release: Release) -> None:
        self._name = name
        self._release = release
        self._faults = release.faults
        named = sorted(file for file in files if file.endswith(SUFFIX))
        self._schemas = {
            file: schema for file in named if (schema := self._read(file, files[file]))
        }
        self._codes = _CodeLists()

    def made(self, of_release: Lists, shipped: Sequence[Pack]) -> Imported:
        """Convert the published schemas, and return the files of the new pack.

        Raises ImportFaults.
        """
        envelope = self._envelope()
        branches = _branches_of(self._schemas[envelope]) if envelope else []
        header = self._header(branches)
        wanted = {branch.file for branch in branches} | {
            branch.header for branch in branches if branch.header
        }
        self._faults += [
            f"{file}: {envelope} needs it" for file in sorted(wanted - self._schemas.keys())
        ]
        roots = [branch.root for branch in branches]
        self._faults += [
            f"{envelope}: {root!r} twice"
            for root in sorted({r for r in roots if roots.count(r) > 1})
        ]
        manifest = None if self._faults else self._manifest(envelope, header, branches)
        if manifest is None:
            raise ImportFaults(list(dict.fromkeys(self._faults)))
        like = next(pack for pack in shipped if pack.manifest.generation == manifest["generation"])
        lists = PublishedLists(of_release, like)
        models = {case.file: like.class_of(case.root) for case in branches}
        models[envelope], models[header], _ = like.classes()
        for file, model in models.items():
            _link_lists(self._schemas[file], model, lists)
        pack_files = {
            file_of(ENVELOPE_MODEL): self._made_envelope(self._schemas[envelope], header, branches)
        }
        for file in dict.fromkeys((header, *(case.file for case in branches))):
            pack_files[file] = self._codes.model(model_of(file), self._schemas[file])
        for name, codes in lists.chosen().items():
            listed = {"nomenclature": name, "codes": msgspec.to_builtins(codes)}
            pack_files[f"{NOMENCLATURES_FOLDER}/{name}.json"] = listed
        return Imported(
            {**pack_files, **self._codes.files, MANIFEST: manifest},
            [*self._release.sources, *lists.sources()],
        )

    def _read(self, file: str, text: bytes) -> Schema:
        try:
            found = orjson.loads(text)
        except orjson.JSONDecodeError as error:
            self._faults.append(f"{file}: {error}")
            return {}
        if not isinstance(found, dict):
            self._faults.append(f"{file}: a schema is due")
            return {}
        return found

    def _envelope(self) -> str:
        candidates = [file for file, schema in self._schemas.items() if _branches_of(schema)]
        best = [file_of(name) for name in ENVELOPES if file_of(name) in candidates]
        if best or len(candidates) == 1:
            return (best or candidates)[0]
        reason = (
            f"could be it: {', '.join(candidates)}"
            if candidates
            else "no file leads from `content` to use cases"
        )
        self._faults.append(f"no envelope: {reason}")
        return ""

    def _header(self, branches: list[_Branch]) -> str:
        found = sorted({branch.header for branch in branches if branch.header})
        if len(found) == 1:
            return found[0]
        if branches:
            self._faults.append(f"one header is due, found: {', '.join(found) or 'none'}")
        return ""

    def _made_envelope(self, published: Schema, header: str, cases: list[_Branch]) -> Schema:
        """Rewrite the envelope's schema so that each `message` must hold one valid use case."""
        envelope = self._codes.model(ENVELOPE_MODEL, {**published, "type": "object"})
        definitions = envelope["definitions"]
        for place in (envelope, *definitions.values()):
            fields = place.get("properties") if isinstance(place, dict) else None
            if isinstance(fields, dict):
                place["properties"] = dict(sorted(fields.items(), key=_in_order))
        embedded = definitions[_embedded_of(published) or ""]
        for keyword in ("oneOf", "anyOf", "allOf"):
            embedded.pop(keyword, None)
        embedded["required"] = ["message"]
        embedded["properties"] = {"message": {"$ref": f"{DEFINITION}Message"}}
        branches: list[Schema] = []
        for case in cases:
            leaf = {
                "type": "object",
                "required": [case.root],
                "properties": {case.root: {"$ref": case.file}},
            }
            branches.append({"allOf": [{"$ref": header}, leaf]} if case.header else leaf)
        one_root = [{"required": [case.root]} for case in cases]
        definitions["Message"] = {
            "type": "object",
            "allOf": [{"oneOf": one_root}, {"oneOf": branches}],
        }
        return envelope

    def _manifest(self, envelope: str, header: str, cases: list[_Branch]) -> Schema | None:
        """Return the pack's manifest, or None after adding the reason to the faults."""
        release = self._release
        header_root = next((case.root for case in cases if case.file == header), HEADER_ROOT)
        base = release.base(header_root, model_of(header))
        if not base:
            return None
        schemas = {case.root: self._schemas[case.file] for case in cases}
        ways = (field.split(".") for pair in RENAMED for field in pair)
        like = release.generation(
            base, [".".join(way) for way in ways if _has_field(schemas.get(way[0], {}), way[1:])]
        )
        if like is None:
            return None
        namespaces = release.namespaces(
            {case.root: model_of(case.file) for case in cases}, header_root, base, like
        )
        # EDXL-DE is a standard of its own, the same in every release.
        outer, _ = release.declared(like.envelope.root, model_of(envelope)) or (
            like.envelope.namespace,
            "",
        )
        if self._faults:
            return None
        versions = [
            str(schema["version"]) for schema in self._schemas.values() if "version" in schema
        ]
        return {
            "pack": self._name,
            "version": max(versions, default=base.rpartition(":")[2]),
            "generation": like.generation,
            "base_namespace": base,
            "namespace_aliases": list(like.namespace_aliases)
            if like.base_namespace == base
            else [],
            "envelope": _entry(ENVELOPE_MODEL, like.envelope.root, outer),
            "header": _entry(model_of(header), header_root, base),
            "use_cases": [
                _entry(model_of(case.file), case.root, namespaces[case.root])
                | {"header": case.header is not None}
                for case in cases
            ],
        }


def _link_lists(model: Schema, like: Object | None, lists: PublishedLists) -> None:
    """Name the nomenclature of each text field of a published model, which is changed in place.

    `like` is the same model in the shipped pack.
    """
    seen: set[tuple[int, Node | None]] = set()
    waiting: list[tuple[Any, Node | None]] = [(model, like)]
    if isinstance(definitions := model.get("definitions"), dict):
        waiting += ((each, None) for each in definitions.values())
    for schema, node in waiting:
        place = _resolved(schema, model)
        node = item_of(node)
        if not isinstance(place, dict) or (id(place), node) in seen:
            continue
        seen.add((id(place), node))
        if place.get("type") == "string":
            lists.link(place, node if isinstance(node, Text) else None)
            continue
        named = place.pop(NOMENCLATURE, None)
        if "items" in place:
            items = _resolved(place["items"], model)
            if named and isinstance(items, dict):  # a list's nomenclature is that of its items
                items.setdefault(NOMENCLATURE, named)
            waiting.append((items, node))
        fields = node.fields if isinstance(node, Object) else {}
        properties = place.get("properties")
        for name, inner in properties.items() if isinstance(properties, dict) else ():
            waiting.append((inner, fields.get(name)))


def _entry(model: str, root: str, namespace: str) -> Schema:
    return {"model": model, "file": file_of(model), "root": root, "namespace": namespace}


def _in_order(field: tuple[str, Any]) -> int:
    return _ENVELOPE_ORDER.index(field[0]) if field[0] in _ENVELOPE_ORDER else len(_ENVELOPE_ORDER)


def file_of(model: str) -> str:
    return model + SUFFIX


def model_of(file: str) -> str:
    return file.removesuffix(SUFFIX)


def _embedded_of(envelope: Schema) -> str | None:
    """Return the name of the definition at `content[].jsonContent.embeddedJsonContent`, or None."""
    place: Any = envelope
    for name in ("content", "jsonContent", "embeddedJsonContent"):
        inner = _field(place, name)
        reference = inner.get("$ref") if isinstance(inner, dict) else None
        place = _resolved(inner, envelope)
        if isinstance(place, dict) and "items" in place:
            place = _resolved(place["items"], envelope)
    return (
        reference.removeprefix(DEFINITION)
        if isinstance(reference, str) and isinstance(place, dict)
        else None
    )


def _branches_of(envelope: Schema) -> list[_Branch]:
    """Return the types of content that an envelope's schema allows, in the schema's order.

    Return an empty list if the schema does not describe an envelope.
    """
    name = _embedded_of(envelope)
    return (
        []
        if name is None
        else list(_branches({"$ref": DEFINITION + name}, None, envelope, MAX_NESTING))
    )


def _branches(schema: Any, header: str | None, envelope: Schema, depth: int) -> Iterator[_Branch]:
    place = _resolved(schema, envelope)
    if not isinstance(place, dict) or depth == 0:
        return
    header = next((file for part in _parts(place, "allOf") if (file := _header(part))), header)
    for keyword in ("allOf", "oneOf", "anyOf"):
        for part in _parts(place, keyword):
            yield from _branches(part, header, envelope, depth - 1)
    properties = place.get("properties")
    for name, inner in properties.items() if isinstance(properties, dict) else ():
        file = _other_file(inner)
        if file is None and name == "message":
            yield from _branches(inner, header, envelope, depth - 1)
        elif file is not None and name in _parts(place, "required"):
            yield _Branch(name, file, header)


def _header(part: Any) -> str | None:
    """Return the header's file if this `allOf` part refers to it, directly or via `message`."""
    return _other_file(part) or _other_file(_field(part, "message"))


def _has_field(model: Schema, names: list[str]) -> bool:
    """Return whether a model has a field at the path `names`."""
    place: Any = model
    for name in names:
        place = _resolved(_field(place, name), model)
        if isinstance(place, dict) and "items" in place:
            place = _resolved(place["items"], model)
    return place is not None


def _parts(schema: Schema, keyword: str) -> list[Any]:
    found = schema.get(keyword)
    return found if isinstance(found, list) else []


def _field(schema: Any, name: str) -> Any:
    properties = schema.get("properties") if isinstance(schema, dict) else None
    return properties.get(name) if isinstance(properties, dict) else None


def _other_file(schema: Any) -> str | None:
    reference = schema.get("$ref") if isinstance(schema, dict) else None
    if not isinstance(reference, str) or reference.startswith("#"):
        return None
    return reference.removeprefix("./").removesuffix("#")


def _resolved(schema: Any, envelope: Schema) -> Any:
    """Follow a chain of `$ref` through the envelope's definitions and return its target."""
    definitions = envelope.get("definitions")
    for _ in range(MAX_NESTING):
        reference = schema.get("$ref") if isinstance(schema, dict) else None
        if not isinstance(reference, str) or not reference.startswith(DEFINITION):
            break
        name = reference.removeprefix(DEFINITION)
        schema = definitions.get(name) if isinstance(definitions, dict) else None
    return schema


class _CodeLists:
    """Moves inline code lists out of models into `files`, keyed by their path in the pack."""

    def __init__(self) -> None:
        self.files: dict[str, Schema] = {}
        self._same: dict[bytes, str] = {}

    def model(self, model: str, published: Mapping[str, Any]) -> Schema:
        """Return a model's schema with its inline code lists replaced by references to `files`.

        Examples, defaults and foreign `x-` keywords are dropped, and `description` becomes `NOTE`.
        """
        schema: Schema = {"$schema": DRAFT, "$id": file_of(model), **self._kept(published)}
        self._convert_fields(schema, f"{model}.root", file_of(model))
        definitions = schema.pop("definitions", None)
        if not isinstance(definitions, dict):
            return schema if definitions is None else {**schema, "definitions": definitions}
        converted = {
            name: self._converted(definition, f"{model}.{name}", file_of(model))
            for name, definition in definitions.items()
        }
        return {**schema, "definitions": converted} if converted else schema

    def _kept(self, schema: Mapping[str, Any]) -> Schema:
        return {
            NOTE if keyword == "description" else keyword: value
            for keyword, value in schema.items()
            if not (
                keyword in _LEFT_OUT
                or (keyword.startswith("x-") and keyword != NOMENCLATURE)
                or (keyword == "required" and value == [])
            )
        }

    def _converted(self, schema: Any, place: str, file: str) -> Any:
        if not isinstance(schema, dict):
            return schema
        reference = schema.get("$ref")
        if isinstance(reference, str):
            return {"$ref": reference.removeprefix(file)}
        converted = self._kept(schema)
        codes = converted.get("enum")
        if converted.get("type") == "string" and isinstance(codes, list):
            return {"$ref": self._list(converted, place)}
        if "items" in converted:
            converted["items"] = self._converted(converted["items"], place, file)
        self._convert_fields(converted, place, file)
        return converted

    def _convert_fields(self, made: Schema, place: str, file: str) -> None:
        fields = made.get("properties")
        if isinstance(fields, dict):
            made["properties"] = {
                name: self._converted(it, f"{place}.{name}", file) for name, it in fields.items()
            }

    def _list(self, schema: Schema, place: str) -> str:
        """Store a code list and return its path. Identical lists share one file."""
        same = orjson.dumps(schema, option=orjson.OPT_SORT_KEYS)
        if same not in self._same:
            path = f"{CODES_FOLDER}/{_UNSAFE.sub('_', place)}.json"
            while path in self.files:
                path = f"{path.removesuffix('.json')}_.json"
            self._same[same] = path
            self.files[path] = {"$schema": DRAFT, "$id": path, **schema}
        return self._same[same]
