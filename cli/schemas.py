"""`hubex schemas`: list and check model packs, and make one from published models."""

import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Annotated, Final, Literal

import orjson
import typer
from msgspec import Struct

from admin.models.compare import compare
from admin.models.text import as_json, comparison, markdown
from cli.app import add_group
from cli.parts.fail import fail, failing, tell
from cli.parts.files import Language
from cli.parts.models import models_of, named_folder
from cli.parts.release_files import find_files, read_lists, read_schema, release_name
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import AsJson, print_json, say
from clientlib.language import locale_language
from router.conversions.convert import GENERATIONS
from router.conversions.rename_checks import find_unruled_patient_fields
from router.core.directory.vhosts import PACK_NAME
from router.core.message.report import report_faults
from router.observe.audit import Audit
from router.settings.config import Config
from router.settings.pack_cache import load_checked_pack
from router.settings.pack_folders import pack_folder, pack_folders, shipped_packs
from router.settings.saved_text import Unreadable, decode
from validators import Pack, PackError, load_pack, sentence
from validators.code_maps import CODE_MAPS, CodeMaps, ParsedCodeMap, find_unlisted_targets, read_csv
from validators.importing import ENVELOPES, ImportFaults, file_of, import_models
from validators.input_files import input_files
from validators.manifest import MANIFEST, UseCase
from validators.published_lists import find_lacking
from validators.release import Options
from validators.renames import RULES

_ROOT_AND_NAMESPACE: Final = re.compile(r"(?:([\w.-]+)=)?(.*)", re.DOTALL)

Packs = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="[DIR|PACK]...", help="The packs or folders to check; by default every pack."
    ),
]
Published = Annotated[
    Path,
    typer.Argument(metavar="DIR", help="A release: its root, src/main/resources, or json-schema."),
]
Name = Annotated[
    str | None,
    typer.Option(help="The new pack's name. Default: the release's folder, in lower case."),
]
Namespace = Annotated[
    list[str] | None,
    typer.Option(
        metavar="[ROOT=]URI",
        help=(
            "The base XML namespace, or the namespace of one root element, if no XSD "
            "gives it. May be repeated."
        ),
    ),
]
Generation = Annotated[
    str | None,
    typer.Option(
        metavar="|".join(GENERATIONS),
        help="Convert the new pack like this generation. Needed only if the files do not "
        "show the generation.",
    ),
]


def register(app: typer.Typer) -> None:
    add_group(app, "schemas", [list_, diff, check, import_, codes])


def list_(json: AsJson = False, config: ConfigFile = None) -> None:
    """List every pack with its version, location and use cases.

    The exit code is 1 if a pack is broken.
    """
    folders = pack_folders(_load(config).packs.folder)
    packs = [_listed(name, folder) for name, folder in folders.items()]
    if json:
        print_json(packs)
    else:
        for pack in packs:
            _print_pack(pack)
    raise typer.Exit(1 if any(pack.faults for pack in packs) else 0)


class _ListedPack(Struct):
    name: str
    folder: Path
    is_shipped: bool
    faults: int = 0
    version: str = ""
    use_cases: Sequence[UseCase] = ()


def _listed(name: str, folder: Path) -> _ListedPack:
    is_shipped = folder.parent == shipped_packs()
    try:
        manifest = load_checked_pack(folder).manifest
    except PackError as error:
        return _ListedPack(name, folder, is_shipped, faults=len(error.faults))
    return _ListedPack(name, folder, is_shipped, 0, manifest.version, manifest.use_cases)


def _print_pack(pack: _ListedPack) -> None:
    name = pack.name
    where = "shipped" if pack.is_shipped else pack.folder
    if pack.faults:
        say(f"{name}  broken, {pack.faults} faults: see `hubex schemas check {name}`  {where}")
        return
    say(f"{name}  version {pack.version}  {len(pack.use_cases)} use cases  {where}")
    for case in pack.use_cases:
        say(f"    {case.model}  {case.root}{'' if case.header else '  (no header)'}")


def diff(
    old: Annotated[str, typer.Argument(metavar="OLD", help="A pack or its folder.")],
    new: Annotated[str, typer.Argument(metavar="NEW", help="A pack or its folder.")],
    output: Annotated[
        Literal["text", "markdown", "json"],
        typer.Option("--format", help="The format of the output."),
    ] = "text",
    lists_all: Annotated[
        bool,
        typer.Option("--all", help="List the changes that break nobody too, as JSON always does."),
    ] = False,
    lang: Language = None,
    config: ConfigFile = None,
) -> None:
    """Show what changes from one pack to another, and whom each change breaks.

    A change breaks senders if the new pack refuses a message, in JSON or XML, that the old pack
    accepts. It breaks recipients if the new pack accepts a message that the old pack refuses. Other
    changes are only counted. The exit code is 1 if a change breaks senders.
    """
    lang = lang or locale_language()
    changes = compare(models_of(old, config), models_of(new, config))
    if output == "json":
        print_json(as_json(changes))
    else:
        write = comparison if output == "text" else markdown
        for line in write(old, new, changes, lang, lists_all):
            say(line)
    raise typer.Exit(1 if any(change.breaks_senders for change in changes) else 0)


