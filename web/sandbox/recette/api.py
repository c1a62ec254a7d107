"""The HTTP API of acceptance tests, for their page and for `hubex recette`.

Every path begins with a client, and gives access only to that client's runs. The exception is the
confirmation of a report, which is open to anybody who has the report's id
(docs/reference/acceptance-book.md#the-api).

Books and runs may be large. One guest's requests therefore read them one request at a time, and
render them in a thread (`web.shared.fairness`).
"""

import asyncio
import secrets
import sqlite3
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct
from msgspec.structs import asdict, replace
from starlette.concurrency import run_in_threadpool
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response
from starlette.routing import Route

from clientlib.connect import ClientError
from router.observe.audit import Audit
from router.settings.pack_folders import pack_folder
from router.settings.strict import SettingsError
from validators import Lang
from web.sandbox import stories
from web.sandbox.connection.players import Player
from web.sandbox.connection.software import software_connections
from web.sandbox.recette import actions, report, view
from web.sandbox.recette.ack_check import AckCheck
from web.sandbox.recette.book import (
    RecetteCase,
    StoredBook,
    decode_stored_book,
    own_book,
    read_book,
)
from web.sandbox.recette.confirmation import Confirmation, confirmation_of, report_id_in
from web.sandbox.recette.offer import OfferedVhost, offer, stages_of
from web.sandbox.recette.run import Attempt, Run
from web.sandbox.recette.runner import Runner
from web.sandbox.recette.verdicts import is_resumable
from web.sandbox.state import Sandbox, sandbox_of
from web.shared.fairness import turn
from web.shared.parties import Party
from web.shared.requests import (
    ApiError,
    answer,
    body_of,
    guest_of,
    number_of,
    off_loop,
    playable_of,
)

WAIT_SECONDS: Final = 10.0
MOST_RUNS: Final = 500
MOST_REPORT_BYTES: Final = 5_000_000
"""The most stored bytes of runs in one report. Rendering needs about ten times as much memory."""

_Line = Annotated[str, Meta(max_length=200)]
_Handler = Callable[[Request, Sandbox, Party], Awaitable[Response]]


class _Upload(Struct):
    name: _Line
    book: bytes
    """The book's file. It travels in base64, like `files`, so that its SHA-256 is preserved."""
    files: dict[str, bytes]


class _Start(Struct, forbid_unknown_fields=True):
    book: str
    number: Annotated[int, Meta(ge=0)]
    is_attended: bool = True
    is_skipped: bool = False
    """Whether to store the case as not done, instead of running it."""
    timeout_seconds: Annotated[float, Meta(gt=0, le=3600)] = 60.0
    software: _Line | None = None
    """The name of the tested software; by default the name in the last run, if it was attended."""
    replaces: _Line = ""
    """The id of the case's resumable run, which the tester has agreed to give up."""


def _lang(request: Request) -> Lang:
    """Return the language that the address names, or else the browser's. A script gets French."""
    tags = request.query_params.get("lang") or request.headers.get("accept-language", "fr")
    for tag in tags.lower().split(","):
        if tag.strip().startswith(("fr", "*")):
            return "fr"
        if tag.strip().startswith("en"):
            break
    return "en"


def _runner(request: Request) -> Runner:
    runner: Runner = request.app.state.recette
    return runner


def _ack_check(request: Request) -> AckCheck:
    check: AckCheck = request.app.state.ack_check
    return check


def _can_cut(request: Request) -> bool:
    can_cut: bool = request.app.state.can_cut
    return can_cut


def _is_counted(case: RecetteCase, can_cut: bool) -> bool:
    """Return whether a test case is part of its book on this hub."""
    return can_cut or not case.has_cut


def _count_cases(book: StoredBook, can_cut: bool) -> int:
    return sum(_is_counted(book.case(number), can_cut) for number in range(len(book.cases)))


def _books(request: Request, party: Party) -> dict[str, StoredBook]:
    """Return the books offered to a client, by key.

    If a guest has uploaded a copy of one of the hub's books, only the hub's book is listed.
    """
    own = own_book(sandbox_of(request).packs["v3"])
    books = {own.edition.key: decode_stored_book(msgspec.json.encode(own), "hubex")} if own else {}
    for book in _runner(request).store.books(party.client.id):
        books.setdefault(book.edition.key, book)
    return books


