"""`hubex schemas`: list and check model packs, and make one from published models."""

import re
import shutil
from pathlib import Path
from typing import Annotated, Literal

import msgspec
import orjson
import typer

from cli.app import add_group
from cli.parts.fail import fail, failing, unknown
from cli.parts.files import PackName
from cli.parts.models import models_of, named_folder
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import say
from ihm.specs.compare import compare
from ihm.specs.text import as_json, comparison, details, markdown, tree
from router.conversions.convert import GENERATIONS
from router.core.vhosts import PACK_NAME
from router.observe.audit import Audit
from router.settings.config import Config
from router.settings.pack_folders import pack_folder, pack_folders, shipped_packs
from validators import Lang, PackError, load_pack
from validators.code_maps import CODE_MAPS, read_csv
from validators.importing import ENVELOPES, SUFFIX, ImportFaults, file_of, import_models
from validators.manifest import MANIFEST, Manifest, read_manifest

Language = Annotated[Lang, typer.Option("--lang", help="Of labels and sentences.")]
Packs = Annotated[list[str] | None, typer.Argument(metavar="[DIR|PACK]...", help="Default: every pack.")]
Published = Annotated[Path, typer.Argument(metavar="DIR", help="A folder of published JSON Schemas.")]
Name = Annotated[str | None, typer.Option(help="The new pack's name. Default: the folder's, in lower case.")]
Namespace = Annotated[
    str | None, typer.Option(help="Its base XML namespace. Default: that of the newest shipped pack.")
]
Generation = Annotated[
    str | None, typer.Option(help="The shipped pack that it is converted like. Default: the one of its namespace.")
]


def register(app: typer.Typer) -> None:
    add_group(app, "schemas", "Model packs.", list_, show, diff, check, import_, codes)


def list_(config: ConfigFile = None) -> None:
    """List every pack with its version, location and use cases. Exit code 1 if one is broken."""
    broken = False
    for name, folder in pack_folders(_load(config).packs.folder).items():
        where = "shipped" if folder.parent == shipped_packs() else str(folder)
        try:
            manifest = load_pack(folder).manifest
        except PackError as error:
            say(f"{name}  broken, {len(error.faults)} faults: see `hubex schemas check {name}`  {where}")
            broken = True
            continue
        say(f"{name}  version {manifest.version}  {len(manifest.use_cases)} use cases  {where}")
        for case in manifest.use_cases:
            say(f"    {case.model}  {case.root}{'' if case.header else '  (no header)'}")
    raise typer.Exit(1 if broken else 0)


def show(
    model: Annotated[str, typer.Argument(metavar="MODEL", help="Such as RC-EDA, or its root element.")],
    field: Annotated[str, typer.Argument(metavar="FIELD", help="Such as qualification.locationKind.code.")] = "",
    pack: PackName = "v3",
    xml: Annotated[bool, typer.Option("--xml", help="Types and namespace as in XML.")] = False,
    lang: Language = "fr",
    config: ConfigFile = None,
) -> None:
    """Show a model's fields as a tree, or the details of one field: its place, its form and its codes."""
    models = models_of(pack, config)
    root = next((root for root, entry in models.entries.items() if model in (root, entry.model)), None)
    if root is None:
        fail(unknown(f"pack {pack!r} has no model", model, [entry.model for entry in models.entries.values()]))
    name = models.entries[root].model
    if field and field not in models.by_name[name]:
        fail(unknown(f"{name} has no field", field, models.by_name[name]))
    found = models.by_name[name][field]
    lines = details(models, root, found, lang) if field else tree(models, root, lang, as_xml=xml)
    for line in lines:
        say(line)


def diff(
    old: Annotated[str, typer.Argument(metavar="OLD", help="A pack or its folder.")],
    new: Annotated[str, typer.Argument(metavar="NEW", help="A pack or its folder.")],
    output: Annotated[Literal["text", "markdown", "json"], typer.Option("--format")] = "text",
    lang: Language = "fr",
    config: ConfigFile = None,
) -> None:
    """Show what changes from one pack to another, and whom each change breaks.

    Senders: a message that the old pack takes is refused by the new one. Recipients: the new pack takes a message that
    the old one refused. Exit code 1 when something breaks senders.
    """
    changes = compare(models_of(old, config), models_of(new, config))
    if output == "json":
        typer.echo(orjson.dumps(as_json(changes)).decode())
    else:
        for line in (comparison if output == "text" else markdown)(old, new, changes, lang):
            say(line)
    raise typer.Exit(1 if any(change.breaks_senders for change in changes) else 0)


def check(packs: Packs = None, config: ConfigFile = None) -> None:
    """Load packs and compile all their validators.

    Every fault is a line; exit code 1 when there is one.
    """
    imported = _load(config).packs.folder
    folders = {given: named_folder(given, imported) for given in packs} if packs else pack_folders(imported)
    broken = False
    for name, folder in folders.items():
        try:
            pack = load_pack(folder)
            pack.compile()
        except PackError as error:
            broken = True
            for fault in error.faults:
                say(f"{name}: {fault}")
        else:
            say(f"{name}: whole, {len(pack.manifest.use_cases)} use cases")
    raise typer.Exit(1 if broken else 0)


