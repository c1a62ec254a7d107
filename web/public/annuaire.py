"""Builds the public list of recipients (the "annuaire") and its OpenAPI document. No I/O.

An entry has the national hub's fields: an id, a name, a type and a flag for each of seven
perimeters. Nothing else of the directory is published, and test clients are not listed.
"""

from collections.abc import Iterable
from typing import Any, Final, get_args

from msgspec import Struct

from router.core.directory.clients import Client
from router.core.directory.listing import ListedPerimeter, Listing
from router.core.directory.version import Content
from router.core.directory.vhosts import FIRE

CLIENTS_PATH: Final = "/annuaire/api/clients"
PERIMETERS: Final[tuple[ListedPerimeter, ...]] = get_args(ListedPerimeter)
INVALID_PERIMETER: Final = {"error": "Invalid perimeter", "valid_perimeters": PERIMETERS}
_LISTED_AS: Final[dict[str, ListedPerimeter]] = {
    FIRE: "15-nexsis",
    **{name: name for name in PERIMETERS},
}
"""The public list's name for each perimeter, by the lower-case name that a vhost uses."""


class Entry(Struct, frozen=True):
    """One recipient in the public list. Its name and type are "" if the directory gives none."""

    client_id: str
    client_name: str
    client_type: str
    perimeters: dict[str, bool]


def entries_of(content: Content, hub_id: str) -> list[Entry]:
    """Return the entries of the public list of recipients.

    These are the entries that the directory declares for that list (its "listings"), or the
    directory's clients if it declares none.

    Test clients are left out, and so are the parties reached through a test partner hub.
    """
    routes = content.routes(hub_id)
    return [
        Entry(each.id, each.name, each.type, {name: name in each.perimeters for name in PERIMETERS})
        for each in content.listings or _listings_of_clients(content)
        if not (routes.clients.get(each.id) or routes.partner_of(each.id) or Client(each.id)).test
    ]


def _listings_of_clients(content: Content) -> Iterable[Listing]:
    """Yield each client's entry in the public list, with the perimeters in which it receives.

    A route from another vhost does not count, or software that asks for the ambulance services
    (SAMU) would be offered every fire service (SDIS).

    A partner hub is not listed, because no message is addressed to it. A blocked client stays
    listed, so that the public does not learn of the block.
    """
    for client in content.clients:
        if not client.speaks_for:
            own = (
                vhost.perimeter.lower()
                for vhost in content.vhosts
                if client.receives_on(vhost.name)
            )
            yield Listing(
                client.id, perimeters=tuple(_LISTED_AS[name] for name in own if name in _LISTED_AS)
            )


# ---- the OpenAPI document ------------------------------------------------------------------------


def _named(schema: str) -> dict[str, str]:
    return {"$ref": f"#/components/schemas/{schema}"}


def _object(properties: dict[str, Any]) -> dict[str, Any]:
    return {"type": "object", "properties": properties, "required": list(properties)}


def _response(description: str, schema: str) -> dict[str, Any]:
    return {"description": description, "content": {"application/json": {"schema": _named(schema)}}}


_TEXT: Final = {"type": "string"}
_FOUND: Final = {"200": _response("Les destinataires. / The addressees.", "ClientsResponse")}
_NOT_READ: Final = {
    "503": {
        "description": "L'annuaire n'a pas encore pu être lu. / The directory was not read yet."
    }
}
_INVALID: Final = {
    "400": _response("Ce périmètre n'existe pas. / There is no such perimeter.", "ErrorResponse")
}

OPENAPI: Final[dict[str, Any]] = {
    "openapi": "3.1.0",
    "info": {
        "title": "Annuaire",
        "version": "1",
        "description": (
            "À qui l'on peut écrire par ce hub. / Who can be written to through this hub."
        ),
    },
    "paths": {
        CLIENTS_PATH: {
            "get": {
                "summary": "Tous les destinataires. / All addressees.",
                "responses": _FOUND | _NOT_READ,
            }
        },
        f"{CLIENTS_PATH}/{{perimeter}}": {
            "get": {
                "summary": "Ceux d'un périmètre. / Those of one perimeter.",
                "parameters": [
                    {
                        "name": "perimeter",
                        "in": "path",
                        "required": True,
                        "schema": _named("Perimeter"),
                    }
                ],
                "responses": _FOUND | _INVALID | _NOT_READ,
            }
        },
    },
    "components": {
        "schemas": {
            "Perimeter": {"type": "string", "enum": PERIMETERS},
            "Perimeters": _object({name: {"type": "boolean"} for name in PERIMETERS}),
            "Client": _object(
                dict.fromkeys(Entry.__struct_fields__, _TEXT) | {"perimeters": _named("Perimeters")}
            ),
            "ClientsResponse": {"type": "array", "items": _named("Client")},
            "ErrorResponse": _object(
                {
                    "error": _TEXT,
                    "valid_perimeters": {"type": "array", "items": _named("Perimeter")},
                }
            ),
        }
    },
}
