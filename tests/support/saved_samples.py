"""Every sample as a whole message, in each way in which editors and libraries save a text."""

import json
import subprocess
import unicodedata
from collections.abc import Callable, Iterator
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Final, NamedTuple

from clientlib.compose import KIND_OF_ROOT
from deploy.local.hubex_process import HUBEX
from examples import MESSAGES
from tests.support.party import KIND_OF
from tests.support.waiting import PATIENCE_SECONDS
from tests.unit.validators.support import message_of, pack
from web.sandbox import stories


def _declaring(encoding: str, text: str) -> str:
    return text.replace('encoding="UTF-8"', f'encoding="{encoding}"', 1)


SAVINGS: Final[dict[str, Callable[[str], bytes]]] = {
    "utf-8": str.encode,
    "byte-order-mark": lambda text: text.encode("utf-8-sig"),
    "cp1252": lambda text: text.encode("cp1252", "replace"),
    "mac-roman": lambda text: text.encode("mac-roman", "replace"),
    "declared-latin-1": lambda text: _declaring("ISO-8859-1", text).encode("latin-1", "replace"),
    "utf-16": lambda text: _declaring("utf-16", text).encode("utf-16"),
    "utf-16-be-unmarked": lambda text: text.encode("utf-16-be"),
    "only-declared-utf-16": lambda text: _declaring("utf-16", text).encode(),
    "decomposed-accents": lambda text: unicodedata.normalize("NFD", text).encode(),
    "crlf": lambda text: text.replace("\n", "\r\n").encode(),
    "cr": lambda text: text.replace("\n", "\r").encode(),
    "blank-lines": lambda text: f"\n{text}\n\n".encode(),
    "end-of-file-mark": lambda text: text.encode() + b"\x1a",
}


class Saved(NamedTuple):
    """A sample's bytes. `kind` is that of its publish key and its inbox."""

    name: str
    kind: str
    content_type: str
    body: bytes


def _use_cases(folder: str) -> Iterator[tuple[str, dict[str, object]]]:
    roots = {case.root for case in pack().manifest.use_cases}
    for file in sorted((MESSAGES / folder).rglob("*.json")):
        value = json.loads(file.read_bytes())
        fields = message_of(value) if "distributionID" in value else value
        for root in sorted(roots.intersection(fields) if isinstance(fields, dict) else ()):
            yield "-".join((*file.relative_to(MESSAGES).parts, root)), {root: fields[root]}


def saved_samples(sender: str, recipient: str, folder: str = ".") -> list[Saved]:
    """Return a folder's samples in new envelopes, as JSON and, if they are valid, as XML too."""
    found = {}
    for name, use_case in _use_cases(folder):
        kind = KIND_OF_ROOT.get(next(iter(use_case)), "Report")
        whole = stories.wrap(use_case, pack(), sender, recipient, kind)
        texts = {"json": json.dumps(json.loads(whole), ensure_ascii=False, indent=1)}
        if not pack().validate_message(whole).faults:
            texts["xml"] = pack().xml.write_message(whole).decode().replace("><", ">\n<", 1)
        for form, text in texts.items():
            for way, save in SAVINGS.items():
                saved = Saved(
                    f"{name}.{way}.{form}", KIND_OF[kind], f"application/{form}", save(text)
                )
                found.setdefault(saved.body, saved)
    return list(found.values())


def errors_by_command(samples: list[Saved], folder: Path) -> list[list[str]]:
    """Return the errors that `hubex validate` finds in each sample."""
    for sample in samples:
        (folder / sample.name).write_bytes(sample.body)
    command = [*HUBEX, "validate", "--format", "json", "--lang", "fr"]
    files = [str(folder / sample.name) for sample in samples]
    done = subprocess.run([*command, *files], capture_output=True, check=False)
    return [_errors(line) for line in done.stdout.splitlines()]


def errors_by_page(sample: Saved, url: str) -> list[str]:
    """Return the errors that the server of "Vérifier" finds in a sample."""
    with closing(HTTPConnection(url.removeprefix("http://"), timeout=PATIENCE_SECONDS)) as server:
        server.request("POST", "/api/check", sample.body)
        return _errors(server.getresponse().read())


def _errors(verdict: str | bytes) -> list[str]:
    return [error["message"] for error in json.loads(verdict)["errors"]]
