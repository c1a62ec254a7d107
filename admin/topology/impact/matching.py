"""Matches the changes between two packs with the clients' use of a vhost. Does no I/O.

Invariant: in doubt, a client is listed. The history does not know which fields a client fills, nor
in which format it sends (docs/protocol.md#formats).
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

from msgspec import Struct

from admin.models.changes import FieldChange
from admin.models.compare import ALL_XML
from admin.topology.impact.results import (
    AffectedClient,
    BreakingChange,
    ClientTrial,
    LostVhost,
    ModelImpact,
    PackImpact,
    TrialFault,
)
from router.core.directory.clients import Client, Format
from router.core.directory.version import Content
from router.core.directory.vhosts import Vhost
from watch.history.api import HistoryAnswer, TrialCount, TrialError, VhostUse

ERROR_REPORT: Final = "RS-ERROR"
"""The history does not count the reports that the hub itself writes, which any client can get."""

_XML_ONLY: Final = frozenset(("namespace", "aliases_added", "aliases_removed", "order"))
"""The kinds of `FieldChange` that no JSON message can show."""
_ANYTHING: Final = FieldChange("", "", "", breaks_senders=True, breaks_recipients=True)
"""Stands for the changes between two packs that cannot be compared."""


class PackChange(Struct, frozen=True):
    """A vhost as it is in force, and the pack that it is to get.

    `changes` is None if the packs cannot be compared. `wrappers` names the models that are a part
    of every message: the envelope and the header.
    """

    vhost: Vhost
    new_pack: str
    changes: Sequence[FieldChange] | None
    wrappers: Collection[str] = ()


class _Traffic(Struct):
    """What the history has of one client on one vhost."""

    uses: list[VhostUse] = []
    trials: list[TrialCount] = []
    trial_errors: list[TrialError] = []

    def of_models(self, models: Collection[str]) -> _Traffic:
        return _Traffic(
            [each for each in self.uses if each.model in models],
            [each for each in self.trials if each.model in models],
            [each for each in self.trial_errors if each.model in models],
        )


def changed_packs(before: Content, after: Content) -> list[tuple[Vhost, str]]:
    """Return each vhost of `before` that gets another pack, with that pack's name."""
    packs = {vhost.name: vhost.pack for vhost in after.vhosts}
    return [
        (vhost, packs[vhost.name])
        for vhost in before.vhosts
        if packs.get(vhost.name, vhost.pack) != vhost.pack
    ]


def leaving_clients(before: Content, after: Content) -> list[tuple[Vhost, list[Client]]]:
    """Return each vhost of `before` that loses clients, with these clients."""
    staying = {(vhost, client.id) for client in after.clients for vhost in client.vhosts}
    found = []
    for vhost in before.vhosts:
        members = (client for client in before.clients if client.is_on(vhost.name))
        if leaving := [client for client in members if (vhost.name, client.id) not in staying]:
            found.append((vhost, leaving))
    return found


def lost_vhost(
    vhost: Vhost, leaving: Iterable[Client], before: Content, history: HistoryAnswer
) -> LostVhost:
    """Return those of the clients that leave a vhost which have used it."""
    traffic = _traffic_on(vhost, before, history)
    found = (_affected(client, traffic[client.id], True, True) for client in leaving)
    return LostVhost(vhost.name, _worst_first(found))


def pack_impact(
    change: PackChange, clients: Iterable[Client], before: Content, history: HistoryAnswer
) -> PackImpact:
    """Return the models that a change of pack breaks, each with the `clients` that it concerns.

    `clients` are as they will be after the change.
    """
    vhost = change.vhost
    traffic = _traffic_on(vhost, before, history, change.new_pack)
    users = [each for each in clients if each.is_on(vhost.name) and each.id in traffic]
    changes = [_ANYTHING] if change.changes is None else change.changes
    # The history has a renamed model under its old name, and the changes have the new one.
    old_names = {each.model: each.old for each in changes if each.what == "renamed"}
    breaking = defaultdict[str, list[FieldChange]](list)
    for each in changes:
        if each.breaks_senders or each.breaks_recipients:
            breaking[each.model].append(each)

    everywhere = {_ANYTHING.model, ALL_XML, *change.wrappers}
    refuses_any_model = any(each.breaks_senders for each in changes if each.model in everywhere)
    if not refuses_any_model:
        # What the trial has refused is broken, also if no change explains it.
        new_names = {old: new for new, old in old_names.items()}
        for trial in (trial for client in users for trial in traffic[client.id].trials):
            if trial.refused:
                breaking.setdefault(new_names.get(trial.model, trial.model), [])

    users_of = defaultdict[str, dict[str, Client]](dict)
    for client in users:
        own = traffic[client.id]
        for model in {each.model for each in own.uses} | {each.model for each in own.trials}:
            users_of[model][client.id] = client

    models = []
    for model, rows in breaking.items():
        is_report = model == ERROR_REPORT and any(row.breaks_recipients for row in rows)
        all_messages = model in everywhere or is_report
        old_name = old_names.get(model, model)
        names = {model, old_name}
        breaks_senders = is_report or any(row.breaks_senders for row in rows)
        found = []
        for client in users if all_messages else (users_of[model] | users_of[old_name]).values():
            own = traffic[client.id] if all_messages else traffic[client.id].of_models(names)
            as_sender = breaks_senders
            if not (as_sender or refuses_any_model):
                as_sender = any(trial.refused for trial in own.trials)
            as_recipient = _breaks_recipient(rows, client, vhost.name)
            found.append(_affected(client, own, as_sender, as_recipient))
        shown = tuple(_described(row) for row in rows if row is not _ANYTHING)
        models.append(ModelImpact(model, all_messages, shown, _worst_first(found)))
    models.sort(key=lambda each: (not each.clients, not each.all_messages, each.model))
    return PackImpact(vhost.name, vhost.pack, change.new_pack, tuple(models))