def check(packs: Packs = None, config: ConfigFile = None) -> None:
    """Load packs, compile all their validators, and check their own rules.

    Each error is printed on one line. The exit code is 1 if there is an error. A pack that lacks
    nomenclatures only gets a warning.
    """
    imported = _load(config).packs.folder
    folders = (
        {given: named_folder(given, imported) for given in packs}
        if packs
        else pack_folders(imported)
    )
    broken = False
    for name, folder in folders.items():
        try:
            pack = load_checked_pack(folder)
            pack.compile()
        except PackError as error:
            broken = True
            for fault in error.faults:
                say(f"{name}: {fault}")
        else:
            say(f"{name}: whole, {len(pack.manifest.use_cases)} use cases")
            for remark in _remarks(pack, folder):
                say(f"{name}: {remark}")
    raise typer.Exit(1 if broken else 0)


def _remarks(pack: Pack, folder: Path) -> Iterator[str]:
    """Yield what an operator should know about a pack that loads."""
    entries = [(way, each) for renames in pack.renames.values() for way, each in renames.walk()]
    if entries:
        fields = sum(way[-1] != each.name for way, each in entries)
        coded = sum(bool(each.codes) for _, each in entries)
        yield f"{RULES} renames {fields} fields, and codes of {coded} fields"
    for path in input_files(folder, "**/*.[tT][oO][mM][lL]*"):
        if path != folder / RULES:
            yield f"warning: {path.relative_to(folder)} is not read: a pack's rules go in {RULES}"
    generation = pack.manifest.generation
    if not generation:
        return
    for warning in find_unruled_patient_fields(pack, _shipped(generation)):
        yield f"warning: {warning}"
    if lacking := find_lacking(pack, _shipped(generation)):
        yield (
            f"warning: lacks {len(lacking)} nomenclatures, so their codes get no labels and no "
            f"warnings; import the release again under another name: {', '.join(lacking)}"
        )


def import_(
    directory: Published,
    name: Name = None,
    namespace: Namespace = None,
    generation: Generation = None,
    config: ConfigFile = None,
) -> None:
    """Create a pack in `packs.folder` from a release of the models.

    The XML namespaces are read from the release's XSDs, and the generation is inferred from the
    namespaces and the fields. If the files are not enough for that, the command asks for an option.
    It refuses an option that contradicts the files. The nomenclatures come from the release, or
    else from the shipped pack of its generation.

    To use the pack, put it on every machine, and name it in a vhost. If there are errors, each is
    printed on one line, nothing is written, and the exit code is 1.
    """
    options = _options(generation, namespace or [])
    schemas, xsds = find_files(directory)
    called = name or release_name(directory)
    settings = _load(config)
    target = _new_folder(called, settings)
    try:
        # An XSD declares its own encoding.
        files = {path.name: path.read_bytes() for path in xsds}
        files |= {path.name: read_schema(path) for path in schemas}
        shipped = [_shipped(each) for each in GENERATIONS]
        made, sources = import_models(files, read_lists(directory), called, shipped, options)
        pack = _write(made, target, Audit.of(settings))
    except (ImportFaults, PackError) as error:
        for fault in error.faults:
            say(f"{directory}: {fault}", err=True)
        raise typer.Exit(1) from None
    except OSError as error:
        fail(str(error))
    left_out = sorted(
        {path.name for path in schemas} - made.keys() - {file_of(model) for model in ENVELOPES}
    )
    use_cases = len(pack.manifest.use_cases)
    say(
        f"{target}: version {pack.version}, {use_cases} use cases, "
        f"converted like {pack.manifest.generation}"
    )
    say(f"  {len(schemas)} JSON Schemas, from {schemas[0].parent}")
    if xsds:
        say(f"  {len(xsds)} XSDs, from {xsds[0].parent}")
    for source in sources:
        say(f"  {source}")
    if left_out:
        say(f"left out, since the envelope does not lead there: {', '.join(left_out)}")
    for refused in report_faults(pack):
        tell(
            "no vhost can use this pack: it cannot hold the hub's error reports: "
            f"{sentence(refused, 'en')}"
        )


