"""Loads the model packs that the vhosts name, and compiles their validators."""

from collections.abc import Iterable
from hashlib import sha256
from pathlib import Path

from router.conversions.convert import GENERATIONS
from router.conversions.rename_checks import find_rename_faults
from router.core.directory.vhost_view import Directory
from router.core.message.report import report_faults
from router.settings.config import Config
from router.settings.pack_folders import pack_folder, shipped_packs
from router.settings.strict import SettingsError
from validators import Pack, PackError, load_pack, sentence
from validators.input_files import input_files
from validators.manifest import MANIFEST
from validators.renames import RULES


class PacksError(SettingsError):
    """A pack is missing, incomplete, or cannot represent the hub's error reports.

    `faults` lists each problem.
    """


class PackCache:
    """A cache of model packs, for one thread at a time.

    A pack is loaded on first use, and again when its files have changed. Loading takes about 0.3 s.
    """

    def __init__(self, imported: Path) -> None:
        self._imported = imported
        self._loaded: dict[str, tuple[str, Pack]] = {}

    def load(self, name: str, applied_digest: str = "") -> tuple[str, Pack]:
        """Return a pack's digest and the pack, reloaded if it has changed. Raises PacksError.

        A directory in force may hold a digest that counts files such as `._manifest.json` too. If
        `applied_digest` is that digest of the same pack, it is returned.
        """
        folder = pack_folder(name, self._imported)
        digest = pack_digest(folder)
        if self._loaded.get(name, ("", None))[0] != digest:
            self._loaded[name] = digest, _load(name, self._imported)
        return _as_applied(folder, digest, applied_digest), self._loaded[name][1]


def checked_digest(name: str, imported: Path, applied_digest: str) -> str:
    """Like `PackCache.load`, but return only the digest, and so compile nothing in advance."""
    _load_uncompiled(name, imported)
    folder = pack_folder(name, imported)
    return _as_applied(folder, pack_digest(folder), applied_digest)


def _as_applied(folder: Path, digest: str, applied_digest: str) -> str:
    if applied_digest not in ("", digest):
        if applied_digest == _digest(folder, sorted(folder.rglob("*.json"))):
            return applied_digest
    return digest


def pack_of(config: Config, directory: Directory) -> Pack:
    """Load the schemas that the vhost of this directory uses. Raises PacksError."""
    return _load(directory.pack, config.packs.folder)


def load_checked_pack(folder: Path) -> Pack:
    """Load a pack, and check its generation and its own rules too. Raises PackError.

    Every pack that a conversion may use is loaded here, because an unchecked rule could let a
    patient's data out of the health force.
    """
    pack = load_pack(folder)
    generation = pack.manifest.generation
    faults = []
    if generation not in ("", *GENERATIONS):
        faults = [
            f"{MANIFEST}: the generation {generation!r} is none of {', '.join(GENERATIONS)}: "
            "a new generation needs a release of hubex"
        ]
    elif pack.renames and not generation:
        faults = [f"{RULES}: rules need a generation to start from: give one in {MANIFEST}"]
    elif pack.renames:
        shipped = load_pack(shipped_packs() / generation)
        faults = [f"{RULES}: {fault}" for fault in find_rename_faults(pack, shipped)]
    if faults:
        raise PackError(folder, faults)
    return pack


def pack_digest(folder: Path) -> str:
    """Return the SHA-256 of the names and contents of a pack's JSON files and rules, in hex.

    Unreadable files are skipped; `load` reports them.
    """
    return _digest(folder, input_files(folder, "**/*.json"))


def _digest(folder: Path, json_files: Iterable[Path]) -> str:
    digest = sha256()
    for file in (*json_files, folder / RULES):
        try:
            content = file.read_bytes()
        except OSError:
            continue
        digest.update(f"{file.relative_to(folder).as_posix()} {len(content)}\n".encode())
        digest.update(content)
    return digest.hexdigest()


def _load(name: str, imported: Path) -> Pack:
    pack = _load_uncompiled(name, imported)
    pack.compile()
    return pack


def _load_uncompiled(name: str, imported: Path) -> Pack:
    folder = pack_folder(name, imported)
    try:
        pack = load_checked_pack(folder)
    except PackError as error:
        raise PacksError(*(f"model pack {name!r}: {fault}" for fault in error.faults)) from None
    if faults := report_faults(pack):
        sentences = (sentence(fault, "en") for fault in faults)
        raise PacksError(
            *(
                f"model pack {name!r}: cannot hold the hub's error reports: {what}"
                for what in sentences
            )
        )
    return pack
