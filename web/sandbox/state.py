"""The state that the sandbox's request handlers share."""

from msgspec import Struct, field
from starlette.requests import Request

from validators import Pack
from web.sandbox.connection.automatic_ack import AutomaticReaders
from web.sandbox.connection.mailboxes import Mailboxes
from web.sandbox.messages.following import Following
from web.sandbox.messages.passing import RouterHealthCache
from web.sandbox.messages.store import MessageStore
from web.sandbox.robot.partner import Robots
from web.shared.parties import Parties


class Sandbox(Struct):
    """The long-lived services of the sandbox, which web/server.py builds once at start."""

    parties: Parties
    message_store: MessageStore
    mailboxes: Mailboxes
    robots: Robots
    following: Following
    packs: dict[str, Pack]
    """Every installed pack of message models, by name, whether or not a vhost uses it."""
    automatic_readers: AutomaticReaders = field(default_factory=AutomaticReaders)
    passing: RouterHealthCache = field(default_factory=RouterHealthCache)


def sandbox_of(request: Request) -> Sandbox:
    """Return the sandbox of the application that serves this request."""
    sandbox: Sandbox = request.app.state.sandbox
    return sandbox
