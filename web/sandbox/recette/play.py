"""Simulates a vendor's software in acceptance runs, for `hubex recette play`.

The simulation acknowledges the messages that arrive on the broker, and sends each message that the
API says the current run expects. On request, it makes one deliberate mistake in each case.
"""

import asyncio
import random
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from typing import Any

from aiormq.abc import AbstractChannel
from msgspec import Struct
from msgspec.structs import replace

from admin.models.fields import Models
from clientlib.acknowledge import RECEIVED, answer_to
from clientlib.connect import (
    ClientError,
    Login,
    as_in_force,
    client_login,
    connected,
    directory_in_force,
    refusals,
)
from clientlib.inboxes import Inboxes
from clientlib.messages import summary
from clientlib.receive import GHOST_HEARTBEATS
from clientlib.reconnect import Retries
from clientlib.send import kind_of, publish
from router import names
from router.core.directory.clients import Client, Format
from router.settings.config import Config
from router.settings.pack_cache import PackCache
from router.settings.pack_folders import pack_folder
from router.tasks import until_one_ends
from validators import Pack
from validators.documents import judge
from web.sandbox import stories
from web.sandbox.recette.remote import Remote
from web.sandbox.recette.values import CASE, FieldPath, changed, family_of, leaves, path_of
from web.sandbox.recette.view import View, models_in


class Mistake(Struct, frozen=True):
    """A deliberate mistake, made in each case's step with this id. `seed` chooses which."""

    step: str
    seed: int


def mutate(step: View, pack: Pack, models: Models, seed: int) -> tuple[dict[str, Any], str] | None:
    """Change one compared value in a step's expected content; return the content and the path.

    Return None if no single change leaves the content valid.
    """
    example, chance = step["awaited"]["example"], random.Random(seed)  # noqa: S311
    compared = {value["path"] for value in step["awaited"]["values"]}
    places = [(place, value) for place, value in leaves(example) if path_of(place) in compared]
    for place, value in chance.sample(places, len(places)):
        for other in (
            _others(place, value, models, step["model"]) if family_of(place) != CASE else ()
        ):
            content = changed(example, {place: other})
            model = pack.use_cases[str(place[0])]
            if other not in (value, RECEIVED) and not model.validate(content[place[0]]).faults:
                return content, path_of(place)
    return None


def _others(place: FieldPath, value: Any, models: Models, model: str) -> Iterator[Any]:
    field = models.by_name[model].get(".".join(part for part in place[1:] if isinstance(part, str)))
    if isinstance(value, bool):
        yield not value
    elif not isinstance(value, str):
        yield value + 1
    elif field is not None and field.codes:
        yield from field.codes
    else:
        yield from (f"{value}x", f"{value[:-1]}1", f"{value[:-1]}2")


