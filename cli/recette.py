"""`hubex recette`: the commands for the acceptance book ("cahier de recette").

They check a book, play it against a vendor's software, or play the vendor's side.
"""

import asyncio
import os
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from cli.app import add_group
from cli.parts.fail import fail, failing, interrupt_when_terminated, tell
from cli.parts.models import models_of
from cli.parts.settings import NO_CONFIGURATION, ConfigFile, is_configured, settings_of
from cli.parts.terminal import say
from clientlib.display import printable
from clientlib.language import locale_language

if TYPE_CHECKING:
    from web.sandbox.recette.remote import Remote

SIGNS: Final = {
    "conforme": "ok  ",
    "avec réserves": "ok  ",
    "sans contrôle visuel": "ok  ",
    "non conforme": "FAIL",
    "incomplet": "--  ",
}
INVITATION_SECONDS: Final = 86_400
LATE_SECONDS: Final = 1.0
"""The time that software gets, after the last step, to refuse what it has acknowledged."""

ClientId = Annotated[str, typer.Option("--client", metavar="ID", help="The vendor's test client.")]
Files = Annotated[
    Path | None,
    typer.Option(
        "--files",
        metavar="DIR",
        help="The folder of the book's message files; by default that of the book.",
    ),
]
Invitation = Annotated[
    str,
    typer.Option(
        "--invitation",
        metavar="LINK",
        envvar="HUBEX_INVITATION",
        help="Your invitation's link, which names the hub. Not needed on the hub's own machine.",
    ),
]


def register(app: typer.Typer) -> None:
    add_group(app, "recette", [import_, run, play])


def import_(
    book: Annotated[Path, typer.Argument(help="A book in the public format (JSON).")],
    files: Files = None,
    pack: Annotated[
        str, typer.Option(help="The model pack against which the book's files are validated.")
    ] = "v3",
    name: Annotated[
        str,
        typer.Option(help="The book's name in pages and reports; by default the name of its file."),
    ] = "",
    config: ConfigFile = None,
) -> None:
    """Check an acceptance book, and list its errors by case and step.

    With a hub's configuration, a book without errors is offered to all guests. The exit code is 1
    if the book has errors.
    """
    from router.settings.config import find_config
    from validators import load_pack
    from web.sandbox.recette.book import find_files, read_book
    from web.sandbox.recette.store import RunStore

    folder = models_of(pack, config).folder
    with failing():
        text = book.read_bytes()
        read, findings = read_book(
            name or book.stem, text, find_files(text, files or book.parent), [load_pack(folder)]
        )
    for finding in findings:
        say(
            printable(
                f"{'error' if finding.is_error else 'warning'}: {finding.place}: {finding.text}"
            )
        )
    errors = sum(finding.is_error for finding in findings)
    say(f"{_count(errors, 'error')}, {_count(len(findings) - errors, 'warning')}")
    if read is None:
        raise typer.Exit(1)
    say(
        f"{_count(len(read.cases), 'case')}, "
        f"{_count(sum(len(case.steps) for case in read.cases), 'step')}"
    )
    say(f"SHA-256 {read.edition.sha256}")
    with failing():
        if find_config(config, os.environ) is not None:
            store = RunStore((settings := settings_of(config)).ihm.file)
            store.add_book(read)
            store.close()
            say(f"offered as {printable(read.edition.name)!r} at {settings.ihm.address}/recette/")


