"""Demonstrates two linked local hubs: one for fire services, and one for health services.

The fire hub has the client SDIS 50, and the health hub has the client SAMU 50.

See docs/how-to/link-hubs.md.
"""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, contextmanager
from pathlib import Path
from textwrap import wrap
from typing import Final

from clientlib.acknowledge import answer_to
from clientlib.compose import sample_case
from clientlib.connect import ClientError, client_in
from clientlib.display import printable
from clientlib.inboxes import Received
from clientlib.messages import summary
from clientlib.send import fresh_body, publish
from demo.files import VHOSTS
from demo.hub import DemoHub, Site
from demo.play import SAMU, SDIS, ConnectedClient, joined
from router import names
from router.core.directory.clients import Client, Format
from router.settings.config import Config
from router.settings.pack_cache import pack_of

LATE_SECONDS: Final = 20.0
"""How long to wait for a message to cross the link.

A link reconnects within a second or two; the rest of the time allows for a busy machine.
"""
NOBODY: Final = "fr.health.nobody"
FIRE_HUB = "fr.fire.hub"
HEALTH_HUB = "fr.health.hub"


def _site(name: str, hub_id: str, client_id: str, partner: str, behind: str) -> Site:
    """Describe a demo hub with one client and a partner hub.

    `behind` is the prefix of the ids for which the partner hub speaks. The demo hub has only one
    worker, because two hubs share the machine.
    """
    clients = (
        Client(client_id, format=Format.JSON, test=True, real_peers=(partner,)),
        Client(partner, format=Format.JSON, speaks_for=(behind,)),
    )
    return Site(name, hub_id, clients, vhosts=VHOSTS[:1], workers=1)


FIRE: Final = _site("demo-fire", FIRE_HUB, SDIS, HEALTH_HUB, "fr.health")
HEALTH: Final = _site("demo-health", HEALTH_HUB, SAMU, FIRE_HUB, "fr.fire")


@contextmanager
def linked_hubs(root: Path, say: Callable[[str], None]) -> Iterator[tuple[DemoHub, DemoHub]]:
    """Start the fire hub, then the health hub that links to it. Raises the errors of `DemoHub`."""
    with DemoHub(root, say, site=FIRE) as fire:
        fire.start()
        with DemoHub(root, say, site=HEALTH, partner=fire) as health:
            health.start()
            fire.wait_ready()
            health.wait_ready()
            yield fire, health


async def play(fire: Config, health: Config, show: Callable[[str], None]) -> None:
    """Send messages across the link in both directions, and show each as it arrives.

    The fire service sends a case, which the ambulance service acknowledges. The ambulance service
    sends a case back. Last, the remote hub refuses a message to an unknown recipient. Raises
    ClientError or SettingsError.
    """
    pack = pack_of(health, (await client_in(health, SAMU))[1])
    async with AsyncExitStack() as stack:
        sdis = await joined(stack, fire, SDIS)
        samu = await joined(stack, health, SAMU)
        case = fresh_body(sample_case(), SDIS, SAMU)
        received = await _passed(sdis, samu, names.MESSAGE, case, show)
        await _passed(samu, sdis, names.ACK, answer_to(received.read, SAMU, pack), show)
        await _passed(samu, sdis, names.MESSAGE, fresh_body(sample_case(), SAMU, SDIS), show)
        await _refused(sdis, fresh_body(sample_case(), SDIS, NOBODY), show)


async def _passed(
    sender: ConnectedClient,
    recipient: ConnectedClient,
    kind: str,
    body: bytes,
    show: Callable[[str], None],
) -> Received:
    """Publish a message, wait until the recipient has it, and show how long that took."""
    read = summary(body)
    started = time.perf_counter()
    await publish(sender.channel, sender.login, sender.client, kind, body)
    received = await _arrival(
        recipient, lambda found: found.read.distribution_id == read.distribution_id
    )
    _show_delivery(show, read.sender, read.recipient, read.use_case, started, read.distribution_id)
    return received


async def _refused(sender: ConnectedClient, body: bytes, show: Callable[[str], None]) -> None:
    """Send a message to a recipient that the remote hub does not know, and wait for the error."""
    read = summary(body)
    started = time.perf_counter()
    await publish(sender.channel, sender.login, sender.client, names.MESSAGE, body)
    report = await _arrival(sender, lambda found: read.distribution_id in found.read.about)
    if report.read.sender != HEALTH_HUB:
        raise ClientError(
            f"{report.read.sender} has refused it, not the far hub: {report.read.about}"
        )
    _show_delivery(
        show, report.read.sender, read.sender, report.read.use_case, started, report.read.about
    )


async def _arrival(party: ConnectedClient, is_expected: Callable[[Received], bool]) -> Received:
    try:
        async with asyncio.timeout(LATE_SECONDS):
            while True:
                received = await party.inboxes.next()
                await party.inboxes.done(received)
                if is_expected(received):
                    return received
    except TimeoutError:
        raise ClientError(
            f"{party.client.id} got nothing in {LATE_SECONDS:.0f} s: `hubex health` on both hubs"
        ) from None


def _show_delivery(
    show: Callable[[str], None], sender: str, recipient: str, what: str, started: float, about: str
) -> None:
    milliseconds = (time.perf_counter() - started) * 1000
    show(f"{sender} → {recipient}: {what}, {milliseconds:.0f} ms")
    for line in wrap(printable(about), 76, break_on_hyphens=False):
        show(f"    {line}")
