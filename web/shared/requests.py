"""Helpers for request handlers: who asks, about which client, and how to answer.

Errors are JSON, with a sentence in French and in English. A guest who is not invited for a client
gets the same 404 as for a client that does not exist.
"""

from collections.abc import Callable
from typing import Any, Final, Literal

import msgspec
import orjson
from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response

from router.phrases import translated
from web.shared.access import Guest, in_force
from web.shared.client_paths import client_name
from web.shared.fairness import turn
from web.shared.hub import Hub
from web.shared.parties import Party

COOKIE: Final = "hubex"


class ApiError(HTTPException):
    """A request failed. It carries the reason in French and in English."""

    def __init__(self, status: int, french: str, english: str) -> None:
        super().__init__(status, orjson.dumps({"fr": french, "en": english}).decode())


def answer(value: Any, status: int = 200) -> Response:
    """Return a JSON response. A `Phrase` in it is given in both languages."""
    body = msgspec.json.encode(value, enc_hook=translated)
    return Response(body, status, media_type="application/json")


def plain_page(title: str, content: str) -> str:
    """Return a page without scripts. `content` is HTML."""
    return f"""<!doctype html>
<html lang="fr"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, \
initial-scale=1">
<meta name="color-scheme" content="light dark"><title>{title} · hubex</title>
<link rel="stylesheet" href="/pages/look.css"><link rel="stylesheet" href="/pages/style.css">
<link rel="icon" href="/pages/icon.svg" type="image/svg+xml"></head>
<body><header><a class="brand" href="/">hubex</a></header>
<main class="page"><div class="box stack narrow">{content}</div></main></body></html>
"""


def hub_of(request: Request) -> Hub:
    """Return the shared state of the application that serves this request."""
    hub: Hub = request.app.state.hub
    return hub


def find_guest(request: Request) -> Guest | None:
    """Return the guest who makes the request, or None without a valid invitation or login.

    Each call reads the database, so a revocation takes effect at once.
    """
    access = hub_of(request).access
    scheme, _, token = request.headers.get("authorization", "").partition(" ")
    found = (
        access.bearer(token.strip())
        if scheme.lower() == "bearer"
        else access.guest(request.cookies.get(COOKIE, ""))
    )
    return in_force(found, has_provider(request))


def has_provider(request: Request) -> bool:
    """Return whether operators log in through an identity provider."""
    return bool(hub_of(request).parties.config.login.issuer)


def set_cookie(
    request: Request,
    response: Response,
    name: str,
    value: str,
    seconds: int,
    samesite: Literal["strict", "lax"] = "strict",
) -> None:
    """Set an HttpOnly cookie, which is also Secure if the pages are served over TLS."""
    public_url = hub_of(request).parties.config.ihm.url
    is_secure = request.url.scheme == "https" or public_url.startswith("https:")
    response.set_cookie(
        name, value, max_age=seconds, httponly=True, samesite=samesite, secure=is_secure
    )


def guest_of(request: Request, party: Party | None = None) -> Guest:
    """Return the guest who makes the request.

    Raises ApiError (401) if there is no guest, or if the guest is no longer invited for `party`.
    """
    guest = find_guest(request)
    if guest is None or (party and party.client.id not in guest.clients):
        raise ApiError(
            401,
            "Ouvrez le lien de votre invitation, ou connectez-vous.",
            "Open the link of your invitation, or log in.",
        )
    return guest


async def off_loop[T](request: Request, work: Callable[[], T]) -> T:
    """Run costly work in a thread, after the same guest's earlier work (`web.shared.fairness`).

    All visitors without an invitation count as one guest.
    """
    async with turn(find_guest(request)):
        return await run_in_threadpool(work)


async def body_of[T](request: Request, shape: type[T]) -> T:
    """Decode the request's JSON body. Raises ApiError (400)."""
    try:
        return msgspec.json.decode(await request.body() or b"{}", type=shape)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise ApiError(
            400, f"La demande est mal formée : {error}", f"The request is malformed: {error}"
        ) from None


def number_of(request: Request, name: str, default: float) -> float:
    """Parse a numeric query parameter. Raises ApiError (400)."""
    try:
        return float(request.query_params.get(name) or default)
    except ValueError:
        raise ApiError(400, f"`{name}` n'est pas un nombre.", f"`{name}` is no number.") from None


async def party_of(request: Request) -> Party:
    """Return the client that the URL names, if the guest is invited for that client.

    Raises ApiError (401, 404).
    """
    # Start one guest's requests one at a time, so that other guests' requests get in between.
    async with turn((party_of, guest_of(request))):
        party = await hub_of(request).parties.named(client_name(request))
    # Look the guest up again: a new version of the directory may have ended the invitation.
    if party is None or party.client.id not in guest_of(request).clients:
        raise ApiError(
            404,
            "Ce client n'existe pas, ou vous n'y êtes pas invité.",
            "No such client, or not yours.",
        )
    return party


async def playable_of(request: Request) -> Party:
    """Return the client that the URL names, if the guest may act as that client.

    Raises ApiError (401, 403, 404).
    """
    party = await party_of(request)
    if not party.playable:
        raise ApiError(
            403,
            "Ce client a son propre logiciel : seuls ses états sont montrés.",
            "This client has software of its own: only its states are shown.",
        )
    return party
