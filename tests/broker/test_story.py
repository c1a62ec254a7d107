"""The whole story between a SAMU and a fire service: begun by either, in each version and
format."""

import asyncio
import json
from contextlib import AsyncExitStack
from itertools import product
from pathlib import Path
from typing import Any

from demo.play import joined
from demo.script import PATIENT_NAME, ControlRoom
from demo.story import Actor, play_story
from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from router.settings.config import load_config
from tests.support.hub import MIB, Hub
from tests.support.messages import inner

V1, V2, V3, FIRE = "story-v1", "story-v2", "story-v3", "story-15-18"
SAMUS = [
    Client(f"fr.health.samu{at}40", test=True, vhosts=(vhost,))
    for at, vhost in enumerate((V1, V2, V3), 1)
]
SECOND = Client("fr.health.samu610", test=True, vhosts=(V2,))
FIRES = [Client(f"fr.fire.sdis-{form}", format=form, test=True, vhosts=(FIRE,)) for form in Format]
PARTNER = Client("fr.fire.story-hub", test=True, vhosts=(FIRE,), speaks_for=("fr.fire.behind",))
BEHIND = "fr.fire.behind.sdis14"


def values(element: Any, *names: str) -> list[str]:
    """Return the texts of all fields with one of these names, at any depth."""
    if isinstance(element, list):
        return [text for item in element for text in values(item, *names)]
    fields = element.items() if isinstance(element, dict) else ()
    return [
        text
        for name, value in fields
        for text in ([value] if name in names else values(value, *names))
    ]


def check_facts(arrived: list[bytes], opened_by: ControlRoom, generation: str) -> None:
    header = ("messageId", "sender", "sentAt", "kind", "status", "recipient")
    bodies = [
        next(body for root, body in inner(json.loads(each)).items() if root not in header)
        for each in arrived
    ]
    case, request, answer, *vehicles, handed_over = bodies
    assert len(set(values(bodies, "caseId"))) == 1
    for each in (case, handed_over):
        assert "M01.01" in values(each, "code") and each["location"]["name"] == "Gymnase des Essais"
    assert values(request, "purpose", "deadline") == [
        "SMUR" if opened_by is ControlRoom.FIRE else "SAP",
        "DEL0",
    ]
    assert (answer["requestId"], answer["response"]["answer"]) == (
        request["request"]["requestId"],
        "ACCEPTEE",
    )
    there = "ARRIVE" if generation == "v1" else "ARRIVEE"
    told = [
        (*(own.rpartition(".")[2] for own in values(each, "resourceId")), *values(each, "status"))
        for each in vehicles
    ]
    assert told == [
        *[("VSAV1", "DEPART")] * 2,
        ("VLM1", "DEPART"),
        *[("VSAV1", there)] * 2,
        ("VLM1", "ARRIVEE"),
    ]
    assert [PATIENT_NAME.encode() in each for each in arrived] == [False] * 9 + [True]


def test_ambulance_and_fire_services_handle_a_whole_incident_in_each_direction_and_format(
    cluster: LocalCluster, tmp_path: Path
) -> None:
    clients = (*SAMUS, SECOND, *FIRES, PARTNER)
    others = (
        {"name": V2, "pack": "v2"},
        {"name": V3, "pack": "v3"},
        {"name": FIRE, "pack": "v3", "perimeter": "15-18"},
    )
    sections: dict[str, Any] = {
        "topology": {"disk_budget_bytes": 8192 * MIB},
        "workers": {"count": 1},
    }

    async def play_all(hub: Hub) -> None:
        config = load_config(hub.config, {})
        async with AsyncExitStack() as stack:
            actors = {
                each.id: Actor(
                    each.id, each.id, await joined(stack, config, each.id), hub.party(each.id)._pack
                )
                for each in clients
            }
            samus, partner = [actors[each.id] for each in SAMUS], actors[PARTNER.id]
            pairs = list(product(samus, (actors[each.id] for each in FIRES)))
            pairs.append((samus[-1], Actor(BEHIND, BEHIND, partner.party, partner.pack)))
            for (samu, fire), opened_by in product(pairs, (ControlRoom.FIRE, ControlRoom.SAMU)):
                print(samu.id, fire.id, opened_by)
                cast = {
                    ControlRoom.SAMU: samu,
                    ControlRoom.FIRE: fire,
                    ControlRoom.SECOND_SAMU: actors[SECOND.id],
                }
                check_facts(
                    await play_story(cast, opened_by, print),
                    opened_by,
                    samu.pack.manifest.generation,
                )

    with Hub(
        cluster, tmp_path, clients, vhost=V1, pack="v1", other_vhosts=others, **sections
    ) as hub:
        try:
            hub.apply()
            hub.start()
            asyncio.run(play_all(hub))
            assert hub.stop() == 0
            assert hub.events("refused") == hub.events("parked") == []
        finally:
            print(hub.tail())
            hub.kill()
            hub.remove()
