"""Generates the static site of the specifications: its pages, their data, and the downloads.

`hubex ihm` serves these files, and `hubex specs build` writes them to disk. Each file is generated
on first use. All URLs are relative, so that the site works in any folder.
"""

import io
import re
import zipfile
from collections.abc import Callable, Iterable, Iterator
from functools import cache, partial
from importlib.resources import files
from pathlib import Path
from typing import Any, Final

import orjson
from markdown_it import MarkdownIt

from admin.models import words
from admin.models.compare import compare
from admin.models.examples import example, text_for
from admin.models.fields import ModelField, Models, parents
from admin.models.text import as_json
from router.conversions.convert import PIVOT
from router.core.directory.vhosts import Vhost
from router.core.message.perimeter import may_leave
from router.settings.config import Config
from router.settings.pack_folders import pack_folders
from validators import Pack, load_pack
from validators.manifest import ModelEntry, UseCase
from validators.pattern_words import rule_of
from validators.spreadsheets import write_csv
from web.sandbox.specs import clients, json_schema, schema, xsd
from web.sandbox.specs.asyncapi import document
from web.sandbox.specs.documents import read_protocol

PAGES: Final = Path(str(files("web.sandbox.specs") / "pages"))
SHARED: Final = (
    *(
        "pages/look.css",
        "pages/icon.svg",
        "pages/ranking.js",
        "pages/jargon.js",
        "pages/shell.js",
        "pages/parts.js",
        "pages/api.js",
        "pages/names.js",
        "pages/printing.js",
        "pages/printing.css",
    ),
    *("pages/style.css", "pages/texts.js", "pages/places.js", "vendor/lit-html.js"),
)
"""The files in `web/` that the specification pages share with the other pages."""
_EPOCH: Final = (1980, 1, 1, 0, 0, 0)

File = Callable[[], bytes]


class SpecsSite:
    """The files of the site, each made on first use. `names` lists them. Thread-safe."""

    def __init__(self, config: Config, vhosts: tuple[Vhost, ...]) -> None:
        self._config = config
        self.vhosts = vhosts
        self._models = {
            name: Models(folder) for name, folder in pack_folders(config.packs.folder).items()
        }
        self._files: dict[str, File] = dict(self._all())
        self.read: Callable[[str], bytes] = cache(lambda name: self._files[name]())
        """Return the bytes of the file with this name. Raises KeyError."""

    @property
    def names(self) -> Iterable[str]:
        return self._files.keys()

    def _all(self) -> Iterator[tuple[str, File]]:
        for path in sorted(PAGES.iterdir()):
            yield path.name, path.read_bytes
        for name in SHARED:
            yield name, (PAGES.parents[2] / name).read_bytes
        for name in clients.NAMES:
            yield f"clients/{name}", partial(_text, partial(clients.template, name))
        yield (
            "data/protocol.json",
            partial(_json, lambda: {each: _render_protocol(each) for each in ("fr", "en")}),
        )
        yield "data/packs.json", partial(_json, self._packs)
        for name, models in self._models.items():
            yield from self._of_pack(f"data/{name}", name, models)
            for other in self._models.keys() - {name}:
                yield (
                    f"data/{other}-{name}.json",
                    partial(_json, partial(self._changes, other, name)),
                )

    def _of_pack(self, place: str, name: str, models: Models) -> Iterator[tuple[str, File]]:
        yield f"{place}/models.json", partial(_json, partial(self._fields, models))
        yield f"{place}/codes.json", partial(_json, lambda: dict(_lists(models)))
        for list_name, code_list in _lists(models):
            # The page of a field shows one list, and should not have to download all of them.
            file = re.sub(r"[^\w.-]", "_", list_name, flags=re.ASCII)
            yield f"{place}/codes/{file}.json", partial(orjson.dumps, code_list["codes"])
        yield f"{place}/codes.csv", partial(_csv, lambda: _codes_table(models))
        yield (
            f"{place}/asyncapi.json",
            partial(_readable, partial(document, models, self._config, self.vhosts, None)),
        )
        yield (
            f"{place}/messages.schema.json",
            partial(_readable, partial(json_schema.of_messages, models)),
        )
        yield f"{place}/messages-xsd.zip", lambda: _zip(xsd.files(_pack(models.folder)))
        for case in models.manifest.use_cases:
            file = f"{place}/{case.model}"
            root = case.root
            yield (
                f"{file}.schema.json",
                partial(_readable, partial(json_schema.of_use_case, models, root)),
            )
            yield f"{file}.xsd", partial(_text, partial(_case_xsd, models, root))
            yield f"{file}.csv", partial(_csv, partial(schema.table, models, root))
            yield f"{file}.example.json", partial(_readable, partial(_example, models, root))
            yield f"{file}.example.xml", partial(_example_xml, models, root)

    # ---- what the pages read ---------------------------------------------------------------------

    def _packs(self) -> list[dict[str, Any]]:
        """Describe the packs, oldest first. `is_default` marks the pack of the first vhost."""
        return [
            {
                "name": name,
                "version": models.manifest.version,
                "is_default": name == (self.vhosts[0].pack if self.vhosts else PIVOT),
                "vhosts": [vhost.name for vhost in self.vhosts if vhost.pack == name],
                "models": [self._model(models, root) for root in models.entries],
            }
            for name, models in self._models.items()
        ]

    def _model(self, models: Models, root: str) -> dict[str, Any]:
        entry = models.entries[root]
        about = models.by_name[entry.model][""]
        return {
            "name": entry.model,
            "root": root,
            "namespace": entry.namespace,
            "fr": about.french,
            "en": about.english,
            "is_case": any(root == case.root for case in models.manifest.use_cases),
            "group": _group(entry, models),
            "since": next(name for name, each in self._models.items() if root in each.entries),
        }

    def _fields(self, models: Models) -> dict[str, list[dict[str, Any]]]:
        names = {key: name for name, key in _named_lists(models).items()}
        counts = {name: len(found["codes"]) for name, found in _lists(models)}

        def described(field: ModelField) -> dict[str, Any]:
            listed = names.get((field.codes, field.nomenclature))
            return _field(field, listed, counts[listed] if listed else 0)

        return {
            model: [described(field) for field in fields.values()]
            for model, fields in models.by_name.items()
        }

    def _changes(self, old: str, new: str) -> list[dict[str, Any]]:
        changes = compare(self._models[old], self._models[new])
        return [
            described | {"codes": change.codes} if change.codes else described
            for change, described in zip(changes, as_json(changes), strict=True)
        ]


