"""The annuaire lists what the directory says, with the national fields, and never a test client."""

from typing import Any

import msgspec
import pytest
from jsonschema import Draft202012Validator, ValidationError
from msgspec.structs import replace

from router.core.directory.clients import Client
from router.core.directory.listing import Listing
from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from web.public.annuaire import INVALID_PERIMETER, OPENAPI, entries_of

VHOSTS = tuple(
    Vhost(name.lower(), "v3", name)
    for name in ("15-15", "15-18", "15-SMUR", "15-GPS", "15-SAS", "15-CAP")
)
CONTENT = Content(
    (
        Client(
            "fr.health.samu76A",
            "an editor",
            phone="02 35",
            vhosts=("15-15", "15-18", "15-smur", "15-cap"),
        ),
        Client(
            "fr.health.samu500",
            vhosts=("15-15", "15-18", "15-gps"),
            receives=("15-15", "15-gps"),
            blocked=True,
        ),
        Client("fr.health.sas", vhosts=("15-sas",)),
        Client("fr.fire.sdis14", vhosts=("15-18",)),
        Client("fr.health.fire", force="fr.fire", speaks_for=("fr.fire",), vhosts=("15-18",)),
        Client("fr.health.trial", test=True, vhosts=("15-15",)),
        Client("fr.fire.trial", test=True, speaks_for=("fr.fire.tnr",), vhosts=("15-18",)),
    ),
    vhosts=VHOSTS,
)


def published(*listings: Listing) -> Any:
    return msgspec.to_builtins(entries_of(replace(CONTENT, listings=listings), "fr.health.hub"))


def test_the_annuaire_by_default_lists_real_clients_and_the_perimeters_in_which_they_receive() -> (
    None
):
    assert {
        each["client_id"]: [name for name, on in each["perimeters"].items() if on]
        for each in published()
    } == {
        "fr.health.samu76A": ["15-15", "15-cap", "15-nexsis", "15-smur"],
        "fr.health.samu500": ["15-15", "15-gps"],
        "fr.health.sas": [],
        "fr.fire.sdis14": ["15-nexsis"],
    }
    assert {(each["client_name"], each["client_type"]) for each in published()} == {("", "")}


def test_the_annuaire_shows_only_the_configured_listings_when_there_are_any() -> None:
    off = dict.fromkeys(("15-15", "15-cap", "15-portail", "15-smur", "15-gps"), False)
    assert published(Listing("fr.fire.sdis76", "SDIS 76", "SDIS", ("15-nexsis", "15-cnr114"))) == [
        {
            "client_id": "fr.fire.sdis76",
            "client_name": "SDIS 76",
            "client_type": "SDIS",
            "perimeters": off | {"15-nexsis": True, "15-cnr114": True},
        }
    ]


def test_the_annuaire_omits_test_clients_and_the_services_reached_through_them() -> None:
    assert published(Listing("fr.health.trial"), Listing("fr.fire.tnr.sdisZ")) == []


def test_annuaire_responses_match_the_openapi_document() -> None:
    document = msgspec.json.decode(msgspec.json.encode(OPENAPI))
    responses = document["paths"]["/annuaire/api/clients/{perimeter}"]["get"]["responses"]

    def check(status: str, body: Any) -> None:
        schema = responses[status]["content"]["application/json"]["schema"] | {
            "components": document["components"]
        }
        Draft202012Validator(schema).validate(msgspec.json.decode(msgspec.json.encode(body)))

    check("200", published())
    check("400", INVALID_PERIMETER)
    with pytest.raises(ValidationError):
        check("200", [published()[0] | {"perimeters": {"15-15": True}}])