def _described(request: Request, sandbox: Sandbox, run: Run) -> view.View:
    models = view.models_in(pack_folder(run.pack, sandbox.parties.config.packs.folder))
    return view.describe(run, models, _lang(request))


async def _shown(request: Request, sandbox: Sandbox, run: Run) -> Response:
    runner = _runner(request)
    more = {"hub_away": runner.why_waiting(run), "is_paused": runner.is_paused(run)}
    is_for_script = request.path_params.get("run") == "current"

    def respond() -> Response:
        shown = _described(request, sandbox, run)
        step = shown["steps"][run.at]
        if is_for_script and more["is_paused"]:
            # A script sends what is awaited only once, and a paused run would not take it.
            step.pop("awaited", None)
        elif is_for_script and "awaited" in step and run.vhost in sandbox.parties.packs:
            step["awaited"]["message"] = _ready_to_send(step["awaited"], run, sandbox)
        return answer(shown | more)

    return await run_in_threadpool(respond)


def _ready_to_send(awaited: view.View, run: Run, sandbox: Sandbox) -> msgspec.Raw:
    """Return the example of an awaited step in an envelope, with a new id."""
    pack = sandbox.parties.packs[run.vhost]
    return msgspec.Raw(
        stories.wrap(
            awaited["example"], pack, run.client, run.partner, awaited["kind"], awaited["status"]
        )
    )


def _run(request: Request, party: Party, identifier: str) -> Run:
    if (run := _runner(request).store.run(party.client.id, identifier)) is None:
        raise ApiError(404, "Ce client n'a pas ce passage.", "This client has no such run.")
    return run


async def _software(sandbox: Sandbox, party: Party) -> dict[str, str] | None:
    """Return the name of the client's connected software by vhost; None if that is unknown."""
    # Use the client's turn and not the guest's, so that the guest's pages do not wait for a slow
    # broker.
    async with turn(party.client.id):
        found = await asyncio.to_thread(software_connections, sandbox.parties.config, party.client)
    return None if found is None else {each.vhost: each.software for each in found}


async def cases(request: Request, sandbox: Sandbox, party: Party) -> Response:
    """List the books, with where each test case can run and the result of its last run."""
    can_cut = _can_cut(request)
    stages = await stages_of(party, sandbox.parties, sandbox.robots, can_cut=can_cut)
    lang = _lang(request)
    async with turn(guest_of(request)):
        books = _books(request, party).values()
        last = _runner(request).store.last_runs(party.client.id)
        resumable = {
            (run.edition.key, run.number): run.id
            for run in _runner(request).store.open_runs(party.client.id)
            if is_resumable(run)
        }
        given_up = _runner(request).store.given_up(party.client.id, last.values())
        results = {
            case: asdict(run) | {"is_given_up": run.id in given_up} for case, run in last.items()
        }
        listed = (_listed(each, stages, results, resumable, lang, can_cut) for each in books)
        return await run_in_threadpool(lambda: answer({"books": list(listed)}))


def _listed(
    book: StoredBook,
    stages: list[OfferedVhost],
    last: dict[tuple[str, int], view.View],
    resumable: dict[tuple[str, int], str],
    lang: Lang,
    can_cut: bool,
) -> view.View:
    def listed(number: int) -> view.View:
        case = book.case(number)
        where = offer(case, stages)
        words = {name: getattr(case, name) for name in ("category", "label", "description")}
        facts = {
            "number": number,
            "steps": len(case.steps),
            "is_counted": _is_counted(case, can_cut),
            "last": last.get((book.edition.key, number)),
            "resumable": resumable.get((book.edition.key, number)),
        }
        return words | facts | asdict(where) | {"why": where.why[lang == "en"]}

    return view.describe_book(book.edition, lang) | {
        "cases": [listed(number) for number in range(len(book.cases))]
    }


async def software(request: Request, sandbox: Sandbox, party: Party) -> Response:
    """Return which software of the client is connected to each vhost."""
    return answer({"connected": await _software(sandbox, party)})


async def upload(request: Request, sandbox: Sandbox, party: Party) -> Response:
    """Validate an uploaded book, and offer it to this client alone."""
    async with turn(guest := guest_of(request)):
        sent = await body_of(request, _Upload)
        book, findings = await run_in_threadpool(
            read_book, sent.name, sent.book, sent.files, [*sandbox.packs.values()]
        )
        if book is None:
            errors = [each for each in findings if each.is_error]
            listing = "\n".join(f"{each.place}: {each.text}" for each in errors[:50])
            raise ApiError(
                422, f"Ce cahier a des erreurs :\n{listing}", f"This book has errors:\n{listing}"
            )
        signed = replace(book, edition=replace(book.edition, guest=guest.name))
        _runner(request).store.add_book(signed, party.client.id)
    return answer({"key": book.edition.key})


