"""Checking and converting a body, for everybody: no login, and nothing is stored or logged."""

import asyncio
from typing import Any

from starlette.requests import Request
from starlette.responses import Response

from ihm.requests import ApiError, answer, hub_of
from validators import Pack
from validators.documents import Document, convert_document, judge, verdict
from validators.xml.writing import Unwritable


async def check(request: Request) -> Response:
    """Validate the body, answering like `hubex validate --format json`."""
    judged, lang = await _judged(request)
    return answer(verdict(judged, lang))


async def convert(request: Request) -> Response:
    """Convert a valid body to the other format."""
    judged, lang = await _judged(request)
    if judged.faults:
        return answer(verdict(judged, lang), 422)
    pack = _pack(request)
    try:
        text = convert_document(pack, judged, "json" if judged.format == "xml" else "xml")
    except Unwritable as error:
        raise ApiError(422, f"XML ne peut pas le porter : {error}", f"XML cannot carry it: {error}") from None
    return Response(text, media_type="text/plain; charset=utf-8")


async def packs(request: Request) -> Response:
    """List the model packs. Their files are served under `/packs/<name>/`."""
    return answer(list(hub_of(request).packs))


async def _judged(request: Request) -> tuple[Document, Any]:
    body, pack = await request.body(), _pack(request)
    lang = "en" if request.query_params.get("lang") == "en" else "fr"
    # In a thread: a body made to cost may take a second.
    return await asyncio.to_thread(judge, pack, body), lang


def _pack(request: Request) -> Pack:
    by_name = hub_of(request).packs
    name = request.query_params.get("pack", "v3")
    if name not in by_name:
        known = ", ".join(by_name)
        raise ApiError(404, f"Pas de modèles {name!r} ; il y a {known}.", f"No model pack {name!r}; there are {known}.")
    return by_name[name]
