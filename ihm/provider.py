"""The team's identity provider: OpenID Connect's authorization code flow with PKCE.

Authlib builds the requests and judges the ID token; the hub's own HTTP client carries them. Nothing of the provider is
kept between logins, so it may change its keys and addresses at any time. No token or code reaches a log or a page.
"""

import ssl
from collections.abc import Mapping
from enum import Enum, auto
from http.client import HTTPException
from typing import Any, Final, TypeVar
from urllib.error import HTTPError
from urllib.request import Request

import msgspec
from authlib.oauth2 import ClientAuth
from authlib.oauth2.rfc6749.parameters import prepare_grant_uri, prepare_token_request
from authlib.oauth2.rfc7636 import create_s256_code_challenge
from authlib.oidc.core import CodeIDToken
from joserfc import jwt
from joserfc.errors import ClaimError, ExpiredTokenError, JoseError
from joserfc.jwk import KeySet
from joserfc.jws import JWSRegistry
from msgspec import Struct

from router.settings.config import is_private_way
from router.settings.http_client import opener
from router.settings.sections import MIB, ConfigError, LoginConfig

TIMEOUT_SECONDS: Final = 5.0
CLOCK_SKEW_SECONDS: Final = 30
ANSWER_MAX_BYTES: Final = MIB
NAME_MAX: Final = 200
ALGORITHMS: Final = ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512")
"""Only by the provider's private key: never `none`, nor a secret that the hub knows too."""

_T = TypeVar("_T")


class Refusal(Enum):
    """Why a login fails."""

    UNREACHABLE = auto()
    SETTINGS = auto()
    STATE = auto()
    DENIED = auto()
    CODE = auto()
    SIGNATURE = auto()
    ISSUER = auto()
    AUDIENCE = auto()
    EXPIRED = auto()
    NONCE = auto()
    CLAIMS = auto()
    GROUP = auto()
    NOT_RECORDED = auto()


_BY_CLAIM: Final = {
    "iss": Refusal.ISSUER,
    "aud": Refusal.AUDIENCE,
    "azp": Refusal.AUDIENCE,
    "nonce": Refusal.NONCE,
    "iat": Refusal.EXPIRED,
    "nbf": Refusal.EXPIRED,
}


class LoginError(Exception):
    """A login fails. `detail` is for the server's log, not for the page."""

    def __init__(self, refusal: Refusal, detail: str = "") -> None:
        super().__init__(refusal, detail)
        self.refusal, self.detail = refusal, detail


class Attempt(Struct, frozen=True):
    """The three secrets that tie a provider's answer to the browser that began the login."""

    state: str
    nonce: str
    verifier: str


class Identity(Struct, frozen=True):
    """A person for whom the provider has signed. `subject` is its id for them, which never changes."""

    name: str
    subject: str
    is_operator: bool


class _Metadata(Struct, frozen=True):
    issuer: str
    authorization_endpoint: str
    token_endpoint: str
    jwks_uri: str
    userinfo_endpoint: str | None = None
    token_endpoint_auth_methods_supported: tuple[str, ...] = ("client_secret_basic",)


class _Tokens(Struct, frozen=True):
    id_token: str
    access_token: str


