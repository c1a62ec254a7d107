"""The private authority that commands work with."""

from pathlib import Path
from typing import Final

from deploy.pki.authority import Authority
from router.observe.audit import Audit
from router.settings.config import Config

PKI: Final = Path("pki")
"""The default folder of an authority that the configuration does not name."""


def authority_of(option: Path | None, config: Config) -> Authority:
    """Return the authority in `option`, else the broker's trusted one if it is kept here, else the one in `PKI`.

    It writes each change to the audit log before making it.
    """
    note = Audit.of(config).note
    if option is None and config.broker.ca_file:
        trusted = Authority(Path(config.broker.ca_file).parent, note)
        if trusted.exists():
            return trusted
    return Authority(option or PKI, note)
