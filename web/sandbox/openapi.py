"""Makes the OpenAPI document of the test API from its routes (docs/reference/test-api.md).

A `PromisedRoute` is in the document, and vendors' tests rely on it: add to what it describes, and
never rename or remove. Every other route, parameter and field belongs to the pages, and may change.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from http import HTTPStatus
from importlib.metadata import version
from typing import Any, Final

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route

from web.sandbox.promised_answers import Failure
from web.shared.requests import answer

_IN_PATH: Final = {
    "client": "A client of the invitation: its id, or `ID@VHOST`.",
    "id": "The message's distributionID.",
}
_MESSAGE: Final[dict[str, Any]] = {"application/json": {}, "application/xml": {}}
_REFERENCE: Final = "#/components/schemas/{name}"
_TEXT: Final = {"text/plain": {"schema": {"type": "string"}}}


class PromisedRoute(Route):
    """A route of the test API, with what its document says of it.

    `name` is the operation's id, and `query` describes the optional parameters. `takes` is the type
    of a JSON body, `bytes` for a message in JSON or XML, or None for a GET. `answers` has the type
    of each status' body, where `str` is plain text. Any other status has a `Failure`.
    """

    def __init__(
        self,
        path: str,
        endpoint: Callable[[Request], Awaitable[Response]],
        *,
        name: str,
        summary: str,
        answers: Mapping[int, Any],
        takes: type | None = None,
        query: Mapping[str, str] | None = None,
    ) -> None:
        self.method = "GET" if takes is None else "POST"
        super().__init__(path, endpoint, methods=[self.method], name=name)
        self.summary = summary
        self.answers = answers
        self.takes = takes
        self.query = query or {}


async def openapi(request: Request) -> Response:
    """Serve the document. It needs no invitation."""
    return answer(document_of(request.app.routes))


def document_of(routes: Iterable[BaseRoute]) -> dict[str, Any]:
    """Return the OpenAPI document of the promised ones among an application's routes."""
    schemas: dict[str, Any] = {}
    paths: dict[str, dict[str, Any]] = {}
    for route in routes:
        if isinstance(route, PromisedRoute):
            operations = paths.setdefault(route.path_format, {})
            operations[route.method.lower()] = _operation(route, schemas)
    return {
        "openapi": "3.1.0",
        "info": {"title": "hubex test API", "version": version("hubex")},
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": {"invitation": {"type": "http", "scheme": "bearer"}},
        },
    }


def _operation(route: PromisedRoute, schemas: dict[str, Any]) -> dict[str, Any]:
    """Describe one route, and add the types that it names to `schemas`."""
    parameters: list[dict[str, Any]] = [
        *({"in": "path", "name": name, "required": True} for name in route.param_convertors),
        *({"in": "query", "name": name} for name in route.query),
    ]
    meanings = {**_IN_PATH, **route.query}
    responses = {
        str(status): {"description": HTTPStatus(status).phrase, "content": _content(shape, schemas)}
        for status, shape in route.answers.items()
    }
    responses["default"] = {"description": "Failure", "content": _content(Failure, schemas)}
    operation = {
        "operationId": route.name,
        "summary": route.summary,
        "security": [{"invitation": []}] if "client" in route.param_convertors else [],
        "parameters": [
            {**each, "description": meanings[each["name"]], "schema": {"type": "string"}}
            for each in parameters
        ],
        "responses": responses,
    }
    if route.takes is None:
        return operation
    return operation | {
        "requestBody": {"required": True, "content": _content(route.takes, schemas)}
    }


def _content(shape: Any, schemas: dict[str, Any]) -> dict[str, Any]:
    if shape is bytes:
        return _MESSAGE
    if shape is str:
        return _TEXT
    # msgspec describes no union of several structs, so a tuple stands for one.
    shapes = shape if isinstance(shape, tuple) else (shape,)
    found, named = msgspec.json.schema_components(shapes, ref_template=_REFERENCE)
    schemas.update(named)
    return {"application/json": {"schema": found[0] if len(found) == 1 else {"anyOf": found}}}