async def start(request: Request, sandbox: Sandbox, party: Party) -> Response:
    """Start a run of a test case, and leave the client's inboxes to its software from now on.

    With `is_skipped`, the run is stored as closed, and no step is played. Raises ApiError (409) if
    no vhost and robot can play the case.
    """
    asked = await body_of(request, _Start)
    guest = guest_of(request)
    stages = await stages_of(party, sandbox.parties, sandbox.robots, can_cut=_can_cut(request))
    connected = await _software(sandbox, party) or {}
    async with turn(guest):
        book = _books(request, party).get(asked.book)
        if book is None or asked.number >= len(book.cases):
            raise ApiError(404, "Ce cahier n'a pas ce cas.", "No such case in this book.")
        case = book.case(asked.number)
        where = offer(case, stages)
        if not where.partner:
            raise ApiError(409, *where.why)
        if sandbox.mailboxes.player(party) is not Player.SOFTWARE:
            await sandbox.mailboxes.set_player(party, Player.SOFTWARE)
        earlier = (
            run.software
            for run in _runner(request).store.latest(party.client.id, 1)
            if run.is_attended
        )
        run = Run(
            id=secrets.token_hex(8),
            client=party.client.id,
            partner=where.partner,
            vhost=where.vhost,
            pack=where.pack,
            edition=book.edition,
            number=asked.number,
            case=case,
            attempts=[Attempt() for _ in case.steps],
            started_at=time.time(),
            timeout_seconds=asked.timeout_seconds,
            is_attended=asked.is_attended,
            is_closed=asked.is_skipped,
            software=next(earlier, "") if asked.software is None else asked.software,
            connected_as=connected.get(where.vhost, ""),
            people=[guest.name],
            health_side=where.health_side,
        )
        with Audit.of(sandbox.parties.config, guest.person).begin(
            "ihm recette", guest=guest.name, client=run.client, id=run.id
        ):
            if not run.is_closed:
                await _ack_check(request).prepare(run)
            started = _runner(request).start(run, asked.replaces)
        return await _shown(request, sandbox, started)


async def follow(request: Request, sandbox: Sandbox, party: Party) -> Response:
    """Return a run, optionally waiting for its next change (long polling).

    The id `current` means the open run that was played last; the answer is null if none is open.
    That run awaits no message while it is paused.

    With the parameter `after`, wait up to 10 s for the run's `changed_at` to exceed that value. The
    wait also ends when another run is played, and when the hub is found to be down or up again.
    """
    identifier = request.path_params["run"]
    after = number_of(request, "after", -1.0)
    runner = _runner(request)
    guest = guest_of(request)

    def circumstances() -> tuple[str, str]:
        return runner.why_away, runner.store.last_change(party.client.id, "current")[0]

    at_first = circumstances()
    until = time.monotonic() + WAIT_SECONDS
    while True:
        async with turn(guest):
            more = runner.more
            run_id, changed_at = runner.store.last_change(party.client.id, identifier)
            is_unknown = not run_id and identifier != "current"
            has_changed = changed_at > after or circumstances() != at_first
            if is_unknown or has_changed or time.monotonic() >= until:
                guest_of(request, party)  # the invitation may have ended meanwhile
                if not run_id and not is_unknown:
                    return answer(None)
                return await _shown(request, sandbox, _run(request, party, run_id))
        with suppress(TimeoutError):
            await asyncio.wait_for(more.wait(), until - time.monotonic())


async def act(request: Request, sandbox: Sandbox, party: Party) -> Response:
    """Apply a tester's action to a run, and return the run."""
    asked = await body_of(request, actions.StepAction)
    guest = guest_of(request)
    identifier = request.path_params["run"]
    async with turn(guest):
        is_unknown = asked.action == "go" and not _run(request, party, identifier).connected_as
        connected = (await _software(sandbox, party) if is_unknown else None) or {}
        if asked.action in actions.MOVES:
            await _ack_check(request).prepare(_run(request, party, identifier))
        run = _run(request, party, identifier)
        run.connected_as = run.connected_as or connected.get(run.vhost, "")
        actions.apply(_runner(request), run, asked, guest.name)
        return await _shown(request, sandbox, run)


