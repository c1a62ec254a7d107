"""The client of the team's identity provider: OpenID Connect's code flow with PKCE.

Authlib builds the requests and validates the claims, joserfc verifies the signatures, and the hub's
own HTTP client sends the requests. Nothing about the provider is cached between logins, so the
provider may change its keys and addresses at any time. The log gets the names of claims, but never
a token, a code or a claim's value.
"""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Any, Final

import msgspec
from authlib.oauth2 import ClientAuth
from authlib.oauth2.claims import ClaimsOption, JWTClaims
from authlib.oauth2.rfc6749.parameters import prepare_grant_uri, prepare_token_request
from authlib.oauth2.rfc7636 import create_s256_code_challenge
from authlib.oidc.core import CodeIDToken
from joserfc import jwt
from joserfc.errors import ClaimError, ExpiredTokenError, JoseError
from joserfc.jwk import KeySet
from joserfc.jws import JWSRegistry
from msgspec import Struct

from router import http_client
from router.observe.logs import complain_on_stderr
from router.settings.config import is_private_way
from router.settings.sections import MIB, ConfigError, LoginConfig

TIMEOUT_SECONDS: Final = 5.0
CLOCK_SKEW_SECONDS: Final = 30
ANSWER_MAX_BYTES: Final = MIB
NAME_MAX: Final = 200
ALGORITHMS: Final = (
    "RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA Ed25519 Ed448".split()
)
"""The accepted signature algorithms, which all need the provider's private key.

`none` is excluded, and so are algorithms with a secret that the hub also knows.
"""

HEADERS: Final = {
    "Accept": "application/json, application/jwt, application/jwk-set+json",
    "User-Agent": "hubex",
}
"""The headers of each request. Web application firewalls refuse Python's default User-Agent."""


class LoginRefusal(Enum):
    """The reason for which a login is refused."""

    UNREACHABLE = auto()
    SETTINGS = auto()
    CLIENT = auto()
    STATE = auto()
    DENIED = auto()
    CODE = auto()
    SIGNATURE = auto()
    ISSUER = auto()
    AUDIENCE = auto()
    EXPIRED = auto()
    NONCE = auto()
    CLAIMS = auto()
    LEVEL = auto()
    NO_GROUPS_CLAIM = auto()
    GROUP = auto()
    NOT_RECORDED = auto()


_BY_CLAIM: Final = {
    "iss": LoginRefusal.ISSUER,
    "aud": LoginRefusal.AUDIENCE,
    "azp": LoginRefusal.AUDIENCE,
    "nonce": LoginRefusal.NONCE,
    "iat": LoginRefusal.EXPIRED,
    "nbf": LoginRefusal.EXPIRED,
    "acr": LoginRefusal.LEVEL,
}
BY_ERROR: Final = {
    "invalid_grant": LoginRefusal.CODE,
    "invalid_client": LoginRefusal.CLIENT,
    "unauthorized_client": LoginRefusal.CLIENT,
    "invalid_request": LoginRefusal.SETTINGS,
    "invalid_scope": LoginRefusal.SETTINGS,
    "unsupported_response_type": LoginRefusal.SETTINGS,
    "server_error": LoginRefusal.UNREACHABLE,
    "temporarily_unavailable": LoginRefusal.UNREACHABLE,
    "unmet_authentication_requirements": LoginRefusal.LEVEL,
}
"""The refusal for each `error` value of a provider's answer (RFC 6749, 4.1.2.1 and 5.2)."""


class LoginError(Exception):
    """A login fails. `detail` is for the server's log, not for the page."""

    def __init__(self, refusal: LoginRefusal, detail: str = "") -> None:
        super().__init__(refusal, detail)
        self.refusal = refusal
        self.detail = detail


class LoginAttempt(Struct, frozen=True):
    """The three secrets that tie a provider's answer to the browser that began the login."""

    state: str
    nonce: str
    verifier: str


class Identity(Struct, frozen=True):
    """A person whom the provider has authenticated. `subject` is their permanent id there."""

    name: str
    subject: str
    groups: list[Any] | None
    """The person's groups, or None if the provider sent no groups claim."""


class _Metadata(Struct, frozen=True):
    issuer: str
    authorization_endpoint: str
    token_endpoint: str
    jwks_uri: str
    userinfo_endpoint: str | None = None
    token_endpoint_auth_methods_supported: tuple[str, ...] = ("client_secret_basic",)
    acr_values_supported: tuple[str | int, ...] | None = None


class _Tokens(Struct, frozen=True):
    id_token: str
    access_token: str


class _Keys(Struct, frozen=True):
    keys: list[Any]


class _Signatures(JWSRegistry):
    # A header may hold a chain of certificates (`x5c`). No key is ever taken from there.
    max_header_length = max_payload_length = max_signature_length = ANSWER_MAX_BYTES


