"""The API of a client's connection: its settings, its checklist, and who reads its inboxes."""

import asyncio

from starlette.requests import Request
from starlette.responses import Response

from web.sandbox.connection.automatic_ack import fault_texts, read_inboxes
from web.sandbox.connection.players import Player
from web.sandbox.connection.sheet import checklist, connected_and_reading, facts
from web.sandbox.specs.kit import COMMANDS, robot_for
from web.sandbox.state import sandbox_of
from web.shared.fairness import turn
from web.shared.requests import ApiError, answer, party_of, playable_of


async def sheet(request: Request) -> Response:
    """Return the settings needed to connect this client, its checklist, and its faults."""
    party = await party_of(request)
    sandbox = sandbox_of(request)
    receiving_vhosts = [
        vhost.name for vhost in sandbox.parties.vhosts if party.client.receives_on(vhost.name)
    ]
    # Use the client's turn and not the guest's, so that the guest's other pages do not wait for a
    # slow broker.
    async with turn(party.client.id):
        by, readers = await asyncio.to_thread(
            connected_and_reading, sandbox.parties.config, party, receiving_vhosts
        )
        readings = await asyncio.to_thread(
            read_inboxes, sandbox.parties.config, party.client, receiving_vhosts
        )
        faulty = sandbox.automatic_readers.faulty_queues(readings)
        steps = checklist(
            by, readers, sandbox.message_store.lists.by_software(party.vhost, party.client.id)
        )
    robot = robot_for(
        sandbox.parties.config, await sandbox.parties.directory(party.vhost), party.client
    )
    values = facts(sandbox.parties.config, party, robot, receiving_vhosts)
    return answer(
        {
            "facts": values,
            "steps": steps,
            "automatic_ack": fault_texts(faulty) if faulty else None,
            "commands": COMMANDS,
            "player": sandbox.mailboxes.player(party),
        }
    )


async def choose_player(request: Request) -> Response:
    """Set who reads the client's inboxes. The request's body is `page` or `software`."""
    party = await playable_of(request)
    sandbox = sandbox_of(request)
    try:
        player = Player((await request.body()).decode())
    except ValueError:
        raise ApiError(
            400, "Écrivez `page` ou `software`.", "Write `page` or `software`."
        ) from None
    await sandbox.mailboxes.set_player(party, player)
    return answer({"player": player})
