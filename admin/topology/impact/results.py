"""Whom a change of the directory breaks, as `hubex topology plan --json` prints it.

Other programs read that output: add fields, never rename them.
"""

from typing import Final

from msgspec import Struct

DAYS: Final = 30
"""How far back a client's use of a vhost counts."""


class TrialFault(Struct, frozen=True):
    """How many of a client's messages broke one rule of the pack on trial."""

    model: str
    field: str
    rule: str
    count: int


class ClientTrial(Struct, frozen=True):
    """What the trial of the new pack has made of a client's messages (see `TrialCount`)."""

    checked: int
    refused: int
    unchecked: int
    faults: tuple[TrialFault, ...]


class AffectedClient(Struct, frozen=True):
    """A client, and how many messages it sent and received of those that a change can break.

    `format` is the one that it reads. `trial` is None if no trial has seen any of these messages.
    """

    client: str
    vendor: str
    email: str
    format: str
    is_test: bool
    is_partner_hub: bool
    sent: int
    received: int
    trial: ClientTrial | None = None


class BreakingChange(Struct, frozen=True):
    """A row of `hubex schemas diff`, with its sentence in French and in English."""

    field: str
    what: str
    breaks_senders: bool
    breaks_recipients: bool
    is_xml_only: bool
    fr: str
    en: str


class ModelImpact(Struct, frozen=True):
    """The breaking changes of one model, and the clients that they concern.

    If the changes concern `all_messages`, so do the clients' counts. `changes` is empty if only the
    trial shows that the model breaks. `model` is "" if the packs could not be compared.
    """

    model: str
    all_messages: bool
    changes: tuple[BreakingChange, ...]
    clients: tuple[AffectedClient, ...]


class PackImpact(Struct, frozen=True):
    """The models that break when a vhost changes its pack."""

    vhost: str
    old_pack: str
    new_pack: str
    models: tuple[ModelImpact, ...]


class LostVhost(Struct, frozen=True):
    """The clients that lose a vhost which they have used."""

    vhost: str
    clients: tuple[AffectedClient, ...]


class Impact(Struct, frozen=True):
    """Whom a change of the directory breaks.

    `unknown` has a sentence for each reason why the lists may be incomplete. Only if it is empty
    does an empty list mean that nobody is concerned.
    """

    packs: tuple[PackImpact, ...] = ()
    lost_vhosts: tuple[LostVhost, ...] = ()
    unknown: tuple[str, ...] = ()

    def broken_by_packs(self) -> set[str]:
        """Return the ids of the clients that the changes of pack can break."""
        models = (model for pack in self.packs for model in pack.models)
        return {each.client for model in models for each in model.clients}
