"""`hubex convert`: converts message files as the hub would, without a broker."""

import time
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Literal

import orjson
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
    inode_of,
    printed,
    put,
    size_limit,
)
from cli.parts.settings import ConfigFile
from cli.parts.terminal import say
from clientlib.language import locale_language, translate_cause
from router.conversions.context import find_messages
from router.conversions.convert import HEALTH_PERIMETER, PERIMETERS, PIVOT, Conversion, Side
from router.conversions.refusals import NotConvertible
from router.conversions.rules import load_rules
from router.conversions.to_xml import write_xml
from router.conversions.vehicles import Fleet
from router.core.routing.relay import hash_case
from router.settings.pack_folders import shipped_packs
from validators import ContentFaults, Fault, Pack, Unwritable, sentence
from validators.documents import Document, convert_document, judge
from validators.manifest import UseCase
from validators.reading import parse, too_large

To = Annotated[
    list[str],
    typer.Option(
        "--to",
        metavar="json|xml|PACK|15-15|15-18",
        help="The target: a format, a model pack or a perimeter. Repeat the option to "
        "combine one of each.",
    ),
]
Out = Annotated[
    Path | None,
    typer.Option(help="The folder for the results, made if missing; required for several files."),
]
Format = Literal["json", "xml"]
EXAMPLE_SAMU = "fr.health.exemple.samu"
EXAMPLE_SDIS = "fr.fire.exemple.sdis"
EXAMPLE_TIME = "2000-01-01T00:00:00+00:00"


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
    """One file goes to standard output; several go to the folder of --out. A file holds a whole
    message or a bare use case. A file that is already in the wanted format keeps its bytes. A bare
    use case has no sender and no recipient, so it gets example values where the result needs them.

    The conversion is the one that the hub makes from a vhost with `--pack` to a vhost with the pack
    of `--to`, with the code maps of both. Fields that are lost or filled in are listed on standard
    error. `--pack v1 --to v3` stays within a perimeter. `--to 15-18` and `--to 15-15` convert from
    the other perimeter. Unless `--to` also names a pack, the result is then in `--pack` if that
    pack is like v3 and has no code maps, and otherwise in v3.

    Give files about vehicles in their order: a status needs the vehicle list that came before it.
    When one message becomes several, `-2`, `-3` … are added to the file's name. A result never
    replaces an input or another result.

    A message that is invalid, too large for the hub, or without an equivalent in the target, is
    reported on standard error. The exit code is 0 if all files are converted, and 1 if one is not.
    It is 2 for a usage error or a file that cannot be read or written; the other files are still
    converted.
    """
    judging, rootless = chosen(pack, config, model)
    wanted = _wanted(to, judging, rootless, config)
    if out is None and len(files) > 1:
        fail("convert: give a folder for the results with --out")
    limit_bytes = size_limit(config)
    folder = None if out is None else _Folder(out, files)
    code = 0
    for file, body in contents(files, limit_bytes):
        results = None if body is None else _results(file, body, judging, wanted, limit_bytes)
        if body is None:
            code = 2
        elif results is None:
            code = max(code, 1)
        elif folder is None:
            put(b"\n".join(result for _, result in results))
        elif not folder.write(file, results):
            code = 2
    raise typer.Exit(code)


class _Wanted(Struct):
    """The target of the conversion, as `--to` names it.

    `fleets` has the emergency vehicles of the files converted so far, by sender, recipient and
    case.
    """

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
    if not packs and perimeters and (source.manifest.generation != PIVOT or source.code_maps):
        packs = [PIVOT]
    target = chosen(packs[0], config, None)[0] if packs else source
    if not packs and not perimeters:
        return _Wanted(forms[0], rootless, target, None, {})
    before = after = HEALTH_PERIMETER
    if perimeters:
        (after,) = perimeters
        before = next(name for name in PERIMETERS if name != after)
    sides = Side(source.manifest.generation, before), Side(target.manifest.generation, after)
    conversion = Conversion(load_rules(shipped_packs()), *sides, target, source)
    return _Wanted(forms[0] if forms else None, rootless, target, conversion, {})


def _stem(file: str) -> str:
    return "stdin" if file == STANDARD_INPUT else Path(file).stem