def run(
    client: ClientId,
    book: Annotated[
        Path | None, typer.Option(metavar="FILE", help="The book to play; by default hubex's own.")
    ] = None,
    files: Files = None,
    case: Annotated[
        str,
        typer.Option(
            metavar="TEXT", help="Play only the cases with this text in their category or label."
        ),
    ] = "",
    skip: Annotated[
        list[str] | None,
        typer.Option(
            metavar="TEXT",
            help="Skip the cases with this text, such as those of another role. May be repeated.",
        ),
    ] = None,
    timeout: Annotated[
        float, typer.Option(min=0.1, max=3600, metavar="S", help="Seconds for each step.")
    ] = 60,
    report: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Write report.html, .json and .xml.")
    ] = None,
    software: Annotated[
        str, typer.Option(help="Name and version of your software, for the report.")
    ] = "",
    invitation: Invitation = "",
    config: ConfigFile = None,
) -> None:
    """Play the acceptance book against your software, without a browser.

    The command prints one line for each step. The exit code is 0 if nothing failed, 1 if a step
    failed or was not done, and 2 for a usage error.
    """
    from web.sandbox.recette.remote import HubAway

    with _remote(invitation, client, config) as remote:
        if report is not None:
            report.mkdir(parents=True, exist_ok=True)
        listed = _listed_book(remote, book, files)
        chosen = [
            each
            for each in listed["cases"]
            if _has(each, case) and not any(_has(each, x) for x in skip or ())
        ]
        for each in (each for each in chosen if not each["partner"]):
            # A hub of release 5.0.0 does not say, and counts every case.
            where = "for this client" if each.get("is_counted", True) else "on this hub"
            say(printable(f"not {where}: {each['label']}: {each['why']}"))
        if not (playable := [each for each in chosen if each["partner"]]):
            fail(
                f"{client} can play none of these cases"
                if chosen
                else "--case and --skip leave no case"
            )
        asked = {
            "book": listed["key"],
            "is_attended": False,
            "timeout_seconds": timeout,
            "software": software,
        }
        try:
            played = [*_play_cases(remote, playable, asked)]
            time.sleep(LATE_SECONDS)
            summary = _write_reports(remote, ",".join(each["id"] for each in played), report)
        except HubAway as error:
            tell(f"{_name_verdict('incomplet')}: {error}")
            raise typer.Exit(1) from None
    for then, now in zip(played, summary["runs"], strict=True):
        for old, step in zip(then["steps"], now["steps"], strict=True):
            if old["verdict"] != step["verdict"]:
                say(
                    printable(f"a later message or check changes {now['category']}: {now['label']}")
                )
                _say_step(step)
    steps = ", ".join(
        f"{number} {_name_verdict(verdict)}"
        for verdict, number in summary["steps"].items()
        if number
    )
    say(f"\n{_name_verdict(summary['verdict'])}: {_count(len(playable), 'case')}; steps: {steps}")
    say(printable(f"book {summary['book']['origin']}: {summary['book']['name']}"))
    say(
        f"{summary['values_compared']} values compared; "
        f"nobody has looked at {summary['values_unseen']} shown values"
    )
    say(f"the hub confirms this report at {summary['confirmation']}")
    if summary.get("fixed_at"):  # a hub of release 5.0.0 does not say
        moment = time.strftime("%H:%M:%S", time.localtime(summary["fixed_at"]))
        say(f"from {moment}, when the verdict is fixed: until then a late message can change it")
    if report is not None:
        say(f"report: {report / 'report.html'}")
    raise typer.Exit(0 if SIGNS[summary["verdict"]].startswith("ok") else 1)


def _name_verdict(verdict: str) -> str:
    from web.sandbox.recette.report import name_verdict

    return name_verdict(verdict, locale_language())


def _write_reports(remote: Remote, runs: str, folder: Path | None) -> dict[str, Any]:
    """Fetch and return the report of `runs`. If `folder` is given, also write the report there.

    The files are in HTML, JSON and XML. They are written again if the report's steps have changed
    in the meantime, as when a late answer changes a verdict.
    """
    while True:
        summary: dict[str, Any] = remote.ask(f"/report.json?run={runs}")
        if folder is None:
            return summary
        for form in ("html", "json", "xml"):
            (folder / f"report.{form}").write_bytes(remote.fetch(f"/report.{form}?run={runs}"))
        if remote.ask(f"/report.json?run={runs}")["steps"] == summary["steps"]:
            return summary


def _say_step(step: dict[str, Any]) -> None:
    from web.sandbox.recette.report import lines_of, origin_of

    seconds = f"{step['ended_at'] - step['began_at']:6.1f} s" if step["ended_at"] else ""
    what = f"{step['id']:<4} {step['type']:<7} {step['model']:<15} {seconds}"
    say(printable(f"  {SIGNS[step['verdict']]} {what}  {'; '.join(origin_of(step))}"))
    wrong_values = [each for each in step["values"] if each["verdict"] == "non conforme"]
    wrong = [line for each in wrong_values for line in lines_of(each)]
    for line in (*wrong, *(f"note: {printable(remark['text'])}" for remark in step["remarks"])):
        say(f"       {line}")


def _has(case: dict[str, Any], text: str) -> bool:
    return text.lower() in f"{case['category']}: {case['label']}".lower()


