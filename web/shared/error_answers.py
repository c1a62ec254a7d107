"""Answers a request that has failed: with a page for a person, and with JSON for a program."""

from html import escape
from typing import Final

import orjson
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response

from clientlib.connect import ClientError
from web.shared.requests import ApiError, answer, plain_page


async def _refused(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    if not isinstance(error, ApiError):
        error = ApiError(error.status_code, "Rien ici.", "Nothing here.")
    sentences = orjson.loads(error.detail)
    # Every browser names this type when it opens a page. "text/html" would not tell them from
    # programs, because Java asks for it by default.
    if "application/xhtml+xml" not in request.headers.get("accept", ""):
        return answer({"error": sentences}, error.status_code)
    content = f"""<h1>Cette page ne s'ouvre pas</h1><p role="alert">{escape(sentences["fr"])}</p>
<p><a href="/">Retour à l'accueil</a></p>
<div class="stack" lang="en"><h2>This page does not open</h2><p>{escape(sentences["en"])}</p>
<p><a href="/">Back to the first page</a></p></div>"""
    return HTMLResponse(plain_page("Cette page ne s'ouvre pas", content), error.status_code)


async def _broker_unavailable(request: Request, error: Exception) -> Response:
    french = "Le broker ne répond pas, ou refuse ces pages. Réessayez dans un instant."
    return await _refused(request, ApiError(503, french, f"The broker cannot be used: {error}"))


async def _crashed(request: Request, _: Exception) -> Response:
    """Answer 500 without the exception's text, which may quote a message."""
    french = "Erreur interne. Si elle revient, prévenez l'administrateur du hub."
    english = "Internal error. If it comes again, tell the hub's administrator."
    return await _refused(request, ApiError(500, french, english))


HANDLERS: Final = {HTTPException: _refused, ClientError: _broker_unavailable, Exception: _crashed}