class Provider:
    """Every method blocks, is thread-safe, and raises LoginError."""

    def __init__(self, settings: LoginConfig, redirect_uri: str) -> None:
        self._settings, self._redirect_uri = settings, redirect_uri

    def login_url(self, attempt: Attempt, *, ask_again: bool = False) -> str:
        """Return where the browser logs in. With `ask_again` the provider asks even somebody whom it knows already."""
        return prepare_grant_uri(
            self._metadata().authorization_endpoint,
            self._settings.client_id,
            "code",
            self._redirect_uri,
            ["openid", *(scope for scope in self._settings.scopes if scope != "openid")],
            attempt.state,
            nonce=attempt.nonce,
            code_challenge=create_s256_code_challenge(attempt.verifier),
            code_challenge_method="S256",
            prompt="login" if ask_again else None,
        )

    def identify(self, code: str, attempt: Attempt) -> Identity:
        """Exchange a code for the person who logged in."""
        settings, metadata = self._settings, self._metadata()
        tokens = self._redeem(metadata, code, attempt)
        claims = self._verify(metadata, tokens, attempt)
        if _claim(claims, settings.groups_claim) is None and metadata.userinfo_endpoint:
            claims = self._user_info(metadata.userinfo_endpoint, tokens, claims["sub"]) | claims
        groups, name = _claim(claims, settings.groups_claim), _claim(claims, settings.name_claim)
        is_operator = any(
            group in settings.operator_groups for group in (groups if isinstance(groups, list) else [groups])
        )
        return Identity(
            (name if name and isinstance(name, str) else claims["sub"])[:NAME_MAX], claims["sub"], is_operator
        )

    def _metadata(self) -> _Metadata:
        issuer = self._settings.issuer
        metadata = self._ask(f"{issuer.rstrip('/')}/.well-known/openid-configuration", _Metadata)
        if metadata.issuer != issuer:
            raise LoginError(Refusal.ISSUER, f"login.issuer must be the provider's own name, {metadata.issuer!r}")
        addresses = metadata.authorization_endpoint, metadata.token_endpoint, metadata.jwks_uri
        if not all(map(is_private_way, (*addresses, metadata.userinfo_endpoint or issuer))):
            raise LoginError(Refusal.SETTINGS, "the provider names an address without https")
        return metadata

    def _redeem(self, metadata: _Metadata, code: str, attempt: Attempt) -> _Tokens:
        try:
            secret = self._settings.secret()
        except ConfigError as error:
            raise LoginError(Refusal.SETTINGS, str(error)) from None
        takes_basic = "client_secret_basic" in metadata.token_endpoint_auth_methods_supported
        method = "none" if not secret else "client_secret_basic" if takes_basic else "client_secret_post"
        form = prepare_token_request(
            "authorization_code", redirect_uri=self._redirect_uri, code=code, code_verifier=attempt.verifier
        )
        url, headers, body = ClientAuth(self._settings.client_id, secret, method).prepare(
            "POST", metadata.token_endpoint, {"Content-Type": "application/x-www-form-urlencoded"}, form
        )
        return self._ask(url, _Tokens, headers, body.encode())

    def _verify(self, metadata: _Metadata, tokens: _Tokens, attempt: Attempt) -> dict[str, Any]:
        """Return the claims of an ID token that this provider made for this hub and this attempt, and is valid now."""
        keys: Any = self._ask(metadata.jwks_uri, dict)
        # Providers put fields of their own into the header.
        registry = JWSRegistry(algorithms=ALGORITHMS, strict_check_header=False)
        try:
            token = jwt.decode(tokens.id_token, KeySet.import_key_set(keys), registry=registry)
        except (JoseError, ValueError, KeyError, TypeError) as error:
            raise LoginError(Refusal.SIGNATURE, type(error).__name__) from None
        claims = CodeIDToken(
            token.claims,
            token.header,
            {"iss": {"value": metadata.issuer}, "sub": {"essential": True}},
            {"client_id": self._settings.client_id, "nonce": attempt.nonce, "access_token": tokens.access_token},
        )
        try:
            claims.validate(leeway=CLOCK_SKEW_SECONDS)
        except ExpiredTokenError:
            raise LoginError(Refusal.EXPIRED, "claim exp") from None
        except ClaimError as error:
            raise LoginError(_BY_CLAIM.get(error.claim, Refusal.CLAIMS), f"claim {error.claim}") from None
        return dict(claims)

    def _user_info(self, url: str, tokens: _Tokens, subject: str) -> dict[str, Any]:
        """Ask for the claims that some providers leave out of the ID token."""
        told: dict[str, Any] = self._ask(url, dict, {"Authorization": f"Bearer {tokens.access_token}"})
        if told.get("sub") != subject:
            raise LoginError(Refusal.CLAIMS, "the user info is about somebody else")
        return told

    def _ask(
        self, url: str, shape: type[_T], headers: Mapping[str, str] | None = None, body: bytes | None = None
    ) -> _T:
        request = Request(url, body, {"Accept": "application/json", **(headers or {})})  # noqa: S310 (`_metadata` checks)
        try:
            tls = ssl.create_default_context(cafile=self._settings.ca_file) if self._settings.ca_file else None
            with opener(proxy=self._settings.proxy, tls=tls).open(request, timeout=TIMEOUT_SECONDS) as answer:
                return msgspec.json.decode(answer.read(ANSWER_MAX_BYTES), type=shape)
        except HTTPError as error:
            with error:
                raise _refused(url, error) from None
        except (OSError, HTTPException) as error:
            raise LoginError(Refusal.UNREACHABLE, f"{url}: {getattr(error, 'reason', error)}") from None
        except (msgspec.MsgspecError, ValueError):
            raise LoginError(Refusal.SETTINGS, f"{url} does not answer as OpenID Connect says") from None


def _refused(url: str, answer: HTTPError) -> LoginError:
    try:
        word = msgspec.json.decode(answer.read(ANSWER_MAX_BYTES), type=dict).get("error")
    except (OSError, HTTPException, msgspec.MsgspecError, ValueError):
        word = None
    refusal = (
        Refusal.UNREACHABLE if answer.code >= 500 else Refusal.CODE if word == "invalid_grant" else Refusal.SETTINGS
    )
    return LoginError(refusal, f"{url} answers {answer.code} {word!r:.60}")


def _claim(claims: Mapping[str, Any], name: str) -> Any:
    """Return a claim, or None. A dotted name that is no claim's leads into one (`realm_access.roles`)."""
    if name in claims:
        return claims[name]
    outer, _, inner = name.partition(".")
    return _claim(claims[outer], inner) if isinstance(claims.get(outer), dict) else None
