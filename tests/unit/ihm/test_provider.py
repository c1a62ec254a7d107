"""What no honest provider shows: bad answers about itself. tests/browser/test_login.py has the real one."""

import pytest
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from ihm.access import Guest, in_force
from ihm.provider import Attempt, LoginError, Provider, Refusal, _claim
from router.observe.person import Source
from router.settings.sections import LoginConfig
from tests.support.pages import served

ENDPOINTS = '"authorization_endpoint": "URL/a", "jwks_uri": "URL/k", "token_endpoint"'


@pytest.mark.parametrize(
    ("status", "body", "refusal"),
    [
        (503, "away", Refusal.UNREACHABLE),
        (404, "[]", Refusal.SETTINGS),
        (200, "<html>", Refusal.SETTINGS),
        (200, f'{{"issuer": "https://other.example", {ENDPOINTS}: "URL/t"}}', Refusal.ISSUER),
        (200, f'{{"issuer": "URL", {ENDPOINTS}: "http://id.example/t"}}', Refusal.SETTINGS),
        (200, f'{{"issuer": "URL", {ENDPOINTS}: "file:///etc/passwd"}}', Refusal.SETTINGS),
    ],
)
def test_a_bad_answer_about_itself_sends_no_browser_there(status: int, body: str, refusal: Refusal) -> None:
    def about(request: Request) -> Response:
        return Response(body.replace("URL", issuer), status)

    with served([Route("/.well-known/openid-configuration", about)]) as port, pytest.raises(LoginError) as raised:
        issuer = f"http://127.0.0.1:{port}"
        Provider(LoginConfig(issuer=issuer), "http://localhost/back").login_url(Attempt("s", "n", "v" * 43))
    assert raised.value.refusal is refusal


def test_dots_lead_into_a_claim_unless_they_are_part_of_its_name() -> None:
    claims = {"realm_access": {"roles": ["a"]}, "https://id.example/groups": ["b"], "sub": "x"}
    assert _claim(claims, "realm_access.roles") == ["a"] and _claim(claims, "https://id.example/groups") == ["b"]
    assert [_claim(claims, name) for name in ("sub.x", "realm_access.other", "groups")] == [None] * 3


def test_a_login_ends_when_the_provider_is_taken_out_of_the_configuration() -> None:
    operator = Guest("marie", (), True, 1.0, Source.PROVIDER)
    assert (in_force(operator, has_provider=True), in_force(operator, has_provider=False)) == (operator, None)
