"""The state that all request handlers share."""

from msgspec import Struct

from validators import Pack
from web.operators.overview import Overview
from web.sandbox.following import Following
from web.sandbox.history import History
from web.sandbox.mailboxes import Mailboxes
from web.sandbox.robot.partner import Robots
from web.shared.access import Access
from web.shared.parties import Parties


class Hub(Struct):
    """The hub as the test interface sees it. `packs` are all model packs by name, for checking."""

    parties: Parties
    history: History
    access: Access
    mailboxes: Mailboxes
    robots: Robots
    following: Following
    overview: Overview
    packs: dict[str, Pack]
