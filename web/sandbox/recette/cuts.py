"""The rules of a step in which the hub cuts the software's connections. No I/O.

Invariant: such a step can pass only after `note_cut` has stored a cut. Until then the robot keeps
back half of its cases, and no message of the software is awaited
(docs/reference/acceptance-book.md#cut-connections). All times are epoch seconds.
"""

from collections.abc import Iterable
from typing import Any, Final

from router.core.directory.clients import Client
from web.sandbox.recette.book import RecetteStep
from web.sandbox.recette.run import Attempt, Cut, Run
from web.sandbox.recette.step_content import write

CASES: Final = 20
"""How many cases the robot sends in a step with a cut."""
BEFORE_CUT: Final = range(CASES // 2)
AFTER_CUT: Final = range(CASES // 2, CASES)
ONLY_IN_THE_DEMO: Final = (
    "Indisponible sur ce hub, et non compté : seul un hub de « hubex demo » coupe des connexions.",
    "Not available on this hub, and not counted: only a hub of `hubex demo` cuts connections.",
)


def why_not(client: Client, directory: Iterable[Client]) -> tuple[str, str] | None:
    """Return why a client's connections must not be cut, in French and English, or None.

    The broker knows a connection only by its login, so one of a shared login may be another's.
    """
    for other in directory:
        if other.id != client.id and not set(other.users).isdisjoint(client.users):
            return (
                "Ce client partage un login : une coupure toucherait aussi un autre client.",
                "This client shares a login, so a cut would hit another client too.",
            )
    return None


def is_due(step: RecetteStep, attempt: Attempt) -> bool:
    """Return whether the hub still has to cut, or to send cases, in a step that has begun."""
    is_done = attempt.sent_at if step.type == "receive" else attempt.cut
    return step.cut and bool(attempt.began_at) and not attempt.ended_at and not is_done


def is_due_in(run: Run) -> bool:
    """Like `is_due`, for the current step of a run."""
    return is_due(run.case.steps[run.at], run.attempts[run.at])


def contents(run: Run, at: int, numbers: range) -> list[dict[str, Any]]:
    """Return a step's content once for each number, each time as another case."""
    return [write(run, at, variant=f" {number}")[0] for number in numbers]


def note_cut(attempt: Attempt, connections: int, now: float) -> None:
    """Store that the hub has cut so many connections, or fail the step if it found none."""
    if connections:
        attempt.cut = Cut(now, connections)
    else:
        attempt.fail(
            now,
            "Le hub n'a trouvé aucune connexion de votre logiciel à couper.",
            "The hub found no connection of your software to cut.",
        )


def note_answer(attempt: Attempt, distribution_id: str) -> bool:
    """Count the answer to one of the robot's cases, and return whether all have one now."""
    attempt.answered = list(dict.fromkeys((*attempt.answered, distribution_id)))
    return len(attempt.answered) == CASES


def missing_answers(attempt: Attempt, seconds: str) -> tuple[str, str]:
    """Say which of the robot's cases have no answer, and what usually causes that."""
    missing = [at for at, each in enumerate(attempt.message_ids) if each not in attempt.answered]
    if any(at in AFTER_CUT for at in missing):
        advice = (
            "Votre logiciel doit se reconnecter, pour lire et pour envoyer.",
            "Your software must connect again, to read and to send.",
        )
    else:
        advice = (
            "Tous précèdent la coupure : renvoyez ce que le broker n'a pas confirmé.",
            "All came before the cut: send again what the broker has not confirmed.",
        )
    count = len(missing)
    return (
        f"Sans acquittement après {seconds} : {count} des {CASES} dossiers. {advice[0]}",
        f"No acknowledgement within {seconds} for {count} of the {CASES} cases. {advice[1]}",
    )


def describe(cut: Cut) -> tuple[str, str]:
    """Say what the hub has cut, in French and English."""
    plural = "s" * (cut.connections > 1)
    return (
        f"le hub a coupé {cut.connections} connexion{plural}",
        f"the hub has cut {cut.connections} connection{plural}",
    )
