"""`hubex parked`: the messages that the hub could not deliver and keeps for a day."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import ExitStack, aclosing
from typing import Annotated

import typer

from admin.parked import formatting
from admin.parked.message import Parked
from admin.parked.replay import replay
from admin.parked.store import Held, drop, opened
from cli.app import add_group
from cli.parts.fail import fail, failing, tell
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import AsJson, echo, print_json, print_table, say
from clientlib.connect import ClientError, directory_in_force
from clientlib.display import printable, printable_body
from router.core.directory.version import Version
from router.core.protocol.message_ids import redact
from router.observe.audit import Audit, AuditOutcome, Begun
from router.settings.config import Config

Vhost = Annotated[str, typer.Option(help="Only this vhost; by default all vhosts.")]
Reason = Annotated[
    str, typer.Option(metavar="R", help="Only the messages that were parked for this reason.")
]
Body = Annotated[
    bool, typer.Option("--body", help="Print the payload too; this is written to the audit file.")
]
Ids = Annotated[list[str], typer.Argument(metavar="ID...", help="Ids from `hubex parked list`.")]


def register(app: typer.Typer) -> None:
    add_group(app, "parked", [list_, show, replay_, drop_])


def list_(
    reason: Reason = "", vhost: Vhost = "", json: AsJson = False, config: ConfigFile = None
) -> None:
    """List the parked messages, oldest first, without their payloads."""

    async def work(settings: Config) -> list[Parked]:
        found = (held.parked async for held in _look(settings, vhost))
        return [parked async for parked in found if reason in ("", parked.reason)]

    with failing(ClientError):
        messages = asyncio.run(work(settings_of(config)))
    if json:
        return print_json(messages)
    print_table([formatting.row(parked) for parked in messages], formatting.HEADING)
    say(f"{len(messages)} parked message{'' if len(messages) == 1 else 's'}")


def show(
    id: Annotated[
        str,
        typer.Argument(metavar="ID", help="An id from `hubex parked list`, or a distributionID."),
    ],
    body: Body = False,
    vhost: Vhost = "",
    config: ConfigFile = None,
) -> None:
    """Show a parked message, or every copy if it was parked more than once.

    The payload is shown only with --body.
    """

    async def work(settings: Config) -> bool:
        found = False
        async for held in _look(settings, vhost):
            reference = held.parked.reference
            if id in (held.parked.id, reference, redact(reference)):
                found = True
                say(formatting.details(held.parked))
                if body:
                    with _begin(Audit.of(settings), "parked show --body", held.parked):
                        echo(printable_body(held.delivery.body))
        return found

    with failing(ClientError):
        if not asyncio.run(work(settings_of(config))):
            _missing({id})


async def _look(settings: Config, vhost: str) -> AsyncGenerator[Held]:
    for name in _vhosts(await directory_in_force(settings), vhost):
        async with opened(settings, name, tell) as queue, aclosing(queue.look()) as messages:
            async for held in messages:
                yield held


def replay_(
    ids: Annotated[
        list[str] | None,
        typer.Argument(metavar="[ID...]", help="The ids of the messages to replay."),
    ] = None,
    all_: Annotated[
        bool,
        typer.Option("--all", help="Replay all parked messages, or all with the given --reason."),
    ] = False,
    reason: Reason = "",
    vhost: Vhost = "",
    config: ConfigFile = None,
) -> None:
    """Send parked messages through the hub again, flagged as possible duplicates.

    An expired message is refused, and its sender gets an error report. A message that cannot be
    replayed stays parked, and the exit code is then 1.
    """
    wanted = set(ids or ())
    if bool(wanted) == all_ or (reason and not all_):
        fail("no messages chosen: give ID..., or --all, or --all --reason R")
    seen: set[str] = set()

    def chosen(parked: Parked) -> bool:
        if parked.id not in wanted and not (all_ and (not reason or parked.reason == reason)):
            return False
        seen.add(parked.id)
        return True

    with failing(ClientError):
        settings = settings_of(config)
        done, failed = asyncio.run(_replay_all(settings, vhost, chosen))
    say(f"{done} replayed" + (f", {failed} still parked" if failed else ""))
    _missing(wanted - seen)
    if failed:
        raise typer.Exit(1)


async def _replay_all(
    settings: Config, vhost: str, chosen: Callable[[Parked], bool]
) -> tuple[int, int]:
    version = await directory_in_force(settings)
    done = failed = 0
    with _AuditedChoice(Audit.of(settings), "parked replay", chosen) as choice:
        for name in _vhosts(version, vhost):
            directory = version.directories(settings.hub.id)[name]
            async with aclosing(replay(settings, directory, choice, tell)) as results:
                async for result in results:
                    name_of = f"{result.parked.id}  {printable(result.parked.reference)}"
                    if result.why:
                        choice.end(
                            AuditOutcome.UNKNOWN if result.is_unanswered else AuditOutcome.FAILURE
                        )
                        failed += 1
                        say(f"hubex: {name_of}: {result.why}", err=True)
                    else:
                        choice.end(AuditOutcome.SUCCESS)
                        done += 1
                        say(f"replayed {name_of}  to {result.queue}")
    return done, failed


def drop_(ids: Ids, vhost: Vhost = "", config: ConfigFile = None) -> None:
    """Delete parked messages for good. Their senders get no further report."""
    wanted = set(ids)
    seen = set[str]()

    async def work(settings: Config) -> None:
        audit = Audit.of(settings)
        with _AuditedChoice(audit, "parked drop", lambda parked: parked.id in wanted) as choice:
            for name in _vhosts(await directory_in_force(settings), vhost):
                async with aclosing(drop(settings, name, choice, tell)) as dropped:
                    async for parked in dropped:
                        choice.end(AuditOutcome.SUCCESS)
                        seen.add(parked.id)
                        say(f"dropped {parked.id}  {printable(parked.reference)}")

    with failing(ClientError):
        asyncio.run(work(settings_of(config)))
    _missing(wanted - seen)


# ---- what they share -----------------------------------------------------------------------------


def _vhosts(version: Version, vhost: str) -> list[str]:
    names = [known.name for known in version.content.vhosts if not vhost or known.name == vhost]
    if not names:
        raise ClientError(f"vhost {vhost!r} is not in the directory")
    return names


class _AuditedChoice(ExitStack):
    """Chooses messages for an action that is done to one at a time, and audits each of them."""

    def __init__(self, audit: Audit, action: str, is_chosen: Callable[[Parked], bool]) -> None:
        super().__init__()
        self._audit = audit
        self._action = action
        self._is_chosen = is_chosen

    def __call__(self, parked: Parked) -> bool:
        if is_chosen := self._is_chosen(parked):
            self._last = self.enter_context(_begin(self._audit, self._action, parked))
        return is_chosen

    def end(self, outcome: AuditOutcome) -> None:
        """Record the outcome for the message that was chosen last."""
        self._last.end(outcome)


def _begin(audit: Audit, action: str, parked: Parked) -> Begun:
    names = ("vhost", "id", "client", "reason", "body_sha256")
    return audit.begin(
        action,
        reference=redact(parked.reference),
        **{name: getattr(parked, name) for name in names},
    )


def _missing(ids: set[str]) -> None:
    if ids:
        fail(f"no parked message {', '.join(sorted(map(printable, ids)))}")
