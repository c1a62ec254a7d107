"""The main API of a client's pages: listing, showing and sending its messages."""

import asyncio
import sqlite3
from collections.abc import AsyncGenerator
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Any, Final
from uuid import uuid4

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from admin.trace.story import describe
from clientlib.acknowledge import RECEIVED, acknowledgement, answer_to
from clientlib.connect import ClientError
from clientlib.messages import summary
from clientlib.send import fresh_body, kind_of, send
from router.observe.audit import Audit
from router.observe.events import Action
from router.settings.strict import SettingsError
from validators import Pack
from validators.documents import Format, convert_document, judge, validation_result
from validators.xml.writing import Unwritable
from watch.state import State, Status
from web.sandbox import stories
from web.sandbox.api.cases import case
from web.sandbox.api.checking import check, convert, packs
from web.sandbox.api.event_stream import ServerSentEvents
from web.sandbox.api.preview import preview
from web.sandbox.connection.players import Player
from web.sandbox.connection.sheet import checklist, connected_and_reading, facts
from web.sandbox.connection.software import PAGE_CONNECTION_NAME
from web.sandbox.messages.contents import (
    as_published,
    cause_in,
    indented_xml,
    published_message,
    written_in,
)
from web.sandbox.messages.rows import Copy, MessageRow
from web.sandbox.specs.kit import COMMANDS, robot_for
from web.sandbox.state import Sandbox, sandbox_of
from web.shared.fairness import turn
from web.shared.parties import Party
from web.shared.requests import (
    ApiError,
    answer,
    find_guest,
    guest_of,
    number_of,
    off_loop,
    party_of,
    playable_of,
)

PING_SECONDS: Final = 15.0
TOGETHER_SECONDS: Final = 0.25
"""The pause after an update of the event stream.

Changes during the pause are sent together, so that even in a flood a page is redrawn only once.
"""
SEND_SECONDS: Final = 30.0
MOST_NAMES: Final = 2000


# ---- who am I ------------------------------------------------------------------------------------


async def me(request: Request) -> Response:
    """Return the guest and the clients that they may act as, or null without an invitation."""
    parties = sandbox_of(request).parties
    guest = find_guest(request)
    if guest is None:
        return answer(None)
    clients = [
        {
            "name": party.name,
            "id": party.client.id,
            "vhost": party.vhost,
            "pack": party.pack,
            "playable": party.playable,
            "player": sandbox_of(request).mailboxes.player(party),
        }
        for client_id in guest.clients
        for party in await parties.of(client_id)
    ]
    own_names = parties.names(guest.clients)
    return answer(
        {
            "name": guest.name,
            "is_operator": guest.is_operator,
            "clients": clients,
            "names": own_names,
        }
    )


async def names(request: Request) -> Response:
    """Return the display name of each client id. The request's body has one id on each line."""
    guest_of(request)
    ids = (await request.body()).decode(errors="replace").split("\n", MOST_NAMES)
    return answer(sandbox_of(request).parties.names(ids[:MOST_NAMES]))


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


# ---- messages ------------------------------------------------------------------------------------


async def messages(request: Request) -> Response:
    """List a client's messages, with the change number `last` at which `stream` should resume."""
    party = await party_of(request)
    history = sandbox_of(request).history
    words = request.query_params.get("words", "")
    before = number_of(request, "before", float("inf"))
    async with turn(guest_of(request)):
        last = history.last_change
        rows = history.lists.messages(party.vhost, party.client.id, words, before)
    return answer({"last": last, "messages": rows})


async def message(request: Request) -> Response:
    """Return one message with its stages, its answers and its content.

    The content is null unless the pages may act for the client. Only the message's publisher gets
    the cause of a refusal.
    """
    party = await party_of(request)
    sandbox = sandbox_of(request)
    row = _row_or_404(sandbox, party, request.path_params["id"])
    status = sandbox.history.status(row, party.client.id)
    answers = sandbox.history.lists.answers(row, party.client.id)
    return answer(
        {
            "message": row,
            "stages": [] if status is None else describe(status).stages,
            # The cause is for the sender: it may name rules of the sharing policy.
            "cause": _cause(sandbox, party, status, answers)
            if status and row.publisher == party.client.id
            else "",
            "notice": _notice(sandbox, party, status, answers),
            "answers": answers,
            "content": await _content_for(request, party, row) if party.playable else None,
            "conversion": await _conversion(request, party, row, status),
        }
    )


