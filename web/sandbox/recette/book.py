"""Reads an acceptance book in the public format, and reports all its errors.

The format is described in docs/reference/acceptance-book.md#books.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache
from hashlib import sha256
from pathlib import Path, PurePosixPath
from typing import Annotated, Any, Final, Literal

import msgspec
import orjson
from msgspec import Meta, Struct
from msgspec.structs import replace

from clientlib.compose import KIND_OF_ROOT
from clientlib.messages import USE_CASES
from examples import MESSAGES
from router.settings.saved_text import Unreadable, decode
from validators import Pack
from validators.documents import Document, judge, validation_result
from validators.input_files import input_files
from web.sandbox.recette.values import (
    MOST_DEPTH,
    case_of,
    is_searchable,
    is_supported,
    leaves,
    path_of,
    select,
    size_of,
)

OWN_BOOK: Final = MESSAGES / "book" / "book.json"
MOST_BYTES: Final = 4_000_000
"""The most bytes in all steps' files together. A file counts each time that a step names it."""
MOST_CASE_BYTES: Final = 250_000
MOST_CASE_VALUES: Final = 5000
MOST_SIZE: Final = 2 * MOST_CASE_VALUES
"""The largest `size_of` for all files of a case, or for one message that is compared."""
MOST_PATH_CHARACTERS: Final = 300
"""The longest JSON path in a step's file.

All these limits exist because guests upload books, and runs execute on the shared event loop.
"""
_Paths = Annotated[tuple[str | None, ...], Meta(max_length=100)]
_UPDATES: Final = ("RS-EDA-MAJ", "RS-SR")
_CANCELLED: Final = ("ANNULE", "ANNULEE", "CANCEL", "cancelled")
"""The codes by which a message says that something is cancelled."""


class RecetteStep(
    Struct,
    frozen=True,
    rename={
        "ignored": "ignoredProperties",
        "overridden": "idOverrideProperties",
        "optional": "optionalProperties",
    },
):
    """One message of an acceptance test case.

    `type` says whether the software under test sends or receives the message. Several fields allow
    None, because the published list of test cases (the "book") has null where a value is empty.
    """

    id: str | int
    type: Literal["send", "receive"]
    file: str
    label: str | None = ""
    description: str | None = ""
    model: str | None = ""
    ignored: _Paths | None = ()
    overridden: _Paths | None = ()
    # The next six are hubex's own.
    optional: _Paths = ()
    """The fields that the vendor may leave out, and that are compared if it sends them."""
    kind: Literal["", "Report", "Update", "Cancel"] = ""
    status: Literal["Actual", "Exercise"] = "Actual"
    copies: Annotated[int, Meta(ge=1, le=3)] = 1
    checks: Annotated[tuple[str, ...], Meta(max_length=100)] = ()
    cut: bool = False
    """Whether the hub cuts the software's connections in this step (see `cuts`)."""
    content: dict[str, Any] = {}
    """The parsed content of the step's file, as `{root element: body}`."""
    validity: dict[str, bool] = {}
    """Whether the content was valid in each pack when the book was read, by pack and version."""

    def is_valid_in(self, pack: Pack) -> bool:
        """Return whether the step's content is valid in a pack.

        The content is validated only if `validity` has no answer for this version of the pack.
        """
        known = self.validity.get(_name_of(pack))
        return not judge(pack, orjson.dumps(self.content)).faults if known is None else known

    @property
    def root(self) -> str:
        return next(iter(self.content))

    @property
    def distribution_kind(self) -> str:
        return (
            KIND_OF_ROOT.get(self.root)
            or self.kind
            or ("Update" if self.model in _UPDATES else "Report")
        )

    @property
    def right_kinds(self) -> tuple[str, ...]:
        """The values of `distributionKind` that the vendor may use for this step.

        `Report` and `Update` may replace each other, and `Cancel` may replace either if the content
        says that something is cancelled (docs/reference/acceptance-book.md#what-is-compared).
        """
        if self.distribution_kind not in ("Report", "Update"):
            return (self.distribution_kind,)
        cancels = any(value in _CANCELLED for _, value in leaves(self.content))
        return ("Report", "Update", "Cancel") if cancels else ("Report", "Update")

    @property
    def is_answer(self) -> bool:
        """Whether the step is an acknowledgement or an error report about the previous step.

        Such a message is not acknowledged itself.
        """
        return self.model in ("RC-REF", "RS-ERROR")


class RecetteCase(Struct, frozen=True):
    """One test case of a book: a sequence of messages between the vendor and a robot."""

    category: str
    label: str
    description: str
    steps: tuple[RecetteStep, ...]

    @property
    def is_strict(self) -> bool:
        """Whether texts must match character by character in this test case."""
        return self.category == "Robustesse"

    @property
    def has_cut(self) -> bool:
        return any(step.cut for step in self.steps)


