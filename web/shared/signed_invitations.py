"""Signs and verifies operators' invitations, so that they end when the hub's secret is replaced.

The token holds the invitation, and a signature with that secret
(docs/how-to/open-the-pages.md).
"""

import hmac
from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import Final

from msgspec import Struct, json

from router.settings.config import Config
from router.settings.strict import SettingsError

PURPOSE: Final = b"hubex operator invitation"
SIGNATURE_BYTES: Final = 24


class SignedInvitation(Struct, frozen=True, array_like=True):
    """The content of an operator's invitation token. The times are epoch seconds."""

    name: str
    made_at: float
    ends_at: float


def signing_key(config: Config) -> bytes:
    """Return the key that signs invitations, or b"" if the hub has no secret to derive it from.

    The secret is the watch's token. Whoever has that token can already read everything that an
    operator sees.
    """
    try:
        return hmac.digest(config.watch.pages_secret().encode(), PURPOSE, "sha256")
    except SettingsError:
        return b""


def sign(invitation: SignedInvitation, key: bytes) -> str:
    """Return the invitation's token, which has only letters, digits, `-` and `_`."""
    content = json.encode(invitation)
    return urlsafe_b64encode(_signature(content, key) + content).decode().rstrip("=")


def verify(token: str, key: bytes) -> SignedInvitation | None:
    """Return the invitation in a token, or None unless this key signed the token.

    The caller must check that the invitation has not expired.
    """
    try:
        decoded = urlsafe_b64decode(token + "==")
    except ValueError:
        return None
    signature = decoded[:SIGNATURE_BYTES]
    content = decoded[SIGNATURE_BYTES:]
    if not key or not hmac.compare_digest(signature, _signature(content, key)):
        return None
    invitation = json.decode(content, type=SignedInvitation)
    # Base64 has several spellings of the same bytes, and each would count as an invitation of its
    # own.
    return invitation if sign(invitation, key) == token else None


def _signature(content: bytes, key: bytes) -> bytes:
    return hmac.digest(key, content, "sha256")[:SIGNATURE_BYTES]
