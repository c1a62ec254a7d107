"""The public list of recipients, the national hub's "annuaire" (docs/reference/national.md)."""

from typing import Annotated, Literal

from msgspec import Meta, Struct

ListedPerimeter = Literal[
    "15-15", "15-cap", "15-portail", "15-cnr114", "15-nexsis", "15-smur", "15-gps"
]


class Listing(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One entry of the public list of recipients.

    An entry is only informative: it grants no permission and creates no route. `id` may be a party
    behind a partner hub.
    """

    id: Annotated[str, Meta(min_length=1)]
    name: str = ""
    type: str = ""
    """The type of organisation, such as SAMU (ambulance service) or SDIS (fire service)."""
    perimeters: tuple[ListedPerimeter, ...] = ()
