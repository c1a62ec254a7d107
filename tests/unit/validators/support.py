"""Helpers for the validators' tests: packs, envelopes, and the published samples if present."""

import json
from functools import cache
from pathlib import Path
from typing import Any

import orjson

import schemas
from examples import MESSAGES
from tests.support.needs import optional
from validators import Fault, Pack, Verdict, load_pack

PACKS = ("v1", "v2", "v3")
PACK_FOLDER = Path(schemas.__file__).parent / "v3"
OWN = MESSAGES / "tests"
REFERENCE = Path(__file__).parents[4] / "shared" / "reference"
needs_reference = optional(
    REFERENCE.is_dir(), f"the national team's published files in {REFERENCE}"
)


@cache
def pack(name: str = "v3") -> Pack:
    return load_pack(PACK_FOLDER.with_name(name))


def own_message() -> Any:
    return json.loads((OWN / "rc-eda.json").read_text("utf-8"))


def own_bodies() -> dict[str, Any]:
    bodies: dict[str, Any] = json.loads((OWN / "bodies.json").read_text("utf-8"))
    return bodies


def message_of(value: Any) -> Any:
    return value["content"][0]["jsonContent"]["embeddedJsonContent"]["message"]


def case_of(value: Any) -> Any:
    return message_of(value)["createCase"]


def header() -> dict[str, Any]:
    return {
        name: field for name, field in message_of(own_message()).items() if name != "createCase"
    }


def envelope_of(message: Any, **beside: Any) -> Any:
    """Wrap a `message` object in an envelope. `beside` adds fields to embeddedJsonContent."""
    whole = own_message()
    whole["content"] = [{"jsonContent": {"embeddedJsonContent": {**beside, "message": message}}}]
    return whole


def wrapped(root: str, body: Any) -> Any:
    """Wrap a use case's body in a whole message, with the header if the use case has one."""
    headed = next((case.header for case in pack().manifest.use_cases if case.root == root), False)
    return envelope_of({**(header() if headed else {}), root: body})


def dumped(value: Any) -> bytes:
    """Encode any value as JSON, including large numbers that orjson refuses."""
    return json.dumps(value, ensure_ascii=False).encode("utf-8")


def content_bytes(value: Any) -> bytes:
    return dumped(value["content"])


def accept(content: bytes, name: str = "v3") -> tuple[str, ...] | None:
    """Return the models that the fast path alone finds."""
    accepted = pack(name)._acceptor.accept(content)
    return None if accepted is None else accepted.models


@cache
def slow_pack(name: str = "v3") -> Pack:
    """Return a pack whose fast path accepts no content."""
    slow = load_pack(PACK_FOLDER.with_name(name))
    slow._acceptor = slow._build_acceptor(())
    return slow


def slow(content: bytes, name: str = "v3") -> tuple[str, ...] | tuple[Fault, ...]:
    """Return the result of the slow path alone: the faults, or else the models."""
    verdict = slow_pack(name).validate_content(content)
    return verdict.faults or verdict.models


def valid(content: bytes, of: Pack | None = None) -> Verdict:
    """Return the verdict on a content, which must be valid."""
    verdict = (of or pack()).validate_content(content)
    assert verdict.faults == ()
    return verdict


def faults_of(content: bytes, name: str = "v3") -> tuple[Fault, ...]:
    """Return the faults of a content, or () if it is accepted."""
    return pack(name).validate_content(content).faults


def at(faults: tuple[Fault, ...]) -> set[tuple[str, str]]:
    """Return the path and rule of each fault, with paths relative to the `message` object."""
    prefix = "$.content[0].jsonContent.embeddedJsonContent.message"
    return {(fault.path.removeprefix(prefix), fault.rule) for fault in faults}


def read(path: Path) -> Any:
    return orjson.loads(path.read_bytes())