async def write_report(request: Request, sandbox: Sandbox, party: Party) -> Response:
    """Return the report of the runs in the parameter `run`, as `html`, `json` or JUnit `xml`.

    The report's facts are stored, so that anybody can confirm it later. Raises ApiError (400) if
    the runs are too many or too large, are not of exactly one book, or repeat a test case.
    """
    names = dict.fromkeys(
        name for each in request.query_params.getlist("run") for name in each.split(",")
    )
    await _ack_check(request).wait_for(party.client.id, names)
    async with turn(guest_of(request)):
        runs = []
        size_bytes = 0
        for identifier in names:
            runs.append(_run(request, party, identifier))
            size_bytes += len(msgspec.json.encode(runs[-1]))
            if len(runs) > MOST_RUNS or size_bytes > MOST_REPORT_BYTES:
                raise ApiError(
                    400,
                    "Rapport trop grand : prenez moins de cas.",
                    "Too large a report: take fewer cases.",
                )
        if len({(run.edition.sha256, run.edition.files_sha256) for run in runs}) != 1:
            raise ApiError(
                400,
                "Un rapport porte sur des passages d'un cahier.",
                "A report is about runs of one book.",
            )
        # Otherwise one easy case, run twenty times, would look like a whole book.
        if len({run.number for run in runs}) < len(runs):
            raise ApiError(
                400, "Un rapport a un seul passage par cas.", "A report has one run of each case."
            )
        book = _books(request, party).get(runs[0].edition.key)
        now = time.time()  # the runs may change while the cases are counted
        count = await run_in_threadpool(_count_cases, book, _can_cut(request)) if book else None
        facts = confirmation_of(runs, count, sandbox.parties.config.hub.id, now)
        return await run_in_threadpool(
            _report, request, sandbox, runs, _runner(request).store.issue(facts)
        )


def _report(request: Request, sandbox: Sandbox, runs: list[Run], issued: Confirmation) -> Response:
    summary = view.summarise(
        [_described(request, sandbox, run) for run in runs],
        issued,
        sandbox.parties.config.ihm.address,
    )
    match request.path_params["form"]:
        case "json":
            return answer(summary)
        case "xml":
            return Response(report.as_junit(summary), media_type="application/xml")
        case "html":
            return _sheet(report.as_html(summary, _lang(request)))
    raise ApiError(404, "Un rapport est html, json ou xml.", "A report is html, json or xml.")


async def confirm_report(request: Request) -> Response:
    """Show whether this hub confirms the report with a given id, and what that report said.

    No invitation is needed. Without an id, ask for one. The status is 202 while a verdict is not
    fixed, 409 if one has changed before it was, and 404 for an unknown id.
    """
    store = _runner(request).store
    typed = request.path_params.get("id") or request.query_params.get("id", "")
    lang = _lang(request)
    try:
        if (issued := store.confirmation(report_id_in(typed))) is None:
            return _sheet(report.as_id_form(typed[:200], lang), 404 if typed else 200)
        standing = store.standing(issued, time.time())
    except sqlite3.Error:
        raise ApiError(503, "Le hub est indisponible.", "The hub is not available.") from None
    page = await off_loop(request, lambda: report.as_confirmation(issued, standing, lang))
    if standing.waits_until:
        return _sheet(page, 202)
    return _sheet(page, 409 if standing.is_overturned else 200)


def _sheet(page: str, status: int = 200) -> Response:
    return HTMLResponse(page, status, {"content-security-policy": report.POLICY})


def _route(path: str, handler: _Handler, method: str = "GET") -> Route:
    """Build a route under a client's path, for guests who may act as that client."""

    async def handle(request: Request) -> Response:
        try:
            return await handler(request, sandbox_of(request), await playable_of(request))
        except (ClientError, SettingsError, sqlite3.Error) as error:
            raise ApiError(
                503, f"Le hub est indisponible : {error}", f"The hub is not available: {error}"
            ) from None

    return Route(f"/api/c/{{client}}/recette{path}", handle, methods=[method])


ROUTES: Final = [
    _route("", cases),
    _route("/software", software),
    _route("/books", upload, "POST"),
    _route("/runs", start, "POST"),
    _route("/runs/{run}", follow),
    _route("/runs/{run}", act, "POST"),
    _route("/report.{form}", write_report),
    Route("/rapport/", confirm_report),
    Route("/rapport/{id}", confirm_report),
]
