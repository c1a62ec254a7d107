"""Tests login against fake identity providers, both unusual and dishonest.

tests/browser/ has tests with two real providers.
"""

import json
import time
from collections.abc import Callable, Iterator
from typing import Any
from urllib.parse import parse_qs

import pytest
from joserfc import jwt
from joserfc.jwk import ECKey, OctKey, OKPKey, RSAKey
from joserfc.util import json_b64encode
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from router.observe.person import NameOrigin
from router.settings.sections import LoginConfig
from tests.support.pages import served
from tests.support.secret_files import secret_file
from web.shared.access import Guest, in_force
from web.shared.provider import Identity, LoginAttempt, LoginError, LoginRefusal, Provider, _claim

ENDPOINTS = '"authorization_endpoint": "URL/a", "jwks_uri": "URL/k", "token_endpoint"'


@pytest.mark.parametrize(
    ("status", "body", "refusal"),
    [
        (503, "away", LoginRefusal.UNREACHABLE),
        (404, "[]", LoginRefusal.SETTINGS),
        (200, "<html>", LoginRefusal.SETTINGS),
        (200, f'{{"issuer": "https://other.example", {ENDPOINTS}: "URL/t"}}', LoginRefusal.ISSUER),
        (200, f'{{"issuer": "URL", {ENDPOINTS}: "http://id.example/t"}}', LoginRefusal.SETTINGS),
        (200, f'{{"issuer": "URL", {ENDPOINTS}: "file:///etc/passwd"}}', LoginRefusal.SETTINGS),
    ],
)
def test_an_invalid_openid_connect_discovery_document_prevents_the_login_redirect(
    status: int, body: str, refusal: LoginRefusal
) -> None:
    def about(request: Request) -> Response:
        return Response(body.replace("URL", issuer), status)

    with (
        served([Route("/.well-known/openid-configuration", about)]) as port,
        pytest.raises(LoginError) as raised,
    ):
        issuer = f"http://127.0.0.1:{port}"
        Provider(LoginConfig(issuer=issuer), "http://localhost/back").login_url(
            LoginAttempt("s", "n", "v" * 43)
        )
    assert raised.value.refusal is refusal


KEY, STRANGER = (RSAKey.generate_key(2048, {"kid": "one"}) for _ in range(2))
CURVE, EDWARDS = (
    ECKey.generate_key("P-256", {"kid": "one"}),
    OKPKey.generate_key("Ed25519", {"kid": "one"}),
)
SHARED = OctKey.generate_key(256, {"kid": "one"})
PUBLIC = KEY.as_dict(private=False)
ATTEMPT = LoginAttempt("s", "the-nonce", "v" * 43)
MARIE = Identity("marie", "id-7", ["operators"])
IN_INFO = {"token": {"groups": None}}
Identify = Callable[..., Identity]


def signer(key: Any = KEY, alg: str = "RS256", **header: Any) -> Callable[[dict[str, Any]], str]:
    fields = {name: value for name, value in ({"alg": alg, "kid": "one"} | header).items() if value}
    return lambda claims: jwt.encode(fields, claims, key, [alg])


def unsigned(claims: dict[str, Any]) -> str:
    return b".".join((json_b64encode({"alg": "none"}), json_b64encode(claims), b"")).decode()


