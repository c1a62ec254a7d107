"""Plays the demo's rescue scenario (the "story" of `script`) between clients of a running hub.

The hub converts each message to its recipient's data models.

Invariant: a scene (one message of the story) is shown only when its recipient has read valid
messages of the expected models, and its sender has received an acknowledgement of each. Anything
else ends the story with an error.
"""

import asyncio
import time
from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack
from datetime import datetime, timedelta
from typing import Final
from uuid import uuid4

from msgspec import Struct

from clientlib.acknowledge import answer_to
from clientlib.compose import MessageIdentity, new_id, new_message
from clientlib.connect import ClientError, directory_in_force
from clientlib.display import printable, short_name
from clientlib.language import translate
from clientlib.messages import Summary, summary
from clientlib.send import kind_of, publish
from demo.files import CAST
from demo.play import ConnectedClient, joined
from demo.script import ControlRoom, Scene, Script
from router.core.directory.clients import Format
from router.settings.config import Config
from router.settings.pack_cache import PackCache
from validators import Pack

LATE_SECONDS: Final = 30.0
_STORY_LASTS: Final = timedelta(minutes=15)


class Handled(Struct, frozen=True):
    """A message body exactly as the client `client_id` sent or received it in `vhost`."""

    client_id: str
    vhost: str
    pack: Pack
    publisher: str
    body: bytes


class Actor(Struct, frozen=True):
    """An emergency control room that takes part in the demo's rescue.

    `party` is its own connection, or the connection of the partner hub that serves it.
    """

    id: str
    name: str
    party: ConnectedClient
    pack: Pack
    handled: list[Handled] = []
    """The list to which each body that the actor sends or receives is appended."""

    async def send(self, message: bytes) -> None:
        """Publish a JSON message in the client's format. Raises ClientError."""
        party = self.party
        body = (
            message
            if party.client.wire_format is Format.JSON
            else self.pack.xml.write_message(message)
        )
        await publish(party.channel, party.login, party.client, kind_of(summary(message)), body)
        self.handled.append(Handled(self.id, party.login.vhost, self.pack, self.id, body))

    async def receive(self, is_expected: Callable[[Summary], bool]) -> bytes:
        """Return the next expected message as JSON; acknowledge and drop all others before it.

        Raises ClientError, also if the expected message is not valid in the actor's models.
        """
        while True:
            received = await self.party.inboxes.next()
            await self.party.inboxes.done(received)
            is_json = self.party.client.wire_format is Format.JSON
            message = received.body if is_json else self.pack.xml.read_message(received.body).json
            if is_expected(summary(message)):
                if self.pack.validate_message(message).faults:
                    raise ClientError(f"{self.name} got a message that is not valid in its models")
                vhost = self.party.login.vhost
                self.handled.append(
                    Handled(self.id, vhost, self.pack, received.publisher, received.body)
                )
                return message


async def play_demo_story(config: Config, show: Callable[[str], None]) -> list[Handled]:
    """Introduce the demo's clients, and play the rescue scenario between them.

    Returns every body that they sent or received, in order. Raises ClientError or SettingsError.
    """
    show(
        translate(
            "Tout un secours. Le hub convertit chaque message :",
            "A whole rescue. The hub converts each message:",
        )
    )
    directories = (await directory_in_force(config)).directories(config.hub.id)
    packs = PackCache(config.packs.folder)
    async with AsyncExitStack() as stack:
        cast = {}
        handled = list[Handled]()
        for role, client in CAST.items():
            party = await joined(stack, config, client.id)
            directory = directories[party.login.vhost]
            cast[role] = Actor(
                client.id, short_name(client.id), party, packs.load(directory.pack)[1], handled
            )
            speaks = (
                f"{directory.perimeter.name}, {directory.pack}, {party.client.wire_format.name}"
            )
            show(f"  {short_name(client.id)}  {client.id:<18} {speaks}")
        show("")
        await play_story(cast, ControlRoom.FIRE, show)
    return handled


async def play_story(
    cast: Mapping[ControlRoom, Actor], opened_by: ControlRoom, show: Callable[[str], None]
) -> list[bytes]:
    """Play the rescue as a new emergency case; return the JSON of each message that was received.

    Functional acknowledgements are not in the result. Raises ClientError.
    """
    samu = cast[ControlRoom.SAMU]
    opened_at = datetime.now().astimezone() - _STORY_LASTS
    number = f"EX{uuid4().hex[:8]}"
    script = Script(
        cast[ControlRoom.FIRE].id,
        samu.id,
        samu.pack.manifest.generation,
        opened_by,
        number,
        opened_at,
    )
    arrived: list[bytes] = []
    for scene in script.write_scenes():
        sender = cast[scene.sender]
        recipient = cast[scene.recipient]
        started = time.perf_counter()
        fresh = MessageIdentity(
            new_id(sender.id, str(uuid4())), sender.id, datetime.now().astimezone()
        )
        message = new_message(fresh, recipient.id, scene.kind, "Exercise", scene.use_case)
        try:
            async with asyncio.timeout(LATE_SECONDS):
                arrived += await _play_scene(scene, message, sender, recipient)
        except TimeoutError:
            reason = (
                f"{scene.title!r} did not arrive, or was not acknowledged, in {LATE_SECONDS:.0f} s"
            )
            raise ClientError(f"{reason}: run `hubex trace {fresh.distribution_id}`") from None
        models = f"{summary(message).use_case} → {' + '.join(scene.arrives_as)}"
        milliseconds = (time.perf_counter() - started) * 1000
        show(
            f"{sender.name} → {recipient.name}  {scene.title:<29} {models:<21} "
            f"{milliseconds:5.0f} ms"
        )
    return arrived


async def _play_scene(scene: Scene, message: bytes, sender: Actor, recipient: Actor) -> list[bytes]:
    identifier = summary(message).distribution_id
    await sender.send(message)
    arrived = []
    for model in scene.arrives_as:
        arrived.append(
            await recipient.receive(lambda read: read.distribution_id.startswith(identifier))
        )
        read = summary(arrived[-1])
        if read.use_case != model:
            raise ClientError(f"{recipient.name} got {read.use_case} instead of {model}")
        await recipient.send(answer_to(read, recipient.id, recipient.pack))
        answer = summary(await sender.receive(lambda read: read.about.endswith(identifier)))
        if answer.use_case != "RC-REF":
            raise ClientError(f"{sender.name} got an error report: {printable(answer.about)}")
    return arrived