def _cause(sandbox: Sandbox, party: Party, status: Status, answers: list[MessageRow]) -> str:
    """Return the reason for which a message was refused.

    The reason comes from the error report if the page has read one, and otherwise from the hub's
    event. The report is preferred because the event masks everything that the sender wrote, and
    lacks the text of a report that the recipient sent.
    """
    author = sandbox.parties.config.hub.id if status.answer is None else status.answer.client
    is_refused = status.state not in (State.SENT, State.DELIVERED, State.ACKNOWLEDGED)
    for report in reversed(answers if is_refused else ()):
        # An id may be reused, so an earlier report is about another body. Allow one second for the
        # difference between two clocks.
        if report.publisher == author and report.at > status.last.at.timestamp() - 1:
            body = sandbox.history.copies.body(report, party.client.id)
            if body and (cause := cause_in(body, sandbox.parties.packs[party.vhost])):
                return cause
    return describe(status).cause


def _notice(
    sandbox: Sandbox, party: Party, status: Status | None, answers: list[MessageRow]
) -> str:
    """Return the text of the hub's report that a message was not acknowledged in time, or "".

    The text is returned only if the web page has read that report and the message is still
    unanswered.
    """
    if status is None or status.state is not State.DELIVERED or status.delivered_at is None:
        return ""
    for report in answers:
        is_from_hub = report.publisher == sandbox.parties.config.hub.id
        is_notice = is_from_hub and report.title.startswith("500 ")
        if is_notice and report.at > status.delivered_at.timestamp():
            return cause_in(
                sandbox.history.copies.body(report, party.client.id) or b"",
                sandbox.parties.packs[party.vhost],
            )
    return ""


def _row_or_404(sandbox: Sandbox, party: Party, identifier: str) -> MessageRow:
    row = sandbox.history.lists.message(party.vhost, party.client.id, identifier)
    if row is None:
        raise ApiError(404, "Ce client n'a pas ce message.", "This client has no such message.")
    return row


async def _content_for(request: Request, party: Party, row: MessageRow) -> dict[str, Any] | None:
    """Return a message's content from the client's copy or a robot's; None if there is no copy."""
    copy = sandbox_of(request).history.copies.copy(row, party.client.id)
    return next(iter(await _contents(request, [copy] if copy else [])), None)


async def _conversion(
    request: Request, party: Party, row: MessageRow, status: Status | None
) -> dict[str, Any] | None:
    """Return a message before and after its conversion to other models, or None if it had none.

    The result has the contents that were `sent` and that `arrived`, and the fields that were `lost`
    and `filled`. A list of contents is empty if no copy of that side is available to the guest.
    """
    events = reversed(status.events) if status else ()
    event = next((each for each in events if each.action == Action.FORWARDED), None)
    if event is None or (event.converted in ("", "json", "xml") and not event.lost):
        return None
    own: list[Copy] = []
    other: list[Copy] = []
    is_sender = row.publisher == party.client.id
    if party.playable:
        history = sandbox_of(request).history
        other_id = row.recipient if is_sender else row.publisher
        own = history.copies.copies_at(row, party.client.id)
        other = history.copies.copies_at(row, party.client.id, by_robot=True)
        # What the other client's page wrote or read is for that client's guests only.
        if not other and other_id in guest_of(request).clients:
            other = history.copies.copies_at(row, other_id)
    sent, arrived = (own, other) if is_sender else (other, own)
    return {
        "sent": await _contents(request, sent),
        "arrived": await _contents(request, arrived),
        "lost": event.lost.split(", ") if event.lost else [],
        "filled": event.filled.split(", ") if event.filled else [],
    }


async def _contents(request: Request, copies: list[Copy]) -> list[dict[str, Any]]:
    """Return the content of each copy whose vhost still exists.

    The content of a robot's copy has the extra key `robot_pack`.
    """
    parties = sandbox_of(request).parties
    contents = []
    for copy in copies:
        vhost = parties.content.vhost(copy.vhost)
        if vhost is not None:
            content = await off_loop(
                request, partial(_content, copy.body, parties.packs[copy.vhost])
            )
            contents.append(
                content
                | {"pack": vhost.pack}
                | ({"robot_pack": vhost.pack} if copy.is_robots else {})
            )
    return contents


def _content(body: bytes, pack: Pack) -> dict[str, Any]:
    """Return a body in both formats, with its model's name and its validation result.

    The second format is left out if the body is invalid, or if XML cannot carry it. Valid XML is
    indented. Invalid XML stays as it was sent, because a fault may name a line and a column.
    """
    judged = judge(pack, body)
    texts = {judged.format: body.decode("utf-8", "replace")}
    other: Format = "json" if judged.format == "xml" else "xml"
    if not judged.faults:
        try:
            texts[other] = convert_document(pack, judged, other).decode()
            texts["xml"] = indented_xml(texts["xml"])
        except Unwritable:
            pass  # the page says that there is none
    results = {lang: validation_result(judged, lang) for lang in ("fr", "en")}
    return {
        "format": judged.format,
        "model": summary(body).use_case,
        "texts": texts,
        "verdict": results,
    }