@pytest.fixture(scope="module")
def identify(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Identify]:
    """Provide a function that logs in at a fake provider with the given behaviour.

    The provider refuses Python's default User-Agent, as a firewall would.
    """
    habits: dict[str, Any] = {}
    secret = secret_file(tmp_path_factory.mktemp("login"), "s")

    def answer(request: Request) -> Response:
        if "python" in request.headers["user-agent"].lower():
            return Response(status_code=403)
        person = {
            "iss": issuer,
            "aud": "hubex",
            "sub": "id-7",
            "preferred_username": "marie",
            "groups": ["operators"],
        }
        match request.url.path:
            case "/jwks_uri":
                return JSONResponse({"keys": habits.get("keys", [PUBLIC])})
            case "/token_endpoint":
                if ("basic" if "authorization" in request.headers else "post") != habits.get(
                    "secret_by", "basic"
                ):
                    return JSONResponse({"error": "invalid_client"}, 401)
                now = int(time.time())
                claims = (
                    person
                    | {"iat": now, "exp": now + 300, "nonce": ATTEMPT.nonce}
                    | habits.get("token", {})
                )
                token = habits.get("sign", signer())(
                    {name: each for name, each in claims.items() if each is not None}
                )
                return JSONResponse({"access_token": "a", "id_token": token})
            case "/userinfo_endpoint":
                habits.update(habits.get("then", {}))
                told, sign = person | habits.get("info", {}), habits.get("sign_info")
                return (
                    Response(sign(told), media_type="application/jwt")
                    if sign
                    else JSONResponse(told)
                )
        names = "authorization_endpoint", "token_endpoint", "userinfo_endpoint", "jwks_uri"
        about = {"issuer": issuer, "acr_values_supported": ["eidas1", "eidas2"]}
        return JSONResponse(about | {name: f"{issuer}/{name}" for name in names})

    def log_in(levels: tuple[str, ...] = (), **given: Any) -> Identity:
        habits.clear()
        habits.update(given)
        provider = Provider(
            LoginConfig(issuer=issuer, client_secret_file=secret, acr_values=levels),
            "http://localhost/back",
        )
        asked = parse_qs(provider.login_url(ATTEMPT))
        assert asked.get("acr_values", [""]) == [" ".join(levels)]
        claims = {
            "id_token": {"acr": {"essential": "eidas3" not in levels, "values": list(levels)}}
        }
        assert [json.loads(each) for each in asked.get("claims", [])] == [claims] * bool(levels)
        return provider.identify("code", ATTEMPT)

    with served([Route("/{path:path}", answer, methods=["GET", "POST"])]) as port:
        issuer = f"http://127.0.0.1:{port}"
        yield log_in


UNKNOWN_KEYS = [
    {"kty": "AKP"},
    {"kty": "EC", "crv": "BP-256", "x": "AA", "y": "AA"},
    {"kty": "RSA"},
    {},
    None,
    "x",
]
CONFORMING: dict[str, dict[str, Any]] = {
    "plain user info": IN_INFO,
    "signed user info": {**IN_INFO, "sign_info": signer()},
    "a new key for the user info": {
        **IN_INFO,
        "sign_info": signer(CURVE, "ES256"),
        "then": {"keys": [CURVE.as_dict()]},
    },
    "the name in the user info only": {
        "token": {"preferred_username": None},
        "info": {"groups": ["others"]},
    },
    "one group as a text": {"token": {"groups": "operators"}},
    "x5c": {"sign": signer(x5c=["A" * 2000] * 3), "keys": [PUBLIC | {"x5c": ["A" * 2000]}]},
    "unknown keys": {"keys": [*UNKNOWN_KEYS, PUBLIC | {"use": "tls"}, PUBLIC]},
    "two keys with one id": {"keys": [CURVE.as_dict(private=False), PUBLIC]},
    "no key id": {
        "sign": signer(kid=None),
        "keys": [STRANGER.as_dict(private=False, use="enc"), PUBLIC],
    },
    "Ed25519": {"sign": signer(EDWARDS, "Ed25519"), "keys": [EDWARDS.as_dict(private=False)]},
    "the secret in the form only": {"secret_by": "post"},
    "a level that was asked for": {"levels": ("eidas2", "eidas3"), "token": {"acr": "eidas3"}},
}
WRONG: dict[str, tuple[LoginRefusal, dict[str, Any]]] = {
    "user info by a stranger": (LoginRefusal.SIGNATURE, {**IN_INFO, "sign_info": signer(STRANGER)}),
    "user info with alg none": (LoginRefusal.SIGNATURE, {**IN_INFO, "sign_info": unsigned}),
    "user info of another person": (
        LoginRefusal.CLAIMS,
        {**IN_INFO, "sign_info": signer(), "info": {"sub": "x"}},
    ),
    "user info of nobody": (LoginRefusal.CLAIMS, {**IN_INFO, "info": {"sub": None}}),
    "user info of another issuer": (
        LoginRefusal.ISSUER,
        {**IN_INFO, "sign_info": signer(), "info": {"iss": "x"}},
    ),
    "user info for another client": (
        LoginRefusal.AUDIENCE,
        {**IN_INFO, "sign_info": signer(), "info": {"aud": "x"}},
    ),
    "old user info": (LoginRefusal.EXPIRED, {**IN_INFO, "sign_info": signer(), "info": {"exp": 1}}),
    "a key in the header": (
        LoginRefusal.SIGNATURE,
        {"sign": signer(STRANGER, jwk=STRANGER.as_dict(private=False))},
    ),
    "another key's id": (LoginRefusal.SIGNATURE, {"sign": signer(kid="two")}),
    "a key for encryption": (
        LoginRefusal.SIGNATURE,
        {"sign": signer(kid=None), "keys": [PUBLIC | {"use": "enc"}]},
    ),
    "a shared key": (
        LoginRefusal.SIGNATURE,
        {"sign": signer(SHARED, "HS256"), "keys": [SHARED.as_dict(private=True)]},
    ),
    "no key": (LoginRefusal.SIGNATURE, {"keys": []}),
    "a wrong secret": (LoginRefusal.CLIENT, {"secret_by": "neither"}),
    "a lower level": (LoginRefusal.LEVEL, {"levels": ("eidas2",), "token": {"acr": "eidas1"}}),
    "no level in the token": (
        LoginRefusal.LEVEL,
        {**IN_INFO, "levels": ("eidas2",), "info": {"acr": "eidas2"}},
    ),
}


