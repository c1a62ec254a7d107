"""`hubex convert`: converts message files as the hub would, without a broker."""

import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Annotated, Literal

import orjson
import typer
from msgspec import Struct

from cli.parts.batch import FileReport, run_batch
from cli.parts.fail import fail
from cli.parts.files import (
    STANDARD_INPUT,
    Files,
    ModelName,
    PackName,
    chosen,
    failure_line,
    inode_of,
    printed,
    read_file,
    size_limit,
)
from cli.parts.settings import ConfigFile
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
    of `--to`, with the code maps and own rules of both. Fields that are lost or filled in are
    listed on standard error. `--pack v1 --to v3` stays within a perimeter. `--to 15-18` and
    `--to 15-15` convert from the other perimeter. Unless `--to` also names a pack, the result is
    then in `--pack` if that pack is like v3 and has no code maps, and otherwise in v3.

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
    fleets: dict[str, Fleet] = {}

    def work(file: str) -> _Outcome:
        try:
            body = read_file(file, limit_bytes)
        except OSError as error:
            return _Outcome(file, [failure_line(file, error)], is_unreadable=True)
        outcome = _Outcome(file)
        outcome.results = _results(outcome, body, judging, wanted, fleets, limit_bytes)
        return outcome

    def finish(outcome: _Outcome) -> FileReport:
        # A worker does not know the vehicles of the files before its own.
        if fleets.get(outcome.case) is not outcome.fleet_before:
            outcome = work(outcome.file)
        if outcome.fleet_after is not None:
            fleets[outcome.case] = outcome.fleet_after
        if not outcome.results:
            return FileReport(2 if outcome.is_unreadable else 1, outcome.lines)
        if folder is None:
            return FileReport(0, outcome.lines, b"\n".join(result for _, result in outcome.results))
        failure = folder.write(outcome.file, outcome.results)
        return FileReport(2, [*outcome.lines, failure]) if failure else FileReport(0, outcome.lines)

    raise typer.Exit(run_batch(files, work, finish, effort=3 if wanted.conversion else 1))


class _Wanted(Struct):
    """The target of the conversion, as `--to` names it."""

    format: Format | None
    rootless: UseCase | None
    pack: Pack
    conversion: Conversion | None


class _Outcome(Struct):
    """What the conversion of one file gives, before anything is written or printed.

    `lines` are for standard error. `case` stands for the message's sender, recipient and case,
    whose emergency vehicles the conversion took as `fleet_before`, and left as `fleet_after`.
    """

    file: str
    lines: list[str] = []
    results: list[tuple[Format, bytes]] = []
    is_unreadable: bool = False
    case: str = ""
    fleet_before: Fleet | None = None
    fleet_after: Fleet | None = None

    def say(self, text: str) -> None:
        self.lines.append(f"{printed(self.file)}: {text}")

    def say_fields(self, word: str, fields: Sequence[str]) -> None:
        if fields:
            self.say(f"{word}: {', '.join(fields)}")

    def refuse(self, faults: Sequence[Fault]) -> None:
        for fault in faults:
            self.say(sentence(fault, locale_language()))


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
        return _Wanted(forms[0], rootless, target, None)
    before = after = HEALTH_PERIMETER
    if perimeters:
        (after,) = perimeters
        before = next(name for name in PERIMETERS if name != after)
    sides = Side(source.manifest.generation, before), Side(target.manifest.generation, after)
    conversion = Conversion(load_rules(shipped_packs()), *sides, target, source)
    return _Wanted(forms[0] if forms else None, rootless, target, conversion)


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

    def write(self, file: str, results: list[tuple[Format, bytes]]) -> str | None:
        """Write the results of one file. If that fails, return the line for standard error."""
        targets = {
            self._path / f"{_stem(file)}{f'-{number}' if number > 1 else ''}.{form}": result
            for number, (form, result) in enumerate(results, 1)
        }
        for target in targets:
            inode = inode_of(target)
            if inode is not None and inode in self._protected:
                return (
                    f"hubex: {printed(str(target))} would replace {self._protected[inode]}: "
                    "give another folder with --out"
                )
        for target, result in targets.items():
            try:
                target.write_bytes(result)
            except OSError as error:
                return failure_line(str(target), error)
            self._protected[inode_of(target)] = f"a result of {printed(file)}"
        return None


def _results(
    outcome: _Outcome,
    body: bytes | Fault,
    pack: Pack,
    wanted: _Wanted,
    fleets: Mapping[str, Fleet],
    limit_bytes: int,
) -> list[tuple[Format, bytes]]:
    """Convert one file, and return each result with its format.

    If the conversion fails, note the reasons in `outcome` and return no results.
    """
    if isinstance(body, Fault):
        outcome.refuse([body])
        return []
    document = judge(pack, body, wanted.rootless)
    form = wanted.format or document.format
    if document.faults:
        outcome.refuse(document.faults)
        return []
    if wanted.conversion is None and form == document.format:
        return [(form, body)]
    texts = (
        _convert_models(outcome, document, wanted.conversion, fleets) if wanted.conversion else None
    )
    made = (
        [document]
        if wanted.conversion is None
        else [judge(wanted.pack, text) for text in texts or ()]
    )
    results: list[tuple[Format, bytes]] = []
    for result in made:
        if result.faults:
            outcome.refuse(result.faults)
            return []
        try:
            written = _write_format(outcome, result, form, wanted)
        except Unwritable as error:
            outcome.refuse(error.faults)
            return []
        if len(written) > limit_bytes:
            reason = sentence(too_large(len(written), limit_bytes), locale_language())
            outcome.lines.append(f"{printed(outcome.file)} ({form}): {reason}")
            return []
        results.append((form, written))
    return results


def _write_format(outcome: _Outcome, document: Document, form: Format, wanted: _Wanted) -> bytes:
    if form == "json":
        return convert_document(wanted.pack, document, form, wanted.rootless)
    xml, lost = write_xml(document.json or b"", wanted.pack, document.whole, parsed=document.value)
    outcome.say_fields("lost", lost)
    return xml


def _convert_models(
    outcome: _Outcome, document: Document, conversion: Conversion, fleets: Mapping[str, Fleet]
) -> Sequence[bytes]:
    """Convert a message to another model version or perimeter, and return the results as JSON.

    Note in `outcome` the vehicles, and the fields that were lost or filled in. If the conversion is
    refused, note the cause and return no results.
    """
    assert document.json is not None  # it is valid
    text = document.json if document.whole else _add_envelope(document.json, conversion)
    try:
        parse(text)  # the envelope has added its own levels
    except ContentFaults as too_deep:
        outcome.refuse(too_deep.faults)
        return ()
    outcome.case = hash_case(text)
    outcome.fleet_before = fleets.get(outcome.case)
    try:
        made = conversion.convert(text, outcome.fleet_before, now=time.time())
    except NotConvertible as refused:
        outcome.say(translate_cause(refused.cause))
        return ()
    outcome.fleet_after = made.fleet
    outcome.say_fields("lost", made.lost)
    outcome.say_fields("filled", made.filled)
    if made.left_out:
        outcome.say(translate_cause(made.left_out))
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
