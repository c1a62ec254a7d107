"""Moves vhosts, links and the number of dispatch queues from an older `hubex.toml` into the directory's file."""

import tomllib
from collections.abc import Iterable, Mapping
from pathlib import Path

from msgspec.structs import replace

from router.conversions.convert import GENERATIONS
from router.core.clients import Client, force_of
from router.core.routes import first_of_each_perimeter
from router.core.version import Content
from router.core.vhosts import FIRE, HEALTH, Vhost
from router.settings.config import Config, ConfigError, config_of, moved_keys
from router.settings.directory_file import DirectoryFile, read_directory_file, write_directory_file
from router.settings.files import read_toml, write_atomically
from router.settings.packs import Packs
from router.settings.strict import SettingsFault, read_struct

_FORMER_DEFAULT = [{"name": "15-nexsis_v1.9", "pack": "v3"}]


def migrate(path: Path, environ: Mapping[str, str]) -> list[str]:
    """Rewrite both files, and return what the operator should know. The broker is not asked.

    The directory's file is written first, so the command may be run again. Raises SettingsError, OSError.
    """
    table = read_toml(path, ConfigError)
    moved = moved_keys(table)
    vhosts, links = table.pop("vhosts", _FORMER_DEFAULT), table.pop("links", [])
    shards = table["topology"].pop("shards") if "topology.shards" in moved else Content().shards
    config = config_of(dict(table), path.absolute().parent, environ)
    target = config.directory.file
    file = read_directory_file(target, config.ids) if target.exists() else DirectoryFile()
    rest = _without_moved_keys(path.read_text(encoding="utf-8-sig"))
    if _plain(tomllib.loads(rest)) != _plain(table):
        raise ConfigError(SettingsFault(str(path), "cannot be changed by a command", "one line for each key"))
    if file.content.vhosts:  # it was migrated on another machine, or by a command that died
        if not moved:
            return ["nothing to change"]
        write_atomically(path, rest.encode())
        return [f"{target.name} has its vhosts already and stays as it is. {path.name} has lost {', '.join(moved)}."]
    faults: list[SettingsFault] = []
    older = read_struct(Content, {"vhost": vhosts, "link": links, "shards": shards}, "", faults)
    if older is None:
        raise ConfigError(*faults)
    listed = tuple(replace(vhost, perimeter=vhost.perimeter or HEALTH) for vhost in older.vhosts)
    newest_first = _newest_first(config, listed)
    clients = tuple(_with_routes(client, listed, newest_first) for client in file.content.clients)
    content = replace(file.content, vhosts=listed, links=older.links, shards=older.shards, clients=clients)
    write_directory_file(target, replace(file, content=content), config.ids)
    write_atomically(path, rest.encode())
    done = f"{target.name} now has the vhosts, links and shards. Check it, then run `hubex topology apply`."
    return [*_notes(config, content), done]


def _newest_first(config: Config, vhosts: Iterable[Vhost]) -> list[Vhost]:
    packs = Packs(config.packs.folder)
    age = {generation: -number for number, generation in enumerate(GENERATIONS)}
    return sorted(vhosts, key=lambda vhost: age.get(packs.load(vhost.pack)[1].manifest.generation, 1))


def _with_routes(client: Client, vhosts: Iterable[Vhost], newest_first: Iterable[Vhost]) -> Client:
    """Name a client's vhosts. Of several in one perimeter it receives on the newest, where other vhosts reached it."""
    own = client.vhosts or tuple(vhost.name for vhost in vhosts)
    perimeters = {vhost.name: vhost.perimeter for vhost in newest_first}
    receives = first_of_each_perimeter((name for name in perimeters if name in own), perimeters)
    return replace(client, vhosts=own, receives=client.receives or receives)


def _notes(config: Config, content: Content) -> Iterable[str]:
    for vhost in content.vhosts:
        if "nexsis" in vhost.name and vhost.perimeter != FIRE:
            yield f"check: vhost {vhost.name} has the perimeter {vhost.perimeter}; for fire services it must be {FIRE}"
            if any(vhost.name in client.receives for client in content.clients):
                yield f"check: if you change that, add a vhost of {HEALTH} to each `receives` that names {vhost.name}"
    for client in content.clients:
        if client.receives:
            yield f"check: {client.id} will receive only on {', '.join(client.receives)}; it must read there"
        if not client.speaks_for and not client.is_of(force_of(config.hub.id)):
            yield f"check: {client.id} will speak only for itself; if it is a hub, give it speaks_for"


def _without_moved_keys(text: str) -> str:
    """Return the text of a valid file without the lines of the moved keys. Lines with only a comment stay."""
    kept, header, statement = "", "", ""
    for line in text.splitlines(keepends=True):
        statement += line
        try:
            has_key = bool(tomllib.loads(statement))
        except tomllib.TOMLDecodeError:
            continue  # a value of several lines
        is_header = statement.lstrip().startswith("[")
        header = statement if is_header else header
        if not has_key or not moved_keys(tomllib.loads(header if is_header else header + statement)):
            kept += statement
        statement = ""
    return kept


def _plain(table: Mapping[str, object]) -> dict[str, object]:
    """Return a file's table without its empty sections."""
    return {key: value for key, value in table.items() if value != {}}
