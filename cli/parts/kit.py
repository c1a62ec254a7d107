"""Writes the starter kit of `hubex clients add --kit`."""

import sqlite3
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from cli.parts.authority import authority_of
from cli.parts.terminal import say
from router.core.directory.clients import clients_of_login
from router.core.directory.version import Version
from router.directory.rules import rules_of_all_vhosts
from router.settings.config import Config
from router.settings.pack_cache import PackCache
from router.settings.strict import SettingsError
from web.sandbox.connection.players import Player, Players
from web.sandbox.specs.kit import SECRET, kit

_PRIVATE: Final = 0o600
_PUBLIC: Final = 0o644


def write_kit(
    config: Config, version: Version, packs: PackCache, client_id: str, target: Path
) -> None:
    """Write a client's starter kit into `target`, with a folder for each vhost if it has several.

    The kit has no certificate and key if this machine keeps no authority, or if the client is a
    test client whose login also acts for a real client. If the web pages act as this test client,
    they are told to leave its inboxes to the vendor's software. Raises PkiError, OSError or
    SettingsError.
    """
    clients = version.content.clients
    all_rules = rules_of_all_vhosts(config, version, packs)
    directories = [
        rules.directory for rules in all_rules.values() if client_id in rules.directory.by_id
    ]
    # Choose the login that acts for the fewest other clients.
    served = {
        login: clients_of_login(login, clients) for login in directories[0].by_id[client_id].users
    }
    login = min(served, key=lambda each: len(served[each]))
    others = [each for each in clients if each.id in served[login] and each.id != client_id]
    named = ", ".join(each.id for each in others)
    if directories[0].by_id[client_id].test and not all(each.test for each in others):
        identity = b""
        say(
            f"The kit of a test client has no key of {login}, "
            f"which also reads and sends for {named}."
        )
    elif (identity := _identity(config, login)) and others:
        say(f"The kit has the key of {login}, which also reads and sends for {named}.")
    elif not identity:
        say(
            "The kit has no certificate, as this machine keeps no authority: "
            f"order one for {login} from your PKI."
        )
    if any(each.by_id[client_id].test and each.vhost in config.ihm.vhosts for each in directories):
        _let_software_play(config, client_id)
    for directory in directories:
        folder = target if len(directories) == 1 else target / directory.vhost.replace("/", "_")
        for name, content in kit(
            config, all_rules, directory.vhost, directory.by_id[client_id], identity
        ).items():
            file = folder / name
            file.parent.mkdir(parents=True, exist_ok=True)
            file.touch(_PRIVATE if name in SECRET else _PUBLIC)
            file.write_bytes(content)
        say(f"{folder}: begin with LISEZMOI.md")


def _let_software_play(config: Config, client_id: str) -> None:
    try:
        with closing(Players(config.ihm.file)) as players:
            players.set(client_id, Player.SOFTWARE)
    except SettingsError, sqlite3.Error:
        # The sandbox has another account, and may run on another machine.
        say(
            f"The test interface still reads the inboxes of {client_id}: "
            "its guest must hand them to the software."
        )


def _identity(config: Config, login: str) -> bytes:
    """Return a login's certificate and key, and issue them first if needed.

    Return b"" if this machine keeps no private authority.
    """
    authority = authority_of(None, config)
    if not authority.exists():
        return b""
    now = datetime.now(UTC)
    has_one = any(each.name == login and each.valid(now) for each in authority.issued())
    return (authority.file(login) if has_one else authority.issue(login)).read_bytes()
