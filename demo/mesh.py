"""Two linked local hubs: a fire hub with SDIS 50 and a health hub with SAMU 50
(docs/how-to/link-hubs.md)."""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, contextmanager
from pathlib import Path
from textwrap import wrap
from typing import Final

from clientlib.acknowledge import answer_to
from clientlib.connect import ClientError, client_in
from clientlib.inboxes import Received
from clientlib.messages import printable, sample_case, summary
from clientlib.send import fresh_body, publish
from demo.files import VHOSTS
from demo.hub import DemoHub, Site
from demo.play import SAMU, SDIS, Party, joined
from router import names
from router.core.directory.clients import Client, Format
from router.settings.config import Config
from router.settings.packs import pack_of

LATE_SECONDS: Final = 20.0
"""A link connects again within a second or two; the rest is a machine that is busy."""
NOBODY: Final = "fr.health.nobody"
FIRE_HUB = "fr.fire.hub"
HEALTH_HUB = "fr.health.hub"


def _site(name: str, hub_id: str, client_id: str, partner: str, behind: str) -> Site:
    """Describe a small hub with one worker, since two share the machine."""
    clients = (
        Client(client_id, format=Format.JSON, test=True, real_peers=(partner,)),
        Client(partner, format=Format.JSON, speaks_for=(behind,)),
    )
    return Site(name, hub_id, clients, vhosts=VHOSTS[:1], workers=1)


FIRE: Final = _site("demo-fire", FIRE_HUB, SDIS, HEALTH_HUB, "fr.health")
HEALTH: Final = _site("demo-health", HEALTH_HUB, SAMU, FIRE_HUB, "fr.fire")


@contextmanager
def linked_hubs(root: Path, say: Callable[[str], None]) -> Iterator[tuple[DemoHub, DemoHub]]:
    """Start the fire hub, and the health hub that connects to it. Raises as `DemoHub`."""
    with (
        DemoHub(root, say, site=FIRE) as fire,
        DemoHub(root, say, site=HEALTH, partner=fire) as health,
    ):
        yield fire, health


async def play(fire: Config, health: Config, show: Callable[[str], None]) -> None:
    """Play 18 to 15 with its acknowledgement, 15 to 18, and a refusal. Raises ClientError,
    SettingsError."""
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
    sender: Party, recipient: Party, kind: str, body: bytes, show: Callable[[str], None]
) -> Received:
    read = summary(body)
    started = time.perf_counter()
    await publish(sender.channel, sender.login, sender.client, kind, body)
    received = await _arrival(
        recipient, lambda found: found.read.distribution_id == read.distribution_id
    )
    _tell(show, read.sender, read.recipient, read.use_case, started, read.distribution_id)
    return received


async def _refused(sender: Party, body: bytes, show: Callable[[str], None]) -> None:
    """Send to a recipient that the far hub does not know, and wait for its report."""
    read = summary(body)
    started = time.perf_counter()
    await publish(sender.channel, sender.login, sender.client, names.MESSAGE, body)
    report = await _arrival(sender, lambda found: read.distribution_id in found.read.about)
    if report.read.sender != HEALTH_HUB:
        raise ClientError(
            f"{report.read.sender} has refused it, not the far hub: {report.read.about}"
        )
    _tell(show, report.read.sender, read.sender, report.read.use_case, started, report.read.about)


async def _arrival(party: Party, is_it: Callable[[Received], bool]) -> Received:
    try:
        async with asyncio.timeout(LATE_SECONDS):
            while True:
                received = await party.inboxes.next()
                await party.inboxes.done(received)
                if is_it(received):
                    return received
    except TimeoutError:
        raise ClientError(
            f"{party.client.id} got nothing in {LATE_SECONDS:.0f} s: `hubex health` on both hubs"
        ) from None


def _tell(
    show: Callable[[str], None], sender: str, recipient: str, what: str, started: float, about: str
) -> None:
    milliseconds = (time.perf_counter() - started) * 1000
    show(f"{sender} → {recipient}: {what}, {milliseconds:.0f} ms")
    for line in wrap(printable(about), 76, break_on_hyphens=False):
        show(f"    {line}")
