"""Determines which person runs a command, for the audit log.

docs/reference/logs.md#audit-log says how far each source of a name can be trusted.
"""

import os
import pwd
from collections.abc import Mapping
from contextlib import suppress
from enum import StrEnum
from pathlib import Path
from typing import Final

from msgspec import Struct

OPERATOR_VARIABLE: Final = "HUBEX_OPERATOR"
LOGIN_UID: Final = Path("/proc/self/loginuid")
_NO_LOGIN: Final = 2**32 - 1
_NAME_MAX: Final = 200


class NameOrigin(StrEnum):
    """The source from which a person's name was taken."""

    LOGIN = "login"
    SUDO = "sudo"
    STATED = "stated"
    ACCOUNT = "account"
    PROVIDER = "identity provider"
    INVITATION = "invitation"
    NONE = "none"


class Person(Struct, frozen=True):
    """A person's name and its source.

    `stated` is the name in HUBEX_OPERATOR if a more reliable source gave a different name.
    """

    name: str
    source: NameOrigin
    stated: str = ""


UNKNOWN: Final = Person("unknown", NameOrigin.NONE)


def command_person(environ: Mapping[str, str] = os.environ) -> Person:
    """Return who runs this command, from the source that is hardest to forge.

    Root and service accounts do not identify a person. Without any source, return `UNKNOWN`.
    """
    stated = (
        environ.get(OPERATOR_VARIABLE, "").strip()[:_NAME_MAX].encode(errors="replace").decode()
    )
    sudo_user = environ.get("SUDO_USER", "")[:_NAME_MAX].encode(errors="replace").decode()
    for name, source in (
        (_login_name(), NameOrigin.LOGIN),
        (sudo_user if sudo_user != "root" else "", NameOrigin.SUDO),
        (stated, NameOrigin.STATED),
        (_personal_account(), NameOrigin.ACCOUNT),
    ):
        if name:
            return Person(name, source, stated if stated != name else "")
    return UNKNOWN


def account() -> str:
    """Return the name of the account that runs this process."""
    return _account_name(os.getuid())


def _account_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"uid {uid}"  # a container's user often has no name


def _login_name() -> str:
    """Return the account that logged in to this session, which sudo and su do not change.

    Return "" if that account is root or is unknown, or if nobody logged in.
    """
    # KeyError: a container may inherit the number from whoever started its runtime, and has no such
    # account.
    with suppress(OSError, ValueError, KeyError):
        uid = int(LOGIN_UID.read_text())
        if uid not in (0, _NO_LOGIN):
            return pwd.getpwuid(uid).pw_name
    return ""


def _personal_account() -> str:
    with suppress(KeyError):
        entry = pwd.getpwuid(os.getuid())
        if entry.pw_uid != 0 and Path(entry.pw_shell).name not in ("nologin", "false"):
            return entry.pw_name
    return ""
