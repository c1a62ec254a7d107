"""`hubex convert`: valid files in another format, model version or perimeter, without a broker."""

from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Literal

import typer
from msgspec import Struct

from cli.parts.fail import fail, tell
from cli.parts.files import (
    STANDARD_INPUT,
    Files,
    ModelName,
    PackName,
    chosen,
    contents,
    printed,
    put,
)
from cli.parts.settings import ConfigFile
from cli.parts.terminal import say
from router.conversions.convert import HEALTH_PERIMETER, PERIMETERS, PIVOT, Conversion, Side
from router.conversions.refusals import NotConvertible
from router.conversions.rules import load_rules
from router.conversions.vehicles import Fleet
from router.core.relay import hash_case
from router.settings.pack_folders import shipped_packs
from validators import Fault, Pack, Unwritable, sentence
from validators.documents import Document, converted, judge
from validators.manifest import UseCase

To = Annotated[
    list[str],
    typer.Option(
        "--to",
        metavar="json|xml|PACK|15-15|15-18",
        help="A format, a model pack or a perimeter; may be repeated to ask for one of each.",
    ),
]
Out = Annotated[Path | None, typer.Option(help="A folder for the results; due for more than one file.")]
Format = Literal["json", "xml"]


def register(app: typer.Typer) -> None:
    app.command()(convert)


def convert(
    files: Files,
    to: To,
    pack: PackName = "v3",
    out: Out = None,
    model: ModelName = None,
    config: ConfigFile = None,
) -> None:
    """Convert messages to another format, model version or perimeter: one file to standard output, or all to a folder.

    A change of format also takes bodies of use cases alone; one that is in the wanted format already keeps its bytes.
    `--pack v1 --to v3` and `--to 15-18` convert as the hub does; fields that the result does not have are named on
    standard error. The other perimeter is written in v3, unless `--to` names a pack. Of vehicles, files count in their
    order, since a status alone does not tell which vehicle it is. One message may become several (`-2`, `-3` … behind
    the file's name).

    What is not valid, or has no form there, is not converted, and said on standard error. Exit code 0: all are
    converted; 1: one is not; 2: misuse, or a file that cannot be read or written (the others are converted).
    """
    judging, rootless = chosen(pack, config, model)
    wanted = _wanted(to, judging, rootless, config)
    if out is None and len(files) > 1:
        fail("convert: give a folder for the results with --out")
    if out is not None:
        _check_folder(files, out)
    code = 0
    for file, body in contents(files):
        results = None if body is None else _results(file, body, judging, wanted)
        code = max(code, 2 if body is None else 1 if results is None else 0)
        for number, (form, result) in enumerate(results or (), 1):
            name = f"{_stem(file)}{f'-{number}' if number > 1 else ''}.{form}"
            if out is None and number > 1:
                put(b"\n")
            if not _written(result, None if out is None else out / name):
                code = 2
    raise typer.Exit(code)


class _Wanted(Struct):
    """What `--to` asks for. `fleets`: what the files so far told of vehicles, by sender, recipient and case."""

    format: Format | None
    rootless: UseCase | None
    pack: Pack
    conversion: Conversion | None
    fleets: dict[str, Fleet]


def _wanted(to: list[str], source: Pack, rootless: UseCase | None, config: Path | None) -> _Wanted:
    forms: list[Format] = [form for form in ("json", "xml") if form in to]
    perimeters = [name for name in to if name in PERIMETERS]
    packs = [name for name in to if name not in (*forms, *perimeters)]
    if max(len(forms), len(perimeters), len(packs)) > 1:
        fail("convert: --to takes one format, one model pack and one perimeter")
    if not packs and perimeters and source.manifest.generation != PIVOT:
        packs = [PIVOT]
    target = chosen(packs[0], config, None)[0] if packs else source
    if not packs and not perimeters:
        return _Wanted(forms[0], rootless, target, None, {})
    before = after = HEALTH_PERIMETER
    if perimeters:
        (after,) = perimeters
        before = next(name for name in PERIMETERS if name != after)
    sides = Side(source.manifest.generation, before), Side(target.manifest.generation, after)
    conversion = Conversion(load_rules(shipped_packs()), *sides, target)
    return _Wanted(forms[0] if forms else None, None, target, conversion, {})


def _stem(file: str) -> str:
    return "stdin" if file == STANDARD_INPUT else Path(file).stem


def _check_folder(files: list[str], out: Path) -> None:
    if not out.is_dir():
        fail(f"{out}: is no folder")
    if len({_stem(file) for file in files}) < len(files):
        fail("convert: two files would have one result; convert them into different folders")


def _results(file: str, body: bytes, pack: Pack, wanted: _Wanted) -> list[tuple[Format, bytes]] | None:
    """What a file becomes, each with its format; None, and the reasons on standard error, when it cannot."""
    document = judge(pack, body, wanted.rootless)
    if document.faults:
        _refuse(file, document.faults)
        return None
    if wanted.conversion is None:
        made = [(document, body)]
    else:
        texts = _spoken(file, document, wanted.conversion, wanted.fleets)
        if texts is None:
            return None
        made = [(judge(wanted.pack, text), text) for text in texts]
    results: list[tuple[Format, bytes]] = []
    for result, text in made:
        form = wanted.format or document.format
        if result.faults:
            _refuse(file, result.faults)
            return None
        try:
            changed = text if result.format == form else converted(wanted.pack, result, form, wanted.rootless)
        except Unwritable as error:
            _refuse(file, error.faults)
            return None
        results.append((form, changed))
    return results


def _spoken(file: str, document: Document, conversion: Conversion, fleets: dict[str, Fleet]) -> Sequence[bytes] | None:
    """The JSON of the messages in the version and perimeter wanted."""
    if not document.whole or document.json is None:
        _say(file, "only a whole message has a sender and a time, which the result needs")
        return None
    key = hash_case(document.json)
    try:
        made = conversion.convert(document.json, fleets.get(key))
    except NotConvertible as refused:
        _say(file, refused.cause)
        return None
    if made.fleet is not None:
        fleets[key] = made.fleet
    if made.lost:
        _say(file, f"lost: {', '.join(made.lost)}")
    if made.filled:
        _say(file, f"filled: {', '.join(made.filled)}")
    if made.left_out:
        _say(file, made.left_out)
    return made.messages or None


def _refuse(file: str, faults: Sequence[Fault]) -> None:
    for fault in faults:
        _say(file, f"{sentence(fault, 'fr')} / {sentence(fault, 'en')}")


def _say(file: str, text: str) -> None:
    say(f"{printed(file)}: {text}", err=True)


def _written(result: bytes, target: Path | None) -> bool:
    if target is None:
        put(result)
        return True
    try:
        target.write_bytes(result)
    except OSError as error:
        tell(f"{target}: {error.strerror}")
        return False
    return True
