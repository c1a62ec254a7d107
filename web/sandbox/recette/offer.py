"""Chooses the vhost and the robot with which a client can run an acceptance test case."""

import re
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from router.core.directory.vhosts import FIRE, Perimeter
from router.core.message.perimeter import MAY_LEAVE
from validators import Pack
from web.sandbox.recette import cuts
from web.sandbox.recette.book import RecetteCase
from web.sandbox.robot.partner import Robots
from web.shared.parties import Parties, Party

_ABOUT_FIRE: Final = re.compile(r"15.?18|nexsis|cisu", re.IGNORECASE)


class OfferedVhost(Struct, frozen=True):
    """A vhost on which a client could run tests, with the robots that are available there."""

    party: Party
    perimeter: Perimeter
    pack: Pack
    robots: list[Party]
    why_no_cut: tuple[str, str] | None
    """Why the hub does not cut this client's connections, or None if it does."""


class Offer(Struct, frozen=True):
    """The vhost and the robot (`partner`) chosen for a test case.

    If `partner` is "", the case cannot run, and `why` gives the reason in French and English.
    """

    vhost: str = ""
    pack: str = ""
    partner: str = ""
    why: tuple[str, str] = ("", "")
    health_side: tuple[str, ...] = ()
    """The ids, among the client and the robot, that belong to a health service."""


async def stages_of(
    party: Party, parties: Parties, robots: Robots, *, can_cut: bool
) -> list[OfferedVhost]:
    """Return the vhosts on which the client can run tests, starting with the vhost of `party`.

    `can_cut` says whether this hub cuts connections. Raises ClientError or SettingsError.
    """
    clients = (await parties.newest_content()).clients
    return [
        OfferedVhost(
            each,
            (await parties.directory(each.vhost)).perimeter,
            parties.packs[each.vhost],
            partners,
            cuts.why_not(each.client, clients) if can_cut else cuts.ONLY_IN_THE_DEMO,
        )
        for each in sorted(
            await parties.of(party.client.id), key=lambda each: each.vhost != party.vhost
        )
        if each.playable
        and each.client.receives_on(each.vhost)
        and (partners := await robots.partners_of(each))
    ]


def offer(case: RecetteCase, stages: Sequence[OfferedVhost]) -> Offer:
    """Choose the vhost and the robot for a test case.

    Among the vhosts that can carry the case, prefer the perimeter that the case's category names.
    Next, prefer the fire service's perimeter (15-18) only if the category is about that service. If
    no vhost can carry the case, the offer has no `partner`, and its `why` gives the reason.
    """
    is_about_fire = bool(_ABOUT_FIRE.search(case.category))

    def rank(stage: OfferedVhost) -> tuple[bool, bool]:
        is_named = stage.perimeter.name.lower() in case.category.lower()
        fits_force = (stage.perimeter.name == FIRE) == is_about_fire
        return not is_named, not fits_force

    offers = [_offer_on(case, stage, is_about_fire) for stage in sorted(stages, key=rank)]
    nobody = Offer(
        why=("Aucun robot là où ce client reçoit.", "There is no robot where this client receives.")
    )
    return next((each for each in offers if each.partner), offers[0] if offers else nobody)


def _offer_on(case: RecetteCase, stage: OfferedVhost, is_about_fire: bool) -> Offer:
    if case.has_cut and stage.why_no_cut:
        return Offer(why=stage.why_no_cut)
    party = stage.party
    robots = stage.robots if is_about_fire or stage.perimeter.name == FIRE else stage.robots[::-1]
    for step in case.steps:
        if not stage.perimeter.carries(model := step.model or ""):
            return Offer(
                why=(
                    f"{party.vhost} ne porte pas {model}.",
                    f"{party.vhost} does not carry {model}.",
                )
            )
        if not step.is_valid_in(stage.pack):
            french = (
                f"L'étape {step.id} n'est pas valide en {party.pack}, les modèles de {party.vhost}."
            )
            return Offer(
                why=(
                    french,
                    f"Step {step.id} is not valid in {party.pack}, the models of {party.vhost}.",
                )
            )
        if model not in MAY_LEAVE:
            robots = [
                robot for robot in robots if robot.client.is_health and party.client.is_health
            ]
        if not robots:
            return Offer(
                why=(
                    f"{model} reste entre acteurs de santé.",
                    f"{model} stays among health actors.",
                )
            )
    health_side = tuple(each.client.id for each in (party, robots[0]) if each.client.is_health)
    return Offer(party.vhost, party.pack, robots[0].client.id, health_side=health_side)