class Provider:
    """Talks to the identity provider. Methods block, are thread-safe, and raise LoginError."""

    def __init__(self, settings: LoginConfig, redirect_uri: str) -> None:
        self._settings = settings
        self._redirect_uri = redirect_uri

    def login_url(self, attempt: LoginAttempt, *, ask_again: bool = False) -> str:
        """Return the provider's URL to which the browser is redirected to log in.

        With `ask_again`, the provider prompts even a person who already has a session there.

        A required level is asked for in both ways that OpenID Connect has, because some providers,
        such as ProConnect, take it only from an essential claim. But Keycloak shows an error page
        for an essential level that it does not list. The token's level is checked either way.
        """
        levels = self._settings.acr_values
        metadata = self._metadata()
        is_listed = set(levels) <= set(metadata.acr_values_supported or ())
        claims = {"id_token": {"acr": {"essential": is_listed, "values": levels}}}
        return prepare_grant_uri(
            metadata.authorization_endpoint,
            self._settings.client_id,
            "code",
            self._redirect_uri,
            ["openid", *(scope for scope in self._settings.scopes if scope != "openid")],
            attempt.state,
            nonce=attempt.nonce,
            code_challenge=create_s256_code_challenge(attempt.verifier),
            code_challenge_method="S256",
            acr_values=" ".join(levels) or None,
            claims=msgspec.json.encode(claims).decode() if levels else None,
            prompt="login" if ask_again else None,
        )

    def identify(self, code: str, attempt: LoginAttempt) -> Identity:
        """Exchange an authorization code for the identity of the person who logged in."""
        settings = self._settings
        metadata = self._metadata()
        tokens = self._redeem(metadata, code, attempt)
        claims = self._id_token(tokens, metadata.jwks_uri, attempt)
        subject = claims["sub"]
        groups = _claim(claims, settings.groups_claim)
        name = _claim(claims, settings.name_claim)
        if None in (groups, name) and metadata.userinfo_endpoint:
            try:
                user_info = self._user_info(
                    metadata.userinfo_endpoint, tokens, metadata.jwks_uri, subject
                )
                groups = _claim(user_info, settings.groups_claim) if groups is None else groups
                name = name or _claim(user_info, settings.name_claim)
            except LoginError:
                if groups is None:  # a missing name alone is fine: the subject replaces it
                    raise
        name = name if name and isinstance(name, str) else subject
        return Identity(
            name[:NAME_MAX], subject, groups if isinstance(groups, list | None) else [groups]
        )

    def _metadata(self) -> _Metadata:
        issuer = self._settings.issuer
        metadata = self._ask(f"{issuer.rstrip('/')}/.well-known/openid-configuration", _Metadata)
        if metadata.issuer != issuer:
            raise LoginError(
                LoginRefusal.ISSUER,
                f"login.issuer must be the provider's own name, {metadata.issuer!r}",
            )
        addresses = metadata.authorization_endpoint, metadata.token_endpoint, metadata.jwks_uri
        if not all(map(is_private_way, (*addresses, metadata.userinfo_endpoint or issuer))):
            raise LoginError(LoginRefusal.SETTINGS, "the provider names an address without https")
        return metadata

    def _redeem(self, metadata: _Metadata, code: str, attempt: LoginAttempt) -> _Tokens:
        """Exchange an authorization code for tokens at the provider's token endpoint."""
        try:
            secret = self._settings.secret()
        except ConfigError as error:
            raise LoginError(LoginRefusal.SETTINGS, str(error)) from None
        form = prepare_token_request(
            "authorization_code",
            redirect_uri=self._redirect_uri,
            code=code,
            code_verifier=attempt.verifier,
        )

        def redeem_by(method: str) -> _Tokens:
            url, headers, body = ClientAuth(self._settings.client_id, secret, method).prepare(
                "POST",
                metadata.token_endpoint,
                {"Content-Type": "application/x-www-form-urlencoded"},
                form,
            )
            return _parse(url, self._fetch(url, headers, body.encode()), _Tokens)

        if secret and "client_secret_basic" in metadata.token_endpoint_auth_methods_supported:
            try:
                return redeem_by("client_secret_basic")
            except LoginError as error:
                # A provider lists all its methods, but may hold each client to one of them.
                if error.refusal is not LoginRefusal.CLIENT:
                    raise
        return redeem_by("client_secret_post" if secret else "none")

    def _id_token(self, tokens: _Tokens, keys_url: str, attempt: LoginAttempt) -> JWTClaims:
        """Validate the ID token, and return its claims.

        The token must come from this provider, be meant for this hub and this login attempt, and be
        valid now.
        """
        settings = self._settings
        token = self._signed("ID token", tokens.id_token, keys_url)
        wanted: dict[str, ClaimsOption] = {
            "iss": {"value": settings.issuer},
            "sub": {"essential": True},
        }
        # Check the level in the token too, because the person can remove it from the login URL.
        if settings.acr_values:
            wanted["acr"] = {"essential": True, "values": list(settings.acr_values)}
        asked = {
            "client_id": settings.client_id,
            "nonce": attempt.nonce,
            "access_token": tokens.access_token,
        }
        return _valid("ID token", CodeIDToken(token.claims, token.header, wanted, asked))

    def _user_info(self, url: str, tokens: _Tokens, keys_url: str, subject: str) -> JWTClaims:
        """Fetch the claims that some providers leave out of the ID token.

        The answer may be plain JSON or a signed token.
        """
        answer = self._fetch(url, {"Authorization": f"Bearer {tokens.access_token}"}).strip()
        wanted: dict[str, ClaimsOption] = {"sub": {"essential": True, "value": subject}}
        if answer.startswith(b"{"):
            return _valid("user info", JWTClaims(_parse(url, answer, dict), {}, wanted))
        wanted |= {
            "iss": {"value": self._settings.issuer},
            "aud": {"value": self._settings.client_id},
        }
        return _valid(
            "user info", JWTClaims(self._signed("user info", answer, keys_url).claims, {}, wanted)
        )

    def _signed(self, what: str, token: str | bytes, keys_url: str) -> jwt.Token:
        """Decode a token. Raises LoginError unless one of the provider's keys has signed it."""
        # Fetch the keys only now, because Keycloak creates a key when it first needs one.
        keys = self._ask(keys_url, _Keys).keys
        # Providers put fields of their own into the header.
        registry = _Signatures(algorithms=ALGORITHMS, strict_check_header=False)
        errors = set()
        # Try each key separately: an unknown kind of key must be ignored, and two keys may share an
        # id (RFC 7517, 5 and 4.5).
        for key in keys:
            try:
                return jwt.decode(token, KeySet.import_key_set({"keys": [key]}), registry=registry)
            except (JoseError, ValueError, KeyError, TypeError) as error:
                errors.add(type(error).__name__)
        raise LoginError(
            LoginRefusal.SIGNATURE,
            f"no key of the provider has signed the {what}: {sorted(errors)}",
        )

    def _ask[T](self, url: str, shape: type[T]) -> T:
        return _parse(url, self._fetch(url, {}), shape)

    def _fetch(self, url: str, headers: Mapping[str, str], form: bytes | None = None) -> bytes:
        """GET an address, or POST an encoded form to it. Raises LoginError."""
        if form is not None:
            headers = {**headers, "Content-Type": "application/x-www-form-urlencoded"}
        try:
            answer = http_client.request(
                "GET" if form is None else "POST",
                url,
                headers={**HEADERS, **headers},
                body=form,
                proxy=self._settings.proxy,
                ca_file=self._settings.ca_file,
                max_bytes=ANSWER_MAX_BYTES,
                timeout_seconds=TIMEOUT_SECONDS,
            )
        except (http_client.InvalidRequest, http_client.ResponseTooLarge) as error:
            raise LoginError(LoginRefusal.SETTINGS, f"{url}: {error}") from None
        except http_client.HttpError as error:
            raise LoginError(LoginRefusal.UNREACHABLE, f"{url}: {error}") from None
        if not answer.is_success:
            raise _refused(url, answer)
        return answer.body