class _Folder:
    """The folder of `--out`. No result replaces an input or another result, even through a link."""

    def __init__(self, path: Path, inputs: list[str]) -> None:
        """Make the folder, or end the command."""
        if len({_stem(file) for file in inputs}) < len(inputs):
            fail(
                "convert: two results would have the same name: convert them into different folders"
            )
        try:
            path.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            fail(f"{path}: the folder cannot be made ({error.strerror})")
        self._path = path
        self._protected = {inode_of(file): f"the input {printed(file)}" for file in inputs}

    def write(self, file: str, results: list[tuple[Format, bytes]]) -> bool:
        """Write the results of one file. If that fails, print the reason and return False."""
        targets = {
            self._path / f"{_stem(file)}{f'-{number}' if number > 1 else ''}.{form}": result
            for number, (form, result) in enumerate(results, 1)
        }
        for target in targets:
            inode = inode_of(target)
            if inode is not None and inode in self._protected:
                tell(
                    f"{printed(str(target))} would replace {self._protected[inode]}: "
                    "give another folder with --out"
                )
                return False
        for target, result in targets.items():
            try:
                target.write_bytes(result)
            except OSError as error:
                tell(f"{printed(str(target))}: {error.strerror}")
                return False
            self._protected[inode_of(target)] = f"a result of {printed(file)}"
        return True


def _results(
    file: str, body: bytes | Fault, pack: Pack, wanted: _Wanted, limit_bytes: int
) -> list[tuple[Format, bytes]] | None:
    """Convert one file, and return each result with its format.

    If the conversion fails, print the reasons and return None.
    """
    if isinstance(body, Fault):
        _refuse(file, [body])
        return None
    document = judge(pack, body, wanted.rootless)
    form = wanted.format or document.format
    if document.faults:
        _refuse(file, document.faults)
        return None
    if wanted.conversion is None and form == document.format:
        return [(form, body)]
    texts = (
        _convert_models(file, document, wanted.conversion, wanted.fleets)
        if wanted.conversion
        else None
    )
    made = (
        [document]
        if wanted.conversion is None
        else [judge(wanted.pack, text) for text in texts or ()]
    )
    results: list[tuple[Format, bytes]] = []
    for result in made:
        if result.faults:
            _refuse(file, result.faults)
            return None
        try:
            written = _write_format(file, result, form, wanted)
        except Unwritable as error:
            _refuse(file, error.faults)
            return None
        if len(written) > limit_bytes:
            _refuse(f"{file} ({form})", [too_large(len(written), limit_bytes)])
            return None
        results.append((form, written))
    return results or None


def _write_format(file: str, document: Document, form: Format, wanted: _Wanted) -> bytes:
    if form == "json":
        return convert_document(wanted.pack, document, form, wanted.rootless)
    xml, lost = write_xml(document.json or b"", wanted.pack, document.whole)
    _say_fields(file, "lost", lost)
    return xml


def _convert_models(
    file: str, document: Document, conversion: Conversion, fleets: dict[str, Fleet]
) -> Sequence[bytes]:
    """Convert a message to another model version or perimeter, and return the results as JSON.

    Print the fields that were lost or filled in, and update `fleets`. If the conversion is refused,
    print the cause and return no results.
    """
    assert document.json is not None  # it is valid
    text = document.json if document.whole else _add_envelope(document.json, conversion)
    try:
        parse(text)  # the envelope has added its own levels
    except ContentFaults as too_deep:
        _refuse(file, too_deep.faults)
        return ()
    key = hash_case(text)
    try:
        made = conversion.convert(text, fleets.get(key), now=time.time())
    except NotConvertible as refused:
        _say(file, translate_cause(refused.cause))
        return ()
    if made.fleet is not None:
        fleets[key] = made.fleet
    _say_fields(file, "lost", made.lost)
    _say_fields(file, "filled", made.filled)
    if made.left_out:
        _say(file, translate_cause(made.left_out))
    if document.whole:
        return made.messages
    return [orjson.dumps(find_messages(orjson.loads(message))[0]) for message in made.messages]


def _add_envelope(use_case: bytes, conversion: Conversion) -> bytes:
    """Put a message's bare content into an envelope with an example sender and recipient."""
    sender, recipient = (
        EXAMPLE_SDIS if side.is_fire else EXAMPLE_SAMU
        for side in (conversion.source, conversion.target)
    )
    return orjson.dumps(
        {
            "distributionID": f"{sender}_1",
            "senderID": sender,
            "dateTimeSent": EXAMPLE_TIME,
            "dateTimeExpires": EXAMPLE_TIME,
            "distributionStatus": "Actual",
            "distributionKind": "Report",
            "descriptor": {
                "language": "fr-FR",
                "explicitAddress": {
                    "explicitAddressScheme": "hubex",
                    "explicitAddressValue": recipient,
                },
            },
            "content": [
                {"jsonContent": {"embeddedJsonContent": {"message": orjson.Fragment(use_case)}}}
            ],
        }
    )


def _say_fields(file: str, word: str, fields: Sequence[str]) -> None:
    if fields:
        _say(file, f"{word}: {', '.join(fields)}")


def _refuse(file: str, faults: Sequence[Fault]) -> None:
    for fault in faults:
        _say(file, sentence(fault, locale_language()))


def _say(file: str, text: str) -> None:
    say(f"{printed(file)}: {text}", err=True)