def codes(
    path: Annotated[
        Path, typer.Argument(metavar="FILE|DIR", help="A CSV file, or a folder of them.")
    ],
    name: Annotated[str, typer.Option(help="The new pack's name.")],
    pack: Annotated[str, typer.Option(help="The pack to copy.")] = "v3",
    config: ConfigFile = None,
) -> None:
    """Create a pack with code maps, for a vhost that has its own code lists.

    The hub then maps the codes of each case that leaves or enters that vhost.

    Give the national file as it is: the older of its two versions is taken as the vhost's own. Or
    give files with the columns from,to,to_label: from_cisu_to_rs_FIELD.csv for cases that leave the
    vhost, and from_rs_to_cisu_FIELD.csv for cases that enter it. FIELD is whats_happen,
    health_motive, risk_threat or location_kind.

    The command warns if the maps give codes that are not in the published code lists. If there are
    errors, nothing is written and the exit code is 1.
    """
    settings = _load(config)
    source = pack_folder(pack, settings.packs.folder)
    target = _new_folder(name, settings)
    if not (source / MANIFEST).is_file():
        fail(f"no model pack {pack!r}: see `hubex schemas list`")
    try:
        maps, remarks = _read_maps(path)
        files = {
            str(file.relative_to(source)): orjson.loads(file.read_bytes())
            for file in input_files(source, "**/*.json")
        }
        files |= {MANIFEST: files[MANIFEST] | {"pack": name}, CODE_MAPS: maps}
        if (source / RULES).exists():
            files[RULES] = (source / RULES).read_bytes()
        made = _write(files, target, Audit.of(settings))
    except PackError as error:
        for fault in error.faults:
            say(f"{path}: {fault}", err=True)
        raise typer.Exit(1) from None
    except (OSError, orjson.JSONDecodeError) as error:
        fail(str(error))
    say(f"{target}: {pack} with {len(maps)} code maps, {sum(map(len, maps.values()))} rows")
    for remark in remarks:
        say(f"  {remark}")
    # The maps lead to the national codes, which are those of the pack's generation.
    published = _shipped(made.manifest.generation or GENERATIONS[-1])
    unlisted = find_unlisted_targets(maps, published.classes()[2])
    for warning in unlisted:
        say(f"warning: {warning}")
    if unlisted:
        say(
            f"A SAMU that runs the code lists of {published.name} will not know these codes. "
            "Ask which lists the SAMUs run before you use this pack."
        )


def _read_maps(path: Path) -> tuple[CodeMaps, list[str]]:
    """Read a CSV file, or all CSV files of a folder, and return the code maps and the warnings.

    A code map translates a vhost's own codes to or from the national ones.

    End the command if `path` does not exist or has no CSV file. Raises PackError or OSError.
    """
    if not path.exists():
        fail(f"{path}: is neither a file nor a folder")
    tables = input_files(path, "*.[cC][sS][vV]") if path.is_dir() else [path]
    if not tables:
        fail(f"{path}: has no CSV file")
    maps: CodeMaps = {}
    remarks = []
    faults = []
    for table in tables:
        try:
            read = read_csv(table.stem, decode(table.read_bytes()))
        except Unreadable as error:
            read = ParsedCodeMap(faults=[str(error)])
        where = "" if table == path else f"{table.name}: "
        twice = [
            f"another file has the map {name} too: keep one" for name in read.maps if name in maps
        ]
        faults += [f"{where}{fault}" for fault in (*read.faults, *twice)]
        remarks += [f"{where}{remark}" for remark in read.remarks]
        maps |= read.maps
    if faults:
        raise PackError(path, faults)
    return maps, remarks


def _new_folder(name: str, settings: Config) -> Path:
    """Return the folder for a new pack. End the command if the name is not allowed or taken."""
    if not re.fullmatch(PACK_NAME, name):
        fail(
            f"{name!r} is not a valid pack name (lower-case letters, digits and . _ -): "
            "give one with --name"
        )
    target = pack_folder(name, settings.packs.folder)
    if target.exists():
        fail(f"pack {name!r} already exists in {target}: remove it or use another --name")
    return target


def _load(config: Path | None) -> Config:
    with failing():
        return settings_of(config, required=False)


@cache
def _shipped(generation: str) -> Pack:
    return load_pack(shipped_packs() / generation)


def _options(generation: str | None, namespaces: list[str]) -> Options:
    """Parse the options of an import. End the command if one is malformed."""
    if generation not in (None, *GENERATIONS):
        fail(f"--generation: {generation!r} is none of {', '.join(GENERATIONS)}")
    by_root: dict[str, str] = {}
    for given in namespaces:
        root, uri = _ROOT_AND_NAMESPACE.findall(given)[0]
        if not re.fullmatch(r"[A-Za-z][A-Za-z0-9+.-]*:\S+", uri):
            fail(f"--namespace: {uri!r} is no URI, such as urn:emergency:eda:1.9")
        if by_root.setdefault(root, uri) != uri:
            fail(f"--namespace: {root or 'the base'} is given twice")
    return Options(generation, by_root.pop("", None), by_root)


def _write(files: Mapping[str, dict[str, object] | bytes], target: Path, audit: Audit) -> Pack:
    """Write a pack to a temporary folder, load and audit it, then move it into place.

    Return the pack. Raises PackError or OSError.
    """
    beside = target.with_name(f".{target.name}.importing")
    shutil.rmtree(beside, ignore_errors=True)
    try:
        for file, content in files.items():
            path = beside / file
            path.parent.mkdir(parents=True, exist_ok=True)
            layout = orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE
            path.write_bytes(
                content if isinstance(content, bytes) else orjson.dumps(content, option=layout)
            )
        pack = load_checked_pack(beside)
        pack.compile()
        with audit.begin(
            "schemas import", pack=target.name, version=pack.version, folder=str(target.parent)
        ):
            beside.rename(target)
        return pack
    finally:
        shutil.rmtree(beside, ignore_errors=True)
