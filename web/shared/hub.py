"""The state that the request handlers of every audience share."""

from msgspec import Struct

from web.shared.access import Access
from web.shared.parties import Parties


class Hub(Struct):
    """The hub's clients, and the people who may use the pages. Handlers get it from `hub_of`."""

    parties: Parties
    access: Access
