"""Finds the private certificate authority that a command works with."""

from pathlib import Path
from typing import Final

from deploy.pki.authority import MACHINE_FILE, Authority
from router.observe.audit import Audit
from router.settings.config import Config
from router.tls.contexts import PkiError

PKI: Final = Path("pki")
"""The default folder of an authority that the configuration does not name."""


def authority_of(option: Path | None, config: Config) -> Authority:
    """Return the private authority to use, which may not have been created yet.

    Its folder is `option` if given. Otherwise it is the folder of `broker.ca_file`, unless that
    setting is empty or only `PKI` holds an authority: then it is `PKI`. The authority writes each
    change to the audit log before making it.
    """
    begin = Audit.of(config).begin
    if option is not None:
        return Authority(option, begin)
    if config.broker.ca_file:
        trusted = Authority(Path(config.broker.ca_file).parent, begin)
        if trusted.exists() or not has_default_folder():
            return trusted
    return Authority(PKI, begin)


def local_authority(option: Path | None, config: Config) -> Authority:
    """Return the authority as `authority_of` does, for a command that cannot work without it.

    Without `option`, raises PkiError if `broker.ca_file` is set and this machine keeps no
    authority, because the hub would not trust the certificates of a new one.
    """
    authority = authority_of(option, config)
    if option is None and config.broker.ca_file and not authority.exists():
        require_authority_machine(config)
        raise PkiError(
            f"this machine does not keep the authority of {config.broker.ca_file}: run the "
            "command on the machine that does, or ask your PKI. `--folder` names the folder of "
            "another authority"
        )
    return authority


def require_authority_machine(config: Config) -> None:
    """Raise PkiError if this hub has a private authority, and another machine keeps it."""
    file = Path(config.broker.ca_file).with_name(MACHINE_FILE) if config.broker.ca_file else None
    if file is not None and file.exists() and not Authority(file.parent).exists():
        raise PkiError(
            f"the machine {file.read_text().strip()} keeps this hub's authority: "
            "run the command there"
        )


def has_default_folder() -> bool:
    """Return whether the folder `PKI` holds an authority."""
    try:
        return Authority(PKI).exists()
    except PermissionError:
        # Sudo keeps the caller's working directory, which the hub's account may not read.
        return False