def import_(
    directory: Published,
    name: Name = None,
    namespace: Namespace = None,
    generation: Generation = None,
    config: ConfigFile = None,
) -> None:
    """Make a pack of published models, in `packs.folder`. Every fault is a line, and then nothing is written.

    The envelope is EDXL-DE-full.schema.json or EDXL-DE.schema.json, or the one file that leads to use cases. Namespaces
    are not published with the schemas: they are made as in the shipped pack of the same base, else of the newest. Files
    that the envelope does not lead to are left out. A vhost then names the pack; SIGHUP reloads. Exit code 1: faults.
    """
    if not directory.is_dir():
        fail(f"{directory}: is not a folder")
    called = name or directory.resolve().name.lower()
    base = namespace or _shipped_manifests()[-1].base_namespace
    pattern = _pattern(base)
    if generation is not None:
        if generation not in GENERATIONS:
            fail(f"--generation: {generation!r} is none of {', '.join(GENERATIONS)}")
        pattern = msgspec.structs.replace(pattern, generation=generation)
    settings = _load(config)
    target = _new_folder(called, settings)
    try:
        files = {path.name: path.read_bytes() for path in sorted(directory.glob(f"*{SUFFIX}"))}
        made = import_models(files, called, pattern, base)
        pack_version = _write(made, target, Audit.of(settings))
    except (ImportFaults, PackError) as error:
        for fault in error.faults:
            say(f"{directory}: {fault}", err=True)
        raise typer.Exit(1) from None
    except OSError as error:
        fail(str(error))
    left_out = sorted(files.keys() - made.keys() - {file_of(model) for model in ENVELOPES})
    use_cases = len(made[MANIFEST]["use_cases"])
    say(f"{target}: version {pack_version}, {use_cases} use cases, converted like {pattern.generation}")
    if left_out:
        say(f"left out, since the envelope does not lead there: {', '.join(left_out)}")


def codes(
    directory: Annotated[Path, typer.Argument(metavar="DIR", help="A folder of CSV files: from,to,to_label.")],
    name: Annotated[str, typer.Option(help="The new pack's name.")],
    pack: Annotated[str, typer.Option(help="The pack to copy.")] = "v3",
    config: ConfigFile = None,
) -> None:
    """Make a pack with a site's code maps, for a vhost of perimeter 15-18.

    The hub then translates the codes of each case between that vhost and the health force. The files are named
    from_cisu_to_rs_FIELD.csv and from_rs_to_cisu_FIELD.csv; FIELD is whats_happen, health_motive, risk_threat or
    location_kind. Exit code 1: faults, and nothing is written.
    """
    settings = _load(config)
    source, target = pack_folder(pack, settings.packs.folder), _new_folder(name, settings)
    tables = sorted(directory.glob("*.csv"))
    if not tables:
        fail(f"{directory}: has no CSV file")
    if not (source / MANIFEST).is_file():
        fail(f"no model pack {pack!r}: see `hubex schemas list`")
    maps: dict[str, object] = {}
    faults: list[str] = []
    try:
        for path in tables:
            own: list[str] = []
            maps[path.stem] = read_csv(path.read_bytes(), own)
            faults += [f"{path.name}: {fault}" for fault in own]
        if faults:
            raise PackError(directory, faults)
        files = {str(path.relative_to(source)): orjson.loads(path.read_bytes()) for path in source.rglob("*.json")}
        files |= {MANIFEST: files[MANIFEST] | {"pack": name}, CODE_MAPS: maps}
        _write(files, target, Audit.of(settings))
    except PackError as error:
        for fault in error.faults:
            say(f"{directory}: {fault}", err=True)
        raise typer.Exit(1) from None
    except (OSError, orjson.JSONDecodeError) as error:
        fail(str(error))
    say(f"{target}: {pack} with {len(maps)} code maps")


def _new_folder(name: str, settings: Config) -> Path:
    """Return the folder for a new pack. End the command if the name is not allowed or taken."""
    if not re.fullmatch(PACK_NAME, name):
        fail(f"{name!r} is not a valid pack name (lower-case letters, digits and . _ -): give one with --name")
    target = pack_folder(name, settings.packs.folder)
    if target.exists():
        fail(f"pack {name!r} already exists in {target}: remove it or use another --name")
    return target


def _load(config: Path | None) -> Config:
    with failing():
        return settings_of(config)


def _shipped_manifests() -> list[Manifest]:
    """Return the manifests of the shipped packs, oldest first."""
    return [read_manifest(path.read_bytes()) for path in sorted(shipped_packs().glob(f"*/{MANIFEST}"))]


def _pattern(base: str) -> Manifest:
    """Return the shipped pack whose namespaces to imitate: the newest with this base, else the newest."""
    shipped = _shipped_manifests()
    return ([manifest for manifest in shipped if manifest.base_namespace == base] or shipped)[-1]


def _write(files: dict[str, dict[str, object]], target: Path, audit: Audit) -> str:
    """Write a pack to a temporary folder, load and audit it, then move it into place; return its version.

    Raises PackError or OSError.
    """
    beside = target.with_name(f".{target.name}.importing")
    shutil.rmtree(beside, ignore_errors=True)
    try:
        for file, content in files.items():
            path = beside / file
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(orjson.dumps(content, option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE))
        pack = load_pack(beside)
        pack.compile()
        audit.note("schemas import", pack=target.name, version=pack.version, folder=str(target.parent))
        beside.rename(target)
        return pack.version
    finally:
        shutil.rmtree(beside, ignore_errors=True)