def _parse[T](url: str, answer: bytes, shape: type[T]) -> T:
    try:
        return msgspec.json.decode(answer, type=shape)
    except msgspec.MsgspecError, ValueError:
        raise LoginError(
            LoginRefusal.SETTINGS, f"{url} does not answer as OpenID Connect says"
        ) from None


def _valid(what: str, claims: JWTClaims) -> JWTClaims:
    """Validate the claims and return them, after logging their names. Raises LoginError."""
    complain_on_stderr(f"login: the {what} has the claims {sorted(claims)!r:.2000}")
    try:
        claims.validate(leeway=CLOCK_SKEW_SECONDS)
    except ExpiredTokenError:
        raise LoginError(LoginRefusal.EXPIRED, f"the {what} has expired") from None
    except ClaimError as error:
        detail = (
            f"the claim {error.claim} of the {what} is "
            f"{'wrong' if error.claim in claims else 'missing'}"
        )
        raise LoginError(_BY_CLAIM.get(error.claim, LoginRefusal.CLAIMS), detail) from None
    return claims


def _refused(url: str, answer: http_client.Response) -> LoginError:
    try:
        word = msgspec.json.decode(answer.body, type=dict).get("error")
    except msgspec.MsgspecError, ValueError:
        word = None
    refusal = (
        LoginRefusal.UNREACHABLE
        if answer.status >= 500
        else BY_ERROR.get(str(word), LoginRefusal.SETTINGS)
    )
    return LoginError(refusal, f"{url} answers {answer.status} {word!r:.60}")


def _claim(claims: Mapping[str, Any], name: str) -> Any:
    """Return the value of a claim, or None if the claim is absent.

    A dotted name such as `realm_access.roles` selects a nested claim, unless a claim has exactly
    that name.
    """
    if name in claims:
        return claims[name]
    outer, _, inner = name.partition(".")
    return _claim(claims[outer], inner) if isinstance(claims.get(outer), dict) else None
