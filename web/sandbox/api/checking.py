"""The API that validates and converts a message. It needs no login, and stores or logs nothing."""

import re
import time
from contextlib import suppress
from typing import Any, Final

import msgspec
from lxml import etree
from starlette.requests import Request
from starlette.responses import Response

from admin.models.fields import Models
from clientlib.connect import ClientError
from clientlib.language import split_cause
from clientlib.messages import summary
from router.settings.pack_folders import pack_folder
from router.settings.strict import SettingsError
from validators import Fault, Pack
from validators.case.warnings import contradictions_in
from validators.documents import Document, convert_document, format_of, judge, validation_result
from validators.xml.writing import Unwritable
from web.sandbox.api.preview import preview_of
from web.sandbox.recette.view import models_in
from web.sandbox.specs import xsd
from web.sandbox.state import sandbox_of
from web.shared.requests import ApiError, answer, find_guest, off_loop

_RULES_OF_READING: Final = ("json", "xml", "utf8", "surrogate")
"""A fault of these rules may give its place as `line:column` in its `found`."""


async def check(request: Request) -> Response:
    """Validate the body, answering like `hubex validate --format json`.

    The warnings include the contradictions within the message. A guest is also warned if the hub
    would refuse a valid whole message, unless `only=models` is asked. The error of a body that
    cannot be read also has its `line`, if that is known. A body that looks like a content without
    its root key gets that key as `missing_root`.
    """
    judged, lang = await _judged(request)
    result = validation_result(judged, lang)
    for error, fault in zip(result["errors"], judged.faults, strict=True):
        error.update(_line_of(fault))
    pack = _pack(request)
    result["warnings"] += await off_loop(
        request, lambda: contradictions_in(judged, pack, time.time(), lang)
    )
    if judged.whole and judged.faults and judged.format == "json":
        folder = pack_folder(pack.name, sandbox_of(request).parties.config.packs.folder)
        if root := await off_loop(request, lambda: _missing_root(judged, pack, models_in(folder))):
            result["missing_root"] = root
    if judged.whole and not judged.faults and request.query_params.get("only") != "models":
        with suppress(ClientError, SettingsError):  # checking needs no broker
            result["warnings"] += await _refusals(request, lang)
    return answer(result)


def _missing_root(judged: Document, pack: Pack, models: Models) -> str:
    """Return the root of the use case whose fields a body has, or "" if it is more like a message.

    Of use cases that share as many fields, the one with the fewest faults is taken.
    """
    body = judged.value
    if not isinstance(body, dict):
        return ""

    def shared_fields(model: str) -> int:
        return sum(name in body for name in models.by_name[model])

    manifest = pack.manifest
    around = max(shared_fields(manifest.envelope.model), shared_fields(manifest.header.model))
    counts = {case.root: shared_fields(case.model) for case in manifest.use_cases}
    if (most := max(counts.values())) <= around:
        return ""
    likeliest = (root for root, count in counts.items() if count == most)
    return min(likeliest, key=lambda root: len(pack.use_cases[root].validate(body).faults))


def _line_of(fault: Fault) -> dict[str, int]:
    place = re.fullmatch(r"(\d+):\d+", fault.found)
    return {"line": int(place[1])} if place and fault.rule in _RULES_OF_READING else {}


async def _refusals(request: Request, lang: str) -> list[dict[str, str]]:
    """Return a warning if the hub would refuse this message from one of the guest's clients.

    Only clients that use the requested pack, and for which the pages may act, are considered. The
    client tried is the message's sender if it is among them, and otherwise the first of them.
    """
    guest = find_guest(request)
    parties = sandbox_of(request).parties
    body = await request.body()
    own = [
        party
        for client_id in (guest.clients if guest else ())
        for party in await parties.of(client_id)
    ]
    fitting = [party for party in own if party.playable and party.pack == _pack(request).name]
    sender = await off_loop(request, lambda: summary(body).sender)
    party = min(fitting, key=lambda each: each.client.id != sender, default=None)
    if party is None or (rules := await parties.rules(party.vhost)) is None:
        return []
    previewed = await off_loop(request, lambda: preview_of(rules, party.client, body))
    french, english = split_cause(previewed.refused)
    if lang == "fr":
        message = f"envoyé par {party.client.id} sur {party.vhost}, le hub le refuserait : {french}"
    else:
        message = f"sent by {party.client.id} on {party.vhost}, the hub would refuse it: {english}"
    return [{"path": "$", "rule": "hub", "message": message}] if french else []


async def convert(request: Request) -> Response:
    """Convert a valid body from JSON to XML, or from XML to JSON.

    With the parameter `indent`, the answer is laid out for a person.

    The answer is 422 if the body is invalid, or if XML cannot carry it.
    """
    judged, lang = await _judged(request)
    if judged.faults:
        return answer(validation_result(judged, lang), 422)
    pack = _pack(request)
    try:
        text = await off_loop(
            request,
            lambda: convert_document(pack, judged, "json" if judged.format == "xml" else "xml"),
        )
    except Unwritable as error:
        raise ApiError(
            422, f"XML ne peut pas le porter : {error}", f"XML cannot carry it: {error}"
        ) from None
    if "indent" in request.query_params:
        text = await off_loop(request, lambda: _indented(text))
    return Response(text, media_type="text/plain; charset=utf-8")


def _indented(text: bytes) -> bytes:
    if format_of(text) == "json":
        return msgspec.json.format(text)
    try:
        return xsd.indented(text.decode()).encode()
    except etree.XMLSyntaxError:  # free content may be deeper than lxml reads
        return text


async def packs(request: Request) -> Response:
    """List the model packs. Their files are served under `/packs/<name>/`."""
    return answer(list(sandbox_of(request).packs))


async def _judged(request: Request) -> tuple[Document, Any]:
    body = await request.body()
    pack = _pack(request)
    lang = "en" if request.query_params.get("lang") == "en" else "fr"
    return await off_loop(request, lambda: judge(pack, body)), lang


def _pack(request: Request) -> Pack:
    by_name = sandbox_of(request).packs
    name = request.query_params.get("pack", "v3")
    if name not in by_name:
        known = ", ".join(by_name)
        raise ApiError(
            404,
            f"Pas de modèles {name!r} ; il y a {known}.",
            f"No model pack {name!r}; there are {known}.",
        )
    return by_name[name]