def _breaks_recipient(rows: Iterable[FieldChange], client: Client, vhost: str) -> bool:
    reads_xml = client.wire_format is Format.XML
    return client.receives_on(vhost) and any(
        row.breaks_recipients and (reads_xml or not _is_xml_only(row)) for row in rows
    )


def _is_xml_only(change: FieldChange) -> bool:
    return change.model == ALL_XML or change.what in _XML_ONLY


def _traffic_on(
    vhost: Vhost, before: Content, history: HistoryAnswer, trial_pack: str = ""
) -> defaultdict[str, _Traffic]:
    """Return each client's traffic on a vhost, and what a trial of `trial_pack` has made of it."""
    traffic = defaultdict[str, _Traffic](_Traffic)
    for use in _uses_on(vhost, before, history.vhosts):
        traffic[use.client].uses.append(use)
    for trial in history.trial:
        if (trial.vhost, trial.version) == (vhost.name, trial_pack):
            traffic[trial.client].trials.append(trial)
    for error in history.trial_errors:
        if (error.vhost, error.version) == (vhost.name, trial_pack):
            traffic[error.client].trial_errors.append(error)
    return traffic


def _uses_on(vhost: Vhost, before: Content, uses: Iterable[VhostUse]) -> Iterator[VhostUse]:
    """Yield the uses that were on a vhost, or that may have been.

    Older days know only the pack. Such a use is left out only if another vhost of its client has
    that pack, and this one does not.
    """
    packs_of = {
        client.id: {each.pack for each in before.vhosts if client.is_on(each.name)}
        for client in before.clients
        if client.is_on(vhost.name)
    }
    for use in uses:
        if use.vhost == vhost.name:
            yield use
        elif not use.vhost and use.client in packs_of:
            if use.version == vhost.pack or use.version not in packs_of[use.client]:
                yield use


def _affected(
    client: Client, traffic: _Traffic, as_sender: bool, as_recipient: bool
) -> AffectedClient:
    return AffectedClient(
        client.id,
        client.editor,
        client.email,
        client.wire_format.value,
        is_test=client.test,
        is_partner_hub=bool(client.speaks_for),
        sent=sum(use.sent for use in traffic.uses) if as_sender else 0,
        received=sum(use.received for use in traffic.uses) if as_recipient else 0,
        trial=_trial_result(traffic) if as_sender and traffic.trials else None,
    )


def _trial_result(traffic: _Traffic) -> ClientTrial:
    # A client that has changed its vendor has several rows for one fault.
    counts = defaultdict[tuple[str, str, str], int](int)
    for error in traffic.trial_errors:
        counts[error.model, error.field, error.rule] += error.count
    faults = (TrialFault(*key, count) for key, count in counts.items())
    return ClientTrial(
        checked=sum(each.checked for each in traffic.trials),
        refused=sum(each.refused for each in traffic.trials),
        unchecked=sum(each.unchecked for each in traffic.trials),
        faults=tuple(sorted(faults, key=lambda fault: -fault.count)),
    )


def _worst_first(clients: Iterable[AffectedClient]) -> tuple[AffectedClient, ...]:
    """Return the clients that have messages: real ones first, then by refusals, then by count."""

    def rank(each: AffectedClient) -> tuple[bool, int, int, str]:
        refused = each.trial.refused if each.trial else 0
        return each.is_test, -refused, -(each.sent + each.received), each.client

    return tuple(
        sorted((each for each in clients if each.sent or each.received or each.trial), key=rank)
    )


def _described(change: FieldChange) -> BreakingChange:
    return BreakingChange(
        change.field,
        change.what,
        change.breaks_senders,
        change.breaks_recipients,
        _is_xml_only(change),
        change.sentence("fr"),
        change.sentence("en"),
    )