def _render_protocol(language: str) -> list[list[str]]:
    """Return the title and the HTML of each section of the protocol."""
    page = MarkdownIt("js-default").render(read_protocol(language))
    return [section.split("</h2>") for section in page.split("<h2>")[1:]]


def _group(entry: ModelEntry | UseCase, models: Models) -> str:
    """Return the group in which the pages list a model.

    The group `around` ("Around each message") has the models that are not use cases, such as the
    envelope. It also has the use cases without a header, such as error reports, and the technical
    test messages. Any other model is `shared` if the health services may send it to another force,
    and `health` if they may not.
    """
    if not isinstance(entry, UseCase) or not entry.header or entry.model.startswith("TECHNICAL"):
        return "around"
    return "shared" if may_leave(entry.model, models.manifest) else "health"


def _field(field: ModelField, listed: str | None, count: int) -> dict[str, Any]:
    """Describe a field for the pages, leaving out empty values."""
    facts = {
        "path": field.name,
        "fr": field.french,
        "en": field.english,
        "note": dict(zip(("fr", "en"), field.note, strict=True)) if field.note[0] else None,
        "times": field.cardinality,
        "kind": words.shape_of(field).removesuffix("[]"),
        "is_list": field.is_list,
        "is_open": field.is_open,
        "pattern": field.pattern,
        "asks": {lang: rule_of(field.pattern, lang) for lang in ("fr", "en")}
        if field.pattern
        else None,
        "fits": text_for(field) if field.pattern or field.is_day else "",
        "limits": {lang: words.limits(field, lang) for lang in ("fr", "en")}
        if field.limits
        else None,
        "codes": listed,
        "count": count,
        "is_closed": field.codes is not None,
    }
    return {name: value for name, value in facts.items() if value}


# ---- lists of codes ------------------------------------------------------------------------------

Codes = tuple[tuple[str, ...] | None, str]
"""A field's allowed codes (None if they are not enforced), and the name of its code list."""


def _named_lists(models: Models) -> dict[str, Codes]:
    """Return each code list that some field uses, by a unique name.

    The name is that of the national code list, or of the list's first field if that is absent or
    taken.
    """
    found: dict[str, Codes] = {}
    for model, fields in models.by_name.items():
        for field in fields.values():
            key = field.codes, field.nomenclature
            if key != (None, "") and key not in found.values():
                named = field.nomenclature
                found[named if named and named not in found else f"{model}.{field.name}"] = key
    return found


def _lists(models: Models) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield each code list's name, with its codes, their labels, and the fields that use it."""
    for name, key in _named_lists(models).items():
        labels = models.codes_of(key[1]) if key[1] else {}
        codes = key[0] if key[0] is not None else tuple(labels)
        used = []
        for model, fields in models.by_name.items():
            for field in fields.values():
                if (field.codes, field.nomenclature) == key:
                    used.append([model, field.name])
        listed = [
            [code, labels.get(code.strip(), ""), *parents(code.strip(), labels)]
            for code in dict.fromkeys(codes)
        ]
        yield name, {"codes": listed, "fields": used, "is_closed": key[0] is not None}


def _codes_table(models: Models) -> Iterator[tuple[str, ...]]:
    yield ("liste", "code", "libellé")
    for name, found in _lists(models):
        yield from ((name, code, label) for code, label, *_ in found["codes"])


# ---- files ---------------------------------------------------------------------------------------


@cache
def _pack(folder: Path) -> Pack:
    return load_pack(folder)


def _example(models: Models, root: str) -> dict[str, Any]:
    return {root: example(models, root)}


def _example_xml(models: Models, root: str) -> bytes:
    written = _pack(models.folder).xml.write_case(_example(models, root))
    return xsd.indented(written.decode()).encode()


def _case_xsd(models: Models, root: str) -> str:
    return xsd.case_file(_pack(models.folder), root)


def _json(make: Callable[[], Any]) -> bytes:
    """Encode compact JSON, for files that only the pages read."""
    return orjson.dumps(make())


def _readable(make: Callable[[], Any]) -> bytes:
    return orjson.dumps(make(), option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)


def _text(make: Callable[[], str]) -> bytes:
    return make().encode()


def _csv(make: Callable[[], Iterable[tuple[str, ...]]]) -> bytes:
    return write_csv(make())


def _zip(texts: dict[str, str]) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, text in texts.items():
            archive.writestr(zipfile.ZipInfo(name, _EPOCH), text, zipfile.ZIP_DEFLATED)
    return buffer.getvalue()