async def stream(request: Request) -> Response:
    """Stream a client's changes as server-sent events.

    `messages` events have their change number as id. `state` events say whether the page or the
    vendor's software acts as the client, whether the page reads the client's inboxes, and whether
    the hub's events are arriving.
    """
    party = await party_of(request)
    shown = request.headers.get("last-event-id") or request.query_params.get("after", "")
    number = int(shown) if shown.isdecimal() else sandbox_of(request).history.last_change
    return ServerSentEvents(request, _changes(sandbox_of(request), party, number))


async def _changes(sandbox: Sandbox, party: Party, number: int) -> AsyncGenerator[bytes, None]:
    """Yield the server-sent events for a party's changes after change `number`, for ever."""
    last_state: object = None
    with sandbox.mailboxes.looked_at(party):
        while True:
            more = sandbox.history.more
            player = sandbox.mailboxes.player(party)
            reading = sandbox.mailboxes.reading(party)
            state = {"player": player, "reading": reading, "hub": sandbox.following.why}
            if state != last_state:
                last_state = state
                yield b"event: state\ndata: %b\n\n" % msgspec.json.encode(state)
            async with turn((_changes, party.client.id)):
                changed = sandbox.history.lists.changed_since(number, party.vhost, party.client.id)
            # Skip past other clients' changes too, so that they are not scanned again.
            number = changed[-1].changed if changed else sandbox.history.last_change
            if changed:
                yield b"event: messages\nid: %d\ndata: %b\n\n" % (
                    number,
                    msgspec.json.encode(changed),
                )
                await asyncio.sleep(TOGETHER_SECONDS)
                continue
            try:
                await asyncio.wait_for(more.wait(), PING_SECONDS)
            except TimeoutError:
                yield b": still here\n\n"


async def publish(request: Request) -> Response:
    """Publish a body as the client, valid or not, and answer once the broker has confirmed it."""
    party = await playable_of(request)
    body = await request.body()
    return await _send_as_client(request, party, body, request.query_params.get("kind", ""))


async def acknowledge(request: Request) -> Response:
    """Send the message that acknowledges a received message to its sender.

    Its field `step` says how far the message was processed, for example RECU (received).
    """
    party = await playable_of(request)
    sandbox = sandbox_of(request)
    row = _row_or_404(sandbox, party, request.path_params["id"])
    body = sandbox.history.copies.body(row, party.client.id)
    if body is None or row.recipient != party.client.id:
        raise ApiError(
            409, "Ce message n'a pas été reçu ici.", "This message was not received here."
        )
    step = request.query_params.get("step", RECEIVED)
    read = await off_loop(request, lambda: summary(body))
    pack = sandbox.parties.packs[party.vhost]
    if step == RECEIVED:
        answered = answer_to(read, party.client.id, pack)
    else:
        _, answered = acknowledgement(
            read, party.client.id, str(uuid4()), datetime.now().astimezone(), step
        )
    return await _send_as_client(request, party, answered, "")


async def _send_as_client(request: Request, party: Party, written: bytes, kind: str) -> Response:
    """Audit, store and publish a body as the client, and answer with the message's id.

    Raises ApiError: 504 if the broker does not confirm in time, and 502 if sending fails.
    """
    sandbox = sandbox_of(request)
    guest = guest_of(request)
    pack = sandbox.parties.packs[party.vhost]
    body = await off_loop(request, lambda: as_published(party.client, pack, written))
    row = await off_loop(
        request, lambda: published_message(body, pack, party.vhost, party.client.id)
    )
    state = State.UNKNOWN if sandbox.following.why else State.SENT
    row = msgspec.structs.replace(row, state=state)
    try:
        kind = kind_of(summary(body), kind)
        Audit.of(sandbox.parties.config, guest.person).note(
            "ihm send", guest=guest.name, client=party.client.id, id=row.id
        )
        sandbox.history.keep_body(row, party.client.id, body)
        async with asyncio.timeout(SEND_SECONDS):
            await send(
                sandbox.parties.config,
                party.client.id,
                body,
                kind=kind,
                vhost=party.vhost,
                connection_name=PAGE_CONNECTION_NAME,
            )
    except TimeoutError:
        raise ApiError(
            504,
            "Le broker n'a pas confirmé : le message est peut-être parti. Renvoyez le même.",
            "The broker did not confirm: the message may have left. Send the same again.",
        ) from None
    except (ClientError, SettingsError, OSError, sqlite3.Error) as error:
        raise ApiError(502, f"Pas envoyé : {error}", f"Not sent: {error}") from None
    return answer({"id": row.id})


