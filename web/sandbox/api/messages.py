"""The API that lists a client's messages, and shows one with its stages, answers and content."""

from functools import partial
from typing import Any

from msgspec.structs import asdict
from starlette.requests import Request
from starlette.responses import Response

from admin.trace.story import describe
from clientlib.messages import summary
from router.observe.events import Action
from validators import Pack
from validators.documents import Format, convert_document, judge, validation_result
from validators.xml.writing import Unwritable
from watch.state import State, Status
from web.sandbox.messages.acknowledgements import steps_for
from web.sandbox.messages.contents import cause_in, indented_xml
from web.sandbox.messages.rows import MessageRow, StoredBody
from web.sandbox.messages.statuses import namesake_row
from web.sandbox.state import Sandbox, sandbox_of
from web.shared.fairness import turn
from web.shared.parties import Party
from web.shared.requests import ApiError, answer, guest_of, number_of, off_loop, party_of


async def messages(request: Request) -> Response:
    """List a client's messages, with the change number `last` at which `stream` should resume."""
    party = await party_of(request)
    message_store = sandbox_of(request).message_store
    words = request.query_params.get("words", "")
    before = number_of(request, "before", float("inf"))
    async with turn(guest_of(request)):
        last = message_store.last_change
        rows = message_store.lists.messages(party.vhost, party.client.id, words, before)
        rows = message_store.with_namesakes(rows, party.client.id)
    return answer({"last": last, "messages": rows})


async def message(request: Request) -> Response:
    """Return one message with its stages, its answers and its content.

    The content is null unless the pages may show it. Only the message's publisher gets the cause of
    a refusal, and the `namesakes`: its messages with the same id to other recipients. Each of those
    is asked for as `ID@RECIPIENT`. `ack_steps` are the steps that its acknowledgement can carry.
    """
    party = await party_of(request)
    sandbox = sandbox_of(request)
    row = row_or_404(sandbox, party, request.path_params["id"])
    status = sandbox.message_store.status(row, party.client.id)
    namesakes = sandbox.message_store.namesakes(row, party.client.id)
    all_answers = sandbox.message_store.lists.answers(row, party.client.id)
    other_recipients = {each.subject.recipient for each in namesakes}
    answers = [each for each in all_answers if each.sender not in other_recipients]
    pack = sandbox.parties.packs.get(row.vhost)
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
            "ack_steps": steps_for(row, pack) if pack and row.recipient == party.client.id else [],
            "namesakes": [
                asdict(namesake_row(row, each))
                | {"cause": _cause(sandbox, party, each, all_answers)}
                for each in namesakes
            ],
            "content": await _content_for(request, party, row),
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
            if cause := _cause_in(sandbox, party, report):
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
            return _cause_in(sandbox, party, report)
    return ""


def _cause_in(sandbox: Sandbox, party: Party, report: MessageRow) -> str:
    """Return the cause that an error report gives, or "" unless the page has read the report."""
    body = sandbox.message_store.copies.body(report, party.client.id)
    pack = sandbox.parties.packs.get(report.vhost)
    return cause_in(body, pack) if body and pack else ""


def may_read(sandbox: Sandbox, party: Party, row: MessageRow) -> bool:
    """Return whether a party's page may show a message's content, which may be of another vhost."""
    return party.playable and row.vhost in sandbox.parties.config.ihm.vhosts


async def party_for(sandbox: Sandbox, party: Party, row: MessageRow) -> Party:
    """Return the client on the vhost of one of its messages, where an answer to it is written.

    Raises ApiError 403 if the pages may not act for the client there.
    """
    found = await sandbox.parties.named(f"{party.client.id}@{row.vhost}")
    if found is None or not found.playable:
        raise ApiError(
            403,
            f"Ces pages n'agissent pas pour ce client sur le vhost {row.vhost}.",
            f"These pages do not act for this client on the vhost {row.vhost}.",
        )
    return found


def row_or_404(sandbox: Sandbox, party: Party, name: str) -> MessageRow:
    """Return the client's message with this name. Raises ApiError 404 if the client has none."""
    row = sandbox.message_store.message(party.vhost, party.client.id, name)
    if row is None:
        raise ApiError(404, "Ce client n'a pas ce message.", "This client has no such message.")
    return row


async def _content_for(request: Request, party: Party, row: MessageRow) -> dict[str, Any] | None:
    """Return a message's content from the client's copy or a robot's; None if there is no copy.

    `is_from_hub` marks the hub's own report, whose cause is in two languages.
    """
    if not may_read(sandbox_of(request), party, row):
        return None
    copy = sandbox_of(request).message_store.copies.copy(row, party.client.id)
    contents = await _contents(request, [copy] if copy else [])
    is_from_hub = row.publisher == sandbox_of(request).parties.config.hub.id
    return contents[0] | {"is_from_hub": is_from_hub} if contents else None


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
    own: list[StoredBody] = []
    other: list[StoredBody] = []
    is_sender = row.publisher == party.client.id
    if may_read(sandbox_of(request), party, row):
        message_store = sandbox_of(request).message_store
        other_id = row.recipient if is_sender else row.publisher
        own = message_store.copies.copies_at(row, party.client.id)
        other = message_store.copies.copies_at(row, party.client.id, by_robot=True)
        # What the other client's page wrote or read is for that client's guests only.
        if not other and other_id in guest_of(request).clients:
            other = message_store.copies.copies_at(row, other_id)
    sent, arrived = (own, other) if is_sender else (other, own)
    return {
        "sent": await _contents(request, sent),
        "arrived": await _contents(request, arrived),
        "lost": event.lost.split(", ") if event.lost else [],
        "filled": event.filled.split(", ") if event.filled else [],
    }


async def _contents(request: Request, copies: list[StoredBody]) -> list[dict[str, Any]]:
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