def _listed_book(remote: Remote, book: Path | None, files: Path | None) -> dict[str, Any]:
    """Return the hub's entry for an acceptance book, with the book's test cases.

    Without `book`, or for hubex's own book, return the hub's first book, and end the command if the
    hub has none. Any other book is uploaded first. The exception is a book that the hub already
    has, if `files` is not given and the book's message files are not beside it.
    """
    from web.sandbox.recette.book import OWN_BOOK, find_files

    text = b"" if book is None else book.read_bytes()
    books: list[dict[str, Any]] = remote.ask("")["books"]
    if book is None or book.resolve() == OWN_BOOK:
        return books[0] if books else fail("this hub has no book: give --book")
    found = find_files(text, files or book.parent)
    if not found and files is None:
        for each in (each for each in books if each["sha256"] == sha256(text).hexdigest()):
            return each
    key = remote.ask("/books", {"name": book.stem, "book": text, "files": found})["key"]
    imported: list[dict[str, Any]] = remote.ask("")["books"]
    return next(each for each in imported if each["key"] == key)


def _play_cases(
    remote: Remote, cases: list[dict[str, Any]], asked: dict[str, Any]
) -> Iterator[dict[str, Any]]:
    """Run each test case, and yield the final state of its run.

    A case is recorded as skipped if the vendor's software does not connect to its vhost in time.
    """
    vhosts = Counter(case["vhost"] for case in cases)
    is_there = {
        vhost: remote.wait_for_software(vhost, asked["timeout_seconds"]) for vhost in vhosts
    }
    for vhost in (vhost for vhost in vhosts if not is_there[vhost]):
        tell(
            f"your software is not connected to {vhost}: {_count(vhosts[vhost], 'case')} not played"
        )
    for case in cases:
        started = remote.ask(
            "/runs", asked | {"number": case["number"], "is_skipped": not is_there[case["vhost"]]}
        )
        if not is_there[case["vhost"]]:
            yield started
            continue
        say(printable(f"{case['category']}: {case['label']}"))
        say(f"  with {case['partner']} on {case['vhost']}")
        try:
            yield remote.follow(started, _say_step)
        except KeyboardInterrupt:
            remote.ask(f"/runs/{started['id']}", {"action": "close"})
            raise


def play(
    client: ClientId,
    wrong: Annotated[
        str, typer.Option(metavar="STEP", help="Get one value wrong in the steps with this id.")
    ] = "",
    seed: Annotated[int, typer.Option(help="The random seed that chooses the wrong value.")] = 0,
    invitation: Invitation = "",
    config: ConfigFile = None,
) -> None:
    """Play the vendor's side of every case that is run for this client, until Ctrl-C.

    This is meant for demonstrations and tests. The command logs in to the broker as `hubex recv`
    does.
    """
    from clientlib.connect import ClientError
    from web.sandbox.recette.play import Editor, Mistake

    with (
        _remote(invitation, client, config) as remote,
        failing(ClientError),
        suppress(KeyboardInterrupt),
    ):
        settings = settings_of(config)
        remote.take_from_page()
        editor = Editor(settings, remote, Mistake(wrong, seed) if wrong else None, say, tell)
        asyncio.run(editor.play(client.partition("@")[0]))


@contextmanager
def _remote(invitation: str, client: str, config: Path | None) -> Iterator[Remote]:
    """Yield a client of the test interface's API.

    Without an invitation, create a temporary one for the duration of the block. That needs write
    access to the hub's own file of invitations.
    """
    from router.observe.audit import Audit
    from router.observe.person import account, command_person
    from web.sandbox.recette.remote import HubAway, Remote, ServerRefused
    from web.shared.access import Access

    interrupt_when_terminated()
    with failing(ServerRefused, HubAway):
        if invitation:
            yield Remote(invitation, client, tell)
            return
        if not is_configured(config):
            fail(f"{NO_CONFIGURATION} A guest gives --invitation LINK (or HUBEX_INVITATION).")
        settings = settings_of(config)
        clients = (client.partition("@")[0],)
        person = command_person()
        name = (
            f"{account() if person.source == 'none' else person.name} (hubex recette {os.getpid()})"
        )
        access = Access(settings.ihm.file)
        try:
            with Audit.of(settings).begin(
                "ihm invite", guest=name, clients=list(clients), operator=False
            ):
                token = access.invite(
                    name, clients, is_operator=False, valid_seconds=INVITATION_SECONDS
                )
            yield Remote(f"{settings.ihm.address}/#{token}", client, tell)
        finally:
            access.revoke(name)
            access.close()


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"