# ---- writing -------------------------------------------------------------------------------------


async def peers(request: Request) -> Response:
    """Return the ids of the clients that this client can write to.

    Robots come first, then the clients of the same vhost, then the others that have a route. The
    first id is the page's default recipient. Clients that the rules between test clients and real
    clients exclude are left out.
    """
    party = await party_of(request)
    directory = await sandbox_of(request).parties.directory(party.vhost)
    everybody = (
        client_id
        for each in (await sandbox_of(request).parties.directories()).values()
        for client_id in each.by_id
    )
    routes = filter(None, map(directory.route, dict.fromkeys((*directory.by_id, *everybody))))
    allowed = (route.reader.id for route in routes if party.client.may_exchange_with(route.reader))
    config = sandbox_of(request).parties.config
    first = robot_for(config, directory, party.client)
    others = (client_id for client_id in allowed if client_id != party.client.id)
    return answer(
        sorted(
            others, key=lambda client_id: (client_id != first, client_id not in config.ihm.robots)
        )
    )


async def draft(request: Request) -> Response:
    """Return a JSON message for the page's text editor, with new ids and dates.

    The query selects a template (`story`, which may continue a `case`), an empty message of a given
    type (`root`), or a copy of an earlier message (`again`). A reply names the `status` of what
    it answers. Any other new message is an exercise, unless it continues a real case.
    """
    party = await playable_of(request)
    sandbox = sandbox_of(request)
    asked = request.query_params
    pack = sandbox.parties.packs[party.vhost]
    recipient = asked.get("to", "")
    case_id = asked.get("case", "")
    is_real = sandbox.history.lists.is_real_case(party.vhost, party.client.id, case_id)
    status = asked.get("status") or ("Actual" if is_real else "Exercise")
    if identifier := asked.get("again", ""):
        body = old = sandbox.history.copies.body(
            _row_or_404(sandbox, party, identifier), party.client.id
        )
        with suppress(ClientError):  # without an envelope it stays as it was sent
            body = await off_loop(
                request,
                lambda: (
                    old and fresh_body(written_in("json", pack, old), party.client.id, recipient)
                ),
            )
    elif root := asked.get("root", ""):
        body = stories.empty(root, pack, party.client.id, recipient, status=status)
    else:
        body = stories.message(
            asked.get("story", ""), pack, party.client.id, recipient, case_id, status=status
        )
    if body is None:
        raise ApiError(404, "Ce message n'est plus là.", "This message is no longer there.")
    return Response(body, media_type="text/plain; charset=utf-8")


async def all_stories(request: Request) -> Response:
    """Return the message templates that the compose page offers, in groups."""
    return answer(stories.groups())


async def sheet(request: Request) -> Response:
    """Return the settings needed to connect this client, and its checklist of first steps."""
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
        steps = checklist(
            by, readers, sandbox.history.lists.by_software(party.vhost, party.client.id)
        )
    robot = robot_for(
        sandbox.parties.config, await sandbox.parties.directory(party.vhost), party.client
    )
    values = facts(sandbox.parties.config, party, robot, receiving_vhosts)
    return answer(
        {
            "facts": values,
            "steps": steps,
            "commands": COMMANDS,
            "player": sandbox.mailboxes.player(party),
        }
    )


ROUTES: Final = [
    Route("/api/me", me),
    Route("/api/names", names, methods=["POST"]),
    Route("/api/c/{client}/messages", messages),
    Route("/api/c/{client}/messages", publish, methods=["POST"]),
    Route("/api/c/{client}/messages/{id:path}", message),
    Route("/api/c/{client}/messages/{id:path}/ack", acknowledge, methods=["POST"]),
    Route("/api/c/{client}/cases/{id:path}", case),
    Route("/api/c/{client}/player", choose_player, methods=["POST"]),
    Route("/api/c/{client}/stream", stream),
    Route("/api/c/{client}/peers", peers),
    Route("/api/c/{client}/draft", draft),
    Route("/api/c/{client}/preview", preview, methods=["POST"]),
    Route("/api/c/{client}/facts", sheet),
    Route("/packs", packs),
    Route("/api/stories", all_stories),
    Route("/check", check, methods=["POST"]),
    Route("/convert", convert, methods=["POST"]),
]
