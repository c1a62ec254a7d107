"""Loads a model pack from a folder, and reports all faults of all its files at once."""

from pathlib import Path
from typing import Final

import msgspec
import orjson

from validators.code_maps import CODE_MAPS, CodeMaps, find_faults
from validators.input_files import input_files
from validators.manifest import (
    MANIFEST,
    Manifest,
    ManifestError,
    ModelEntry,
    UseCase,
    read_manifest,
)
from validators.model import Array, Node, Object, Text
from validators.model_validator import ModelValidator
from validators.nomenclatures import ListedCode, Nomenclature
from validators.packs import Model, Pack
from validators.renames import RULES, Renames, read_renames
from validators.schema import Schema, SchemaReader

CODES_FOLDER: Final = "codes"
NOMENCLATURES_FOLDER: Final = "nomenclatures"
OPAQUE: Final = frozenset(("Message",))
"""The envelope's definitions whose content the envelope's validator skips.

A message is validated against the one model that its root element names, not against each in turn.
"""

WAY_TO_MESSAGE: Final = ("content", "jsonContent", "embeddedJsonContent", "message")


class PackError(Exception):
    """A model pack cannot be used. `faults` has one line for each problem."""

    def __init__(self, folder: Path, faults: list[str]) -> None:
        super().__init__(f"model pack {folder}: " + "; ".join(faults))
        self.faults = tuple(faults)


def load_pack(folder: Path) -> Pack:
    """Load the pack in a folder. Raises PackError, which lists every fault."""
    return _Loader(folder).load()


class _Loader:
    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._faults: list[str] = []
        self._nomenclatures: dict[str, frozenset[str]] = {}
        self._codes: dict[str, Schema] = {}
        self._lists: dict[str, Text] = {}

    def load(self) -> Pack:
        manifest = self._manifest()
        published = {
            path.stem: self._nomenclature(path) for path in self._files(NOMENCLATURES_FOLDER)
        }
        self._nomenclatures = {
            name: frozenset(each.code for each in codes) for name, codes in published.items()
        }
        names = [f"{CODES_FOLDER}/{path.name}" for path in self._files(CODES_FOLDER)]
        self._codes = {name: self._schema(name) for name in names}
        self._lists = {name: self._code_list(name, schema) for name, schema in self._codes.items()}
        shell = self._schema(manifest.envelope.file)
        envelope = self._model(manifest.envelope, shell, OPAQUE)
        self._check_way(envelope.node, manifest.envelope.file)
        content = self._model(manifest.envelope, _content_only(shell), OPAQUE)
        header = self._model(manifest.header, self._schema(manifest.header.file))
        use_cases = {
            case.root: self._model(case, self._schema(case.file)) for case in manifest.use_cases
        }
        nodes = {root: model.node for root, model in use_cases.items()}
        maps = self._code_maps(nodes)
        renames = self._renames(nodes)
        if self._faults:
            raise PackError(self._folder, list(dict.fromkeys(self._faults)))
        return Pack(manifest, envelope, content, header, use_cases, maps, published, renames)

    def _renames(self, use_cases: dict[str, Object]) -> dict[str, Renames]:
        try:
            renames, faults = read_renames((self._folder / RULES).read_bytes(), use_cases)
        except FileNotFoundError:
            return {}
        except OSError as error:
            self._faults.append(f"{RULES}: {error.strerror}")
            return {}
        self._faults += [f"{RULES}: {fault}" for fault in faults]
        return renames

    def _code_maps(self, use_cases: dict[str, Object]) -> CodeMaps:
        try:
            maps = msgspec.json.decode((self._folder / CODE_MAPS).read_bytes(), type=CodeMaps)
        except FileNotFoundError:
            return {}
        except (OSError, msgspec.DecodeError) as error:
            self._faults.append(f"{CODE_MAPS}: {error}")
            return {}
        self._faults += [f"{CODE_MAPS}: {fault}" for fault in find_faults(maps, use_cases)]
        return maps

    def _files(self, folder: str) -> list[Path]:
        return input_files(self._folder / folder, "*.json")

    def _manifest(self) -> Manifest:
        try:
            return read_manifest((self._folder / MANIFEST).read_bytes())
        except OSError as error:
            raise PackError(self._folder, [f"{MANIFEST}: {error.strerror}"]) from None
        except ManifestError as error:
            raise PackError(self._folder, list(error.faults)) from None

    def _nomenclature(self, path: Path) -> tuple[ListedCode, ...]:
        name = f"{NOMENCLATURES_FOLDER}/{path.name}"
        try:
            found = msgspec.json.decode(path.read_bytes(), type=Nomenclature)
        except OSError as error:
            self._faults.append(f"{name}: {error.strerror}")
        except (msgspec.DecodeError, ValueError) as error:
            self._faults.append(f"{name}: {error}")
        else:
            if found.nomenclature == path.stem and found.codes:
                return found.codes
            self._faults.append(
                f"{name}: the list of the file's name is due, with at least one code"
            )
        return ()

    def _code_list(self, name: str, schema: Schema) -> Text:
        if not schema:
            return Text()
        reader = SchemaReader(name, schema, self._nomenclatures)
        node = reader.code_list()
        self._faults += reader.faults
        return node

    def _model(
        self, entry: ModelEntry | UseCase, schema: Schema, opaque: frozenset[str] = frozenset()
    ) -> Model:
        node = Object(entry.model)
        if schema:
            reader = SchemaReader(entry.file, schema, self._nomenclatures, self._lists, opaque)
            node = reader.root()
            self._faults += reader.faults
        return Model(entry.model, node, ModelValidator(schema, self._codes, opaque))

    def _check_way(self, envelope: Object, file: str) -> None:
        """Add a fault unless the envelope requires every field on the path to `message`.

        Otherwise a message could escape validation. `message` must also be a definition of
        `OPAQUE`.
        """
        node: Node | None = envelope
        for name in WAY_TO_MESSAGE:
            if not isinstance(node, Object) or name not in node.required:
                self._faults.append(
                    f"{file}: {name!r} must be there and required, on the way to the message"
                )
                return
            node = node.fields.get(name)
            if name == WAY_TO_MESSAGE[0]:
                node = node.items if isinstance(node, Array) else None
        if not isinstance(node, Object) or node.name not in OPAQUE:
            self._faults.append(
                f"{file}: {WAY_TO_MESSAGE[-1]!r} must be the definition {min(OPAQUE)!r}"
            )

    def _schema(self, file: str) -> Schema:
        try:
            found = orjson.loads((self._folder / file).read_bytes())
        except OSError as error:
            self._faults.append(f"{file}: {error.strerror}")
        except orjson.JSONDecodeError as error:
            self._faults.append(f"{file}: {error}")
        else:
            if isinstance(found, dict) and found:
                return found
            self._faults.append(f"{file}: a schema is due")
        return {}


def _content_only(envelope: Schema) -> Schema:
    """Reduce the envelope's schema to its `content` field."""
    fields = envelope.get("properties")
    if not isinstance(fields, dict) or "content" not in fields:
        return {}
    return {**envelope, "required": ["content"], "properties": {"content": fields["content"]}}