@pytest.mark.parametrize("habit", CONFORMING)
def test_login_works_with_each_variant_of_a_conforming_openid_connect_provider(
    identify: Identify, habit: str
) -> None:
    assert identify(**CONFORMING[habit]) == MARIE


@pytest.mark.parametrize("fault", WRONG)
def test_an_invalid_openid_connect_response_is_refused_with_the_matching_reason(
    identify: Identify, fault: str
) -> None:
    refusal, habits = WRONG[fault]
    with pytest.raises(LoginError) as raised:
        identify(**habits)
    assert raised.value.refusal is refusal


def test_invalid_openid_user_info_is_ignored_when_only_the_display_name_was_needed(
    identify: Identify,
) -> None:
    assert identify(token={"preferred_username": None}, info={"sub": "x"}).name == MARIE.subject


def test_login_distinguishes_a_missing_groups_claim_from_an_empty_one(identify: Identify) -> None:
    assert identify(**IN_INFO, info={"groups": None}).groups is None
    assert identify(token={"groups": []}).groups == []


def test_login_logs_the_names_of_openid_connect_claims_but_not_their_values(
    identify: Identify, capfd: pytest.CaptureFixture[str]
) -> None:
    identify(**IN_INFO)
    assert capfd.readouterr().err.splitlines() == [
        "hubex: login: the ID token has the claims ['aud', 'exp', 'iat', 'iss', 'nonce', "
        "'preferred_username', 'sub']",
        "hubex: login: the user info has the claims ['aud', 'groups', 'iss', "
        "'preferred_username', 'sub']",
    ]


def test_a_dotted_claim_name_selects_a_nested_claim_unless_it_exists_literally() -> None:
    claims = {"realm_access": {"roles": ["a"]}, "https://id.example/groups": ["b"], "sub": "x"}
    assert _claim(claims, "realm_access.roles") == ["a"] and _claim(
        claims, "https://id.example/groups"
    ) == ["b"]
    assert [_claim(claims, name) for name in ("sub.x", "realm_access.other", "groups")] == [
        None
    ] * 3


def test_an_operator_session_ends_when_the_identity_provider_is_removed_from_the_config() -> None:
    operator = Guest("marie", (), True, 1.0, NameOrigin.PROVIDER)
    assert (in_force(operator, has_provider=True), in_force(operator, has_provider=False)) == (
        operator,
        None,
    )