class Edition(Struct, frozen=True):
    """Identifies one version of an acceptance book.

    `sha256` is the digest of the book's own file, and `files_sha256` that of its steps' contents.
    """

    name: str
    sha256: str
    files_sha256: str
    supplier: Literal["", "hubex", "operator", "guest"] = ""
    """Who supplied the book, derived from where it is stored and never from its content.

    The value is "" in a run that was stored without this field.
    """
    guest: str = ""
    """The name of the guest who uploaded the book."""

    @property
    def key(self) -> str:
        return self.sha256[:12] + self.files_sha256[:12]


class Book(Struct, frozen=True):
    """An acceptance book with all its test cases."""

    edition: Edition
    cases: tuple[RecetteCase, ...]


class StoredBook(Struct, frozen=True):
    """A stored book whose cases are decoded only on demand, because there may be thousands."""

    edition: Edition
    cases: tuple[msgspec.Raw, ...]

    def case(self, number: int) -> RecetteCase:
        return msgspec.json.decode(self.cases[number], type=RecetteCase)


def decode_stored_book(book_json: bytes, supplier: str) -> StoredBook:
    """Decode a stored book except for its cases, and set its supplier."""
    book = msgspec.json.decode(book_json, type=StoredBook)
    return replace(book, edition=replace(book.edition, supplier=supplier))


class BookFinding(Struct, frozen=True):
    """An error or a warning about a book. `place` names the case and the step."""

    place: str
    text: str
    is_error: bool = True


class _RawCase(Struct):
    label: str
    steps: Annotated[list[dict[str, Any]], Meta(min_length=1, max_length=200)]
    description: str | None = ""


class _RawCategory(Struct, rename="camel"):
    category_label: Annotated[str, Meta(max_length=200)]  # each of its cases repeats it
    test_cases: Annotated[list[_RawCase], Meta(max_length=200)]


_Raw = Annotated[list[_RawCategory], Meta(max_length=20)]


def read_book(
    name: str, text: bytes, files: Mapping[str, bytes], packs: Sequence[Pack]
) -> tuple[Book | None, list[BookFinding]]:
    """Parse and validate a book; return it (None if it has errors) and all findings.

    `files` has the steps' files by name. Each file must be valid in at least one of `packs`.
    """
    try:
        categories = msgspec.json.decode(decode(text), type=_Raw)
    except Unreadable as error:
        return None, [BookFinding(name, f"it {error}")]
    except (msgspec.MsgspecError, RecursionError) as error:
        return None, [BookFinding(name, f"this is no book in the public format: {error}")]
    raws = [
        (category.category_label, case) for category in categories for case in category.test_cases
    ]
    if not raws:
        return None, [BookFinding(name, "it has no case")]
    if (
        sum(len(files.get(str(step.get("file")), b"")) for _, case in raws for step in case.steps)
        > MOST_BYTES
    ):
        return None, [
            BookFinding(name, f"the files of its steps have more than {MOST_BYTES} bytes")
        ]

    @cache
    def judged(file: str) -> dict[str, Document]:
        if file not in files:
            return {}
        body = decode(files[file]).encode()
        return {_name_of(pack): judge(pack, body) for pack in packs}

    findings: list[BookFinding] = []
    cases = []
    for category, raw in raws:
        steps: list[RecetteStep] = []
        for number, fields in enumerate(raw.steps, 1):
            step, problems = _read_step(fields, judged)
            place = f"{category}, {raw.label:.200}, step {fields.get('id', number)!s:.200}"
            findings += (BookFinding(place, problem, is_error=step is None) for problem in problems)
            steps += [] if step is None else [step]
        size_bytes = sum(len(files[step.file]) for step in steps)
        contents_of_case = [step.content for step in steps]
        if (
            size_bytes > MOST_CASE_BYTES
            or size_of(contents_of_case) > MOST_SIZE
            or len([*leaves(contents_of_case)]) > MOST_CASE_VALUES
        ):
            problem = (
                f"its files have more than {MOST_CASE_BYTES} bytes or {MOST_CASE_VALUES} values"
            )
            findings.append(BookFinding(f"{category}, {raw.label}", problem))
        if any(step.cut and (len(raw.steps) > 1 or not case_of(step.content)) for step in steps):
            problem = "a step with `cut` must be the only one, and its file must have a case id"
            findings.append(BookFinding(f"{category}, {raw.label}", problem))
        cases.append(RecetteCase(category, raw.label, raw.description or "", tuple(steps)))
    if any(finding.is_error for finding in findings):
        return None, findings
    contents = orjson.dumps([step.content for case in cases for step in case.steps])
    return Book(
        Edition(name, sha256(text).hexdigest(), sha256(contents).hexdigest()), tuple(cases)
    ), findings


def _name_of(pack: Pack) -> str:
    return f"{pack.name} {pack.version}"


