"""Tests that a request whose body cannot be decoded is refused with a reason."""

import json

import pytest
import uvloop
from starlette.requests import Request
from starlette.types import Message

from web.shared.requests import ApiError, body_of


def request_with(body: bytes) -> Request:
    async def receive() -> Message:
        return {"type": "http.request", "body": body}

    return Request({"type": "http"}, receive)


@pytest.mark.parametrize(
    "body",
    [
        pytest.param(b'{"name": ', id="cut off"),
        pytest.param(b"[]", id="another shape"),
        pytest.param(b'{"name": ' + b"[" * 100_000, id="deeply nested"),
        pytest.param('{"name": "é"}'.encode("latin-1"), id="Latin-1"),
    ],
)
def test_a_malformed_body_is_refused_with_400_in_french_and_english(body: bytes) -> None:
    with pytest.raises(ApiError) as raised:
        uvloop.run(body_of(request_with(body), dict[str, object]))
    reason = json.loads(raised.value.detail)
    assert raised.value.status_code == 400
    assert "mal formée" in reason["fr"] and "malformed" in reason["en"]
