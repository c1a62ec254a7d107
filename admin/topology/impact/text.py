"""Words for the operator whom a change of the directory breaks. Does no I/O."""

from collections.abc import Iterator, Sequence
from typing import Final

from admin.topology.impact.results import (
    DAYS,
    AffectedClient,
    BreakingChange,
    ClientTrial,
    Impact,
    ModelImpact,
    PackImpact,
)
from admin.topology.summary import SCREEN_LINES

_MOST_TRIAL_FAULTS: Final = 3


def impact_lines(impact: Impact, *, in_full: bool) -> Iterator[str]:
    """Yield the lines of an impact. Unless `in_full`, each long list is cut."""
    for pack in impact.packs:
        change = f"pack {pack.old_pack} -> {pack.new_pack}"
        yield f"vhost {pack.vhost}, {change}: {_verdict(pack, impact)}"
        for model in pack.models:
            yield f"  {_heading(model)}"
            yield from _listed([_change(each) for each in model.changes], "    ", in_full)
            yield from _listed([_client(each) for each in model.clients], "      ", in_full)
            if not (model.clients or impact.unknown):
                yield "      no client is concerned"
    for loss in impact.lost_vhosts:
        yield (
            f"vhost {loss.vhost} is taken from {count_clients(len(loss.clients))} "
            f"that used it in the last {DAYS} days"
        )
        yield from _listed([_client(each) for each in loss.clients], "      ", in_full)
    for reason in impact.unknown:
        others = "whom else" if impact.broken_by_packs() or impact.lost_vhosts else "whom"
        yield f"warning: cannot know {others} this breaks: {reason}"


def count_clients(count: int) -> str:
    return "1 client" if count == 1 else f"{count} clients"


def _verdict(pack: PackImpact, impact: Impact) -> str:
    clients = {each.client for model in pack.models for each in model.clients}
    if clients:
        return f"can break {count_clients(len(clients))}, by the messages of the last {DAYS} days"
    if not pack.models:
        return "no breaking change was found"
    if impact.unknown:
        return "it is not known whom these changes break"
    return f"breaks nobody, by the messages of the last {DAYS} days"


def _heading(model: ModelImpact) -> str:
    if not model.model:
        return "any model, because the packs cannot be compared"
    if not model.changes:
        return f"{model.model}, which the trial refuses although no change explains it"
    return f"{model.model}, which can concern any message" if model.all_messages else model.model


def _change(change: BreakingChange) -> str:
    sides = {"senders": change.breaks_senders, "recipients": change.breaks_recipients}
    whom = " and ".join(side for side, breaks in sides.items() if breaks)
    where = " in XML" if change.is_xml_only else ""
    return f"breaks {whom}{where}: {' '.join(filter(None, (change.field, change.en)))}"


def _client(client: AffectedClient) -> str:
    kinds = {"test client": client.is_test, "partner hub": client.is_partner_hub}
    about = (
        *(kind for kind, is_so in kinds.items() if is_so),
        client.vendor or "no vendor",
        client.email or "no mail",
    )
    counts = {"sent": client.sent, "received": client.received}
    parts = [", ".join(f"{verb} {count}" for verb, count in counts.items() if count)]
    if client.trial:
        parts.append(_trial(client.trial))
    return f"{client.client} ({', '.join(about)}): {'; '.join(filter(None, parts))}"


def _trial(trial: ClientTrial) -> str:
    text = f"the trial refused {trial.refused} of {trial.checked}"
    if trial.faults:
        named = dict.fromkeys(f"{each.field} {each.rule}".strip() for each in trial.faults)
        more = ", …" if len(named) > _MOST_TRIAL_FAULTS else ""
        text += f" ({', '.join(list(named)[:_MOST_TRIAL_FAULTS])}{more})"
    return f"{text}, and could not check {trial.unchecked}" if trial.unchecked else text


def _listed(lines: Sequence[str], indent: str, in_full: bool) -> Iterator[str]:
    shown = lines if in_full else lines[:SCREEN_LINES]
    yield from (indent + line for line in shown)
    if len(shown) < len(lines):
        yield f"{indent}… and {len(lines) - len(shown)} more, which --all lists"