class Editor:
    """The simulated vendor's software.

    `say` is called with a line of text for each message, and `tell` with a line for each problem.
    """

    def __init__(
        self,
        config: Config,
        remote: Remote,
        mistake: Mistake | None,
        say: Callable[[str], None],
        tell: Callable[[str], None],
    ) -> None:
        self._config = config
        self._remote = remote
        self._mistake = mistake
        self._say = say
        self._tell = tell
        self._packs: dict[str, Pack] = {}
        self._last_id = ""
        self._channels: dict[str, tuple[AbstractChannel, Login]] = {}

    async def play(self, client_id: str) -> None:
        """Act as the client on each sandbox vhost where it receives, until cancelled.

        Raises ClientError, SettingsError, ServerRefused or HubAway.
        """
        directories = (await directory_in_force(self._config)).directories(self._config.hub.id)
        packs = PackCache(self._config.packs.folder)
        work = []
        for vhost, directory in directories.items():
            client = directory.by_id.get(client_id)
            if (
                client is not None
                and client.receives_on(vhost)
                and vhost in self._config.ihm.vhosts
            ):
                self._packs[vhost] = packs.load(directory.pack)[1]
                work.append(self._read(own := client, vhost))
        if not work:
            raise ClientError(f"client {client_id!r} receives on no vhost of ihm.vhosts")
        await until_one_ends(*work, self._send_what_is_awaited(own))

    async def _read(self, client: Client, vhost: str) -> None:
        login = client_login(self._config, client, vhost, "hubex recette play")
        retries = Retries(
            self._tell, for_ever=True, ghost_seconds=GHOST_HEARTBEATS * login.heartbeat_seconds
        )

        async def read() -> None:
            async with (
                connected(login) as connection,
                Inboxes(connection, login, await as_in_force(self._config, client)) as inboxes,
            ):
                async with refusals(login):
                    self._channels[vhost] = await connection.channel(), login
                retries.connected()
                self._say(f"{client.id} is connected to {vhost}")
                while True:
                    received = await inboxes.next()
                    if received.kind == names.MESSAGE:
                        await self._acknowledge(client, vhost, received.body)
                    await inboxes.done(received)

        await retries.run(read)

    async def _acknowledge(self, client: Client, vhost: str, body: bytes) -> None:
        read = summary(judge(self._packs[vhost], body).json or body)
        wrong = ""
        run = await self._current() if self._mistake is not None else None
        for step in () if run is None or self._mistake is None else run["steps"]:
            if (
                self._mistake
                and step["id"] == self._mistake.step
                and read.distribution_id in step["message_ids"]
            ):
                read = replace(read, distribution_id=f"{read.distribution_id}-{self._mistake.seed}")
                wrong = ", wrong: $.reference.distributionID"
        await self._publish(client, vhost, answer_to(read, client.id, self._packs[vhost]))
        is_copy = self._last_id == read.distribution_id
        self._last_id = read.distribution_id
        self._say(
            f"received {read.use_case} again"
            if is_copy
            else f"received {read.use_case}, acknowledged{wrong}"
        )

    async def _send_what_is_awaited(self, client: Client) -> None:
        after = -1.0
        last_sent = ("", 0, 0)
        while True:
            run = await self._current(after)
            after = 0.0 if run is None else run["changed_at"]
            step = None if run is None else run["steps"][run["at"]]
            if (
                run is None
                or step is None
                or "awaited" not in step
                or last_sent == (run["id"], run["at"], step["number"])
            ):
                continue
            last_sent = (run["id"], run["at"], step["number"])
            awaited = step["awaited"]
            pack = self._packs[run["vhost"]]
            content = awaited["example"]
            wrong = ""
            if self._mistake is not None and step["id"] == self._mistake.step:
                models = models_in(pack_folder(run["pack"], self._config.packs.folder))
                content, wrong = mutate(step, pack, models, self._mistake.seed) or (
                    content,
                    "nothing can be",
                )
            body = stories.wrap(
                content, pack, client.id, run["partner"], awaited["kind"], awaited["status"]
            )
            await self._publish_until_confirmed(client, run["vhost"], body)
            self._say(f"sent {step['model']}{wrong and f', wrong: {wrong}'}")

    async def _publish_until_confirmed(self, client: Client, vhost: str, body: bytes) -> None:
        while True:
            with suppress(ClientError, KeyError):  # the reader connects again, and says why
                return await self._publish(client, vhost, body)
            await asyncio.sleep(0.5)

    async def _publish(self, client: Client, vhost: str, body: bytes) -> None:
        written = (
            self._packs[vhost].xml.write_message(body) if client.wire_format is Format.XML else body
        )
        await publish(*self._channels[vhost], client, kind_of(summary(body)), written)

    async def _current(self, after: float = -1.0) -> View | None:
        """Fetch the client's current run from the API, or None if no run is open.

        The API waits up to 10 s for a change later than `after`. The call runs in a daemon thread,
        because it may block for minutes and must not delay Ctrl-C.
        """
        future: Future[View | None] = Future()
        future.set_running_or_notify_cancel()

        def ask() -> None:
            try:
                future.set_result(self._remote.ask(f"/runs/current?after={after!r}"))
            except Exception as error:
                future.set_exception(error)

        threading.Thread(target=ask, daemon=True).start()
        return await asyncio.wrap_future(future)