def _read_step(
    fields: dict[str, Any], judge_file: Callable[[str], dict[str, Document]]
) -> tuple[RecetteStep | None, list[str]]:
    """Validate one step, and return it with its warnings, or None with its errors."""
    try:
        step = msgspec.convert(fields, RecetteStep)
    except msgspec.ValidationError as error:
        return None, [str(error)]
    try:
        by_pack = judge_file(step.file)
    except Unreadable as error:
        return None, [f"{step.file} {error}"]
    if not by_pack:
        return None, [f"{step.file} is missing, or several files have that name"]
    judged = min(by_pack.values(), key=lambda each: len(each.faults))
    if judged.faults:
        errors = validation_result(judged, "en")["errors"]
        return None, [
            f"{step.file} is not valid: {each['path']}: {each['message']}" for each in errors
        ]
    content = judged.value
    if judged.whole or next(iter(content)) not in USE_CASES:
        return None, [f'{step.file} is not the body of a use case, such as {{"createCase": …}}']
    if _is_too_deep(content):
        return None, [
            f"{step.file} is nested too deeply, "
            f"or has a path of more than {MOST_PATH_CHARACTERS} characters"
        ]
    if not is_searchable(
        (*(step.ignored or ()), *(step.overridden or ()), *step.optional), content
    ):
        return None, [f"too many of its paths have a wildcard, for a file as large as {step.file}"]
    validity = {name: not each.faults for name, each in by_pack.items()}
    read = replace(
        step,
        id=str(step.id),
        content=content,
        validity=validity,
        model=USE_CASES[next(iter(content))],
    )
    others = [f"the step says {step.model}, and its file is {read.model}"] * (
        step.model not in (read.model, "", None)
    )
    return read, [*others, *_unused_paths(read)]


def _is_too_deep(content: dict[str, Any]) -> bool:
    try:
        orjson.dumps([content])
    except orjson.JSONEncodeError:
        return True
    return any(
        len(place) > MOST_DEPTH or len(path_of(place)) > MOST_PATH_CHARACTERS
        for place, _ in leaves(content)
    )


def _unused_paths(step: RecetteStep) -> Iterator[str]:
    listed = {"ignored": step.ignored, "overridden": step.overridden, "optional": step.optional}
    for key, paths in listed.items():
        for path in filter(None, paths or ()):
            if not is_supported(path):
                yield f"the {key} path {path} is no JSONPath, or has a filter"
            elif not select([path], step.content):
                yield f"the {key} path {path} is not in {step.file}"


def find_files(text: bytes, folder: Path) -> dict[str, bytes]:
    """Read the files that a book's steps name. Raises OSError.

    Files that are missing or lie outside the folder are left out. The result is empty if `text` is
    not a book (docs/reference/acceptance-book.md#books).
    """
    try:
        categories = msgspec.json.decode(decode(text), type=_Raw)
    except Unreadable, msgspec.MsgspecError, RecursionError:
        return {}
    cases = [case for category in categories for case in category.test_cases]
    named = {str(step.get("file")) for case in cases for step in case.steps}
    wanted = {name: PurePosixPath(name.replace("\\", "/")) for name in named if "\0" not in name}
    paths = {name: folder / path for name, path in wanted.items() if (folder / path).is_file()}
    if len(paths) < len(wanted):
        below = input_files(folder, "**/*.json")
        for name in wanted.keys() - paths.keys():
            others = {*wanted.values()} - {wanted[name]}
            if found := _find_elsewhere(wanted[name], others, folder, below):
                paths[name] = found
    return {
        name: path.read_bytes()
        for name, path in paths.items()
        if path.resolve().is_relative_to(folder.resolve())
    }


def _find_elsewhere(
    wanted: PurePosixPath, others: set[PurePosixPath], folder: Path, below: list[Path]
) -> Path | None:
    """Return the one file of `below` that a step can mean by a path which is not in `folder`.

    Its path ends with the step's, or the step's with its. It is none that the book's `others` paths
    could mean, because test cases often use the same names for different messages.
    """
    namesakes = [other for other in others if other.name == wanted.name]
    found = []
    for path in below:
        if path.name != wanted.name or not path.is_file():
            continue
        relative = PurePosixPath(path.relative_to(folder))
        if _end_alike(relative, wanted) and not any(
            _end_alike(relative, other) for other in namesakes
        ):
            found.append(path)
    return found[0] if len({path.read_bytes() for path in found}) == 1 else None


def _end_alike(one: PurePosixPath, other: PurePosixPath) -> bool:
    return all(a == b for a, b in zip(reversed(one.parts), reversed(other.parts), strict=False))


@cache
def own_book(pack: Pack) -> Book | None:
    """Return the acceptance book that hubex ships.

    Return None if the pack v3 was customised so that it refuses the book's messages.
    """
    text = OWN_BOOK.read_bytes()
    return read_book("hubex", text, find_files(text, OWN_BOOK.parent), [pack])[0]
