"""Tests of how a worker applies directory versions, without a broker.

Either the new rules are applied completely, or the old rules stay and the log says why.
"""

import asyncio
import gc
import json
import shutil
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from router.broker.backoff import Backoff
from router.core.directory.clients import Client
from router.core.directory.version import Version
from router.core.message.trial import UNCHECKED, TrialResult
from router.directory.reader import UNREADABLE
from router.process.machine import collect_closed_connections
from router.process.worker import Worker
from router.session.connections import Connections
from router.settings.config import load_config
from router.settings.pack_cache import pack_digest
from router.settings.pack_folders import pack_folder, shipped_packs
from router.status.health import DirectorySummary
from router.tasks import cancel_all
from tests.support.log_lines import read
from tests.unit.admin.topology import support
from tests.unit.admin.topology.support import A, B

VHOSTS = ("one", "two")
version = partial(support.version, vhosts=VHOSTS)
Play = Callable[[], Awaitable[None]]


class Stage:
    """A worker of a hub with two vhosts and an imported model pack, `next`. Its sessions find no
    broker."""

    def __init__(self, folder: Path, **environment: str) -> None:
        self.folder, self.log = folder, folder / "log.jsonl"
        if not (folder / "packs").exists():
            shutil.copytree(shipped_packs() / "v3", folder / "packs" / "next")
            self.manifest(pack="next")
        path = folder / "hubex.toml"
        path.write_text(
            f'[broker]\nport = 1\n[log]\ntarget = "{self.log}"\n[packs]\nfolder = "packs"\n'
        )
        self.worker = Worker(load_config(path, environment), 0)
        self.follower = self.worker._directory
        self.told: tuple[bool, str, DirectorySummary, tuple[str, ...]] = (
            False,
            "",
            DirectorySummary(),
            (),
        )
        """What the supervisor was told last: ready, why not, the layout and the faults."""
        self.worker._link.ready = lambda *told: setattr(self, "told", told)  # type: ignore[method-assign, assignment]

    def manifest(self, **changes: object) -> None:
        path = self.folder / "packs" / "next" / "manifest.json"
        path.write_text(json.dumps({**json.loads(path.read_text("utf-8")), **changes}), "utf-8")

    def play(self, play: Play) -> None:
        """Run a test on an event loop, and leave none of the worker's tasks running."""

        async def whole() -> None:
            try:
                await play()
            finally:
                for task in self.worker._running:
                    task.cancel()
                await asyncio.gather(*self.worker._running, return_exceptions=True)

        asyncio.run(whole())

    def applied(self, now: Version, **packs: str) -> Version:
        """Return the version as `topology apply` writes it here. `packs` are by vhost; all others
        have `next`."""
        vhosts = tuple(
            replace(each, pack=packs.get(each.name, "next")) for each in now.content.vhosts
        )
        digests = {
            each.pack: pack_digest(pack_folder(each.pack, self.folder / "packs")) for each in vhosts
        }
        return replace(now, content=replace(now.content, vhosts=vhosts), pack_digests=digests)

    async def comes(self, now: Version, **packs: str) -> None:
        """Give the worker a directory version, as the directory's stream would."""
        self.follower.take(self.applied(now, **packs))
        await self.loaded()

    async def hangup(self) -> None:
        """Do what SIGHUP does."""
        self.follower.read_packs()
        await self.loaded()

    async def loaded(self) -> None:
        """Run the follower until it has loaded all that is due, and waits for more."""
        due = self.follower._due

        async def wait() -> None:
            if not due.is_set():
                raise asyncio.CancelledError

        with patch.object(due, "wait", wait), suppress(asyncio.CancelledError):
            await self.follower.run()

    def clients(self) -> dict[str, list[str]]:
        return {
            name: list(each.rules.directory.by_id) for name, each in self.worker._sessions.items()
        }

    def packs(self) -> dict[str, str]:
        return {name: each.rules.pack.name for name, each in self.worker._sessions.items()}

    def notices(self, name: str = "") -> list[str]:
        """Return the texts logged so far, except those about sessions that find no broker."""
        self.worker._log.flush()
        self.worker._log.close()
        lines = [line for line in read(self.log.read_bytes()) if line["name"] != "session_down"]
        return [line["text"] for line in lines if not name or line["name"] == name]


@pytest.fixture(autouse=True)
def _collections_as_usual(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep a worker from changing the garbage collector of the tests' process."""
    for name in ("collect_closed_connections", "collect_everything", "exclude_from_collections"):
        monkeypatch.setattr(f"router.process.worker.{name}", lambda: None)


@pytest.fixture
def stage(tmp_path: Path) -> Iterator[Stage]:
    made = Stage(tmp_path)
    yield made
    made.worker._log.close()


def test_the_first_directory_version_starts_the_vhosts_and_later_ones_replace_their_rules(
    stage: Stage,
) -> None:
    first = version(A, replace(B, vhosts=("one",)))
    second = version(replace(A, editor="X"), Client("fr.health.c"), after=first)

    async def play() -> None:
        stage.worker._report_state()
        assert not stage.told[0] and "hubex topology apply" in stage.told[1]
        await stage.comes(first)
        assert stage.clients() == {"one": [A.id, B.id], "two": [A.id]}
        session = stage.worker._sessions["one"]
        stage.follower.take(stage.applied(second))
        assert stage.clients() == dict.fromkeys(VHOSTS, [A.id, "fr.health.c"]), "at once"
        assert stage.worker._sessions["one"] is session and session.rules.directory.removed == {
            B.id
        }
        await stage.comes(second)  # again, as after a lost connection
        # With removed B.
        vhosts, dispatch_queues = stage.applied(second).content.vhosts, (("one", 3), ("two", 2))
        assert stage.told[2] == DirectorySummary(
            2, vhosts, (), needs_watch=True, dispatch_queues=dispatch_queues
        )

    stage.play(play)
    told = f"~ client {A.id} (editor), - client {B.id}, + client fr.health.c"
    assert stage.notices("directory_used") == [
        "version 1 of the directory, by somebody@here: + vhost one, + vhost two, "
        f"+ client {A.id}, + client {B.id}",
        f"version 2 of the directory, by somebody@here: {told}",
    ]


def test_a_worker_applies_only_the_latest_directory_version_received_while_loading_schemas(
    stage: Stage,
) -> None:
    async def play() -> None:
        for number in range(2, 7):
            stage.follower.take(stage.applied(version(*(Client(f"c{n}") for n in range(number)))))
        await stage.loaded()
        assert len(stage.clients()["one"]) == 6

    stage.play(play)
    assert len(stage.notices("directory_used")) == 1


def test_a_new_vhost_gets_a_session_and_the_worker_stays_ready_meanwhile(stage: Stage) -> None:
    async def play() -> None:
        await stage.comes(version(A, vhosts=["one"]))
        stage.worker._session_status("one", True, "")
        stage.follower.take(stage.applied(version(A)))
        assert list(stage.clients()) == ["one", "two"]
        assert stage.told[::3] == (True, ("vhost two is not served yet: its session is starting",))
        stage.worker._session_status("two", True, "")
        assert stage.told[::3] == (True, ())
        stage.worker._session_status("two", False, "no connection")
        assert stage.told[:2] == (False, "two: no connection")

    stage.play(play)


def test_a_directory_version_that_removes_a_vhost_stops_the_worker(stage: Stage) -> None:
    """The supervisor then restarts the worker. Until then, the old rules apply."""

    async def play() -> None:
        await stage.comes(version(A))
        assert not stage.worker._stop.is_set()
        stage.follower.take(stage.applied(version(A, B, vhosts=["one"])))
        assert stage.worker._stop.is_set()
        assert stage.clients() == dict.fromkeys(VHOSTS, [A.id])

    stage.play(play)


def test_an_unreadable_directory_version_keeps_the_old_rules_and_is_reported_as_a_fault(
    stage: Stage,
) -> None:
    async def play() -> None:
        stage.follower.failed(UNREADABLE)
        assert stage.told[:2] == (False, UNREADABLE)
        await stage.comes(version(A))
        assert stage.told[3] == ()
        for _ in range(2):
            stage.follower.failed(UNREADABLE)
        assert stage.clients()["one"] == [A.id] and stage.told[3] == (UNREADABLE,)

    stage.play(play)
    assert stage.notices("directory_unread") == [
        UNREADABLE,
        f"{UNREADABLE}; the last version stays in force",
    ]


def test_a_worker_without_a_broker_connection_shuts_down_without_an_error(stage: Stage) -> None:
    stage.play(stage.worker._drain)


# ---- model packs ---------------------------------------------------------------------------------


def test_a_vhost_uses_the_version_of_the_schemas_that_the_directory_names(stage: Stage) -> None:
    async def play() -> None:
        await stage.comes(version(A))
        await stage.comes(version(A), two="v2")
        assert stage.packs() == {"one": "next", "two": "v2"}

    stage.play(play)


def test_changed_schema_files_are_reloaded_on_sighup_or_a_new_directory_version(
    stage: Stage,
) -> None:
    def versions() -> set[str]:
        return {session.rules.pack.version for session in stage.worker._sessions.values()}

    async def play() -> None:
        await stage.comes(version(A))
        stage.manifest(version="7.0")
        assert versions() != {"7.0"}
        await stage.hangup()
        assert versions() == {"7.0"}
        stage.manifest(version="7.1")
        await stage.comes(version(A, B))
        assert versions() == {"7.1"}

    stage.play(play)
    assert len(stage.notices("pack_differs")) == 1, (
        "the version in force was written with other files"
    )


def test_a_vhost_whose_schema_files_are_missing_does_not_start_and_reports_why(
    stage: Stage,
) -> None:
    async def play() -> None:
        await stage.comes(version(A), one="gone", two="gone")
        assert not stage.clients() and not stage.told[0] and "'gone'" in stage.told[1]
        await stage.comes(version(A), two="gone")
        (fault,) = stage.told[3]
        assert stage.packs() == {"one": "next"} and fault.startswith(
            "vhost two lacks its pack: model pack 'gone'"
        )
        shutil.copytree(stage.folder / "packs" / "next", stage.folder / "packs" / "gone")
        await stage.hangup()
        assert list(stage.packs()) == ["one", "two"] and not list(stage.follower.faults())

    stage.play(play)


def test_a_trial_that_cannot_check_is_named_while_its_vhost_is_served(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def trial_of(name: str) -> tuple[str | None, list[str]]:
        now = stage.applied(version(A))
        one, two = now.content.vhosts
        content = replace(now.content, vhosts=(replace(one, trial_pack=name), two))
        stage.follower.take(replace(now, content=content))
        await stage.loaded()
        assert stage.packs() == {"one": "next", "two": "next"}
        trial = stage.worker._sessions["one"].rules.trial
        return trial and (trial.pack.name if trial.pack else ""), list(stage.follower.faults())

    async def play() -> None:
        named = "vhost one routes, but its trial of"
        in_use, (fault,) = await trial_of("gone")
        assert in_use == "" and fault.startswith(f"{named} gone checks nothing: model pack 'gone'")
        other_generation = f"{named} v2 checks nothing: that pack is not of the generation of next"
        assert await trial_of("v2") == ("", [other_generation])
        assert await trial_of("next") == (None, [])
        assert await trial_of("v3") == ("v3", [])

        for _ in range(2):
            stage.follower.trial_failed(TrialResult("v3", UNCHECKED, error="KeyError"))
        assert stage.told[3] == (
            f"{named} v3 has left messages unchecked: internal error: KeyError",
        )
        await stage.hangup()
        assert stage.told[3] == ()

        monkeypatch.setattr("router.settings.pack_cache.load_pack", {}.__getitem__)
        in_use, (fault,) = await trial_of("v1")
        assert in_use == "" and "internal error: KeyError" in fault

    stage.play(play)
    assert len(stage.notices("trial_failed")) == 1


def test_a_broken_model_pack_is_rejected_while_client_changes_still_apply(stage: Stage) -> None:
    manifest = json.loads((stage.folder / "packs" / "next" / "manifest.json").read_text("utf-8"))

    async def play() -> None:
        await stage.comes(version(A))
        pack = stage.worker._sessions["one"].rules.pack
        await stage.comes(version(A, B), one="gone")
        # Each refusal would fail on its way back to its sender.
        stage.manifest(
            use_cases=[case for case in manifest["use_cases"] if case["root"] != "error"]
        )
        await stage.hangup()
        assert (
            stage.clients()["one"] == [A.id, B.id]
            and stage.worker._sessions["one"].rules.pack is pack
        )

    stage.play(play)
    gone, *broken = stage.notices("directory_refused")
    assert (
        "'gone'" in gone
        and "model pack 'next': cannot hold the hub's error reports: $.content[0]" in broken[-1]
    )


def test_an_internal_error_in_a_directory_update_is_logged_and_the_old_rules_stay(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def play() -> None:
        await stage.comes(version(A))
        monkeypatch.setattr("router.directory.follower.rules_of", lambda *_: 1 / 0)
        await stage.comes(version(A, B))
        assert stage.clients()["one"] == [A.id]
        assert stage.told[3] == ("version 1 cannot be used: internal error: ZeroDivisionError",)

    stage.play(play)
    assert stage.notices("directory_refused") == ["internal error: ZeroDivisionError"]


def test_a_worker_frees_failed_broker_connections_without_waiting_for_garbage_collection(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    patched_away = "router.process.worker.collect_closed_connections"
    monkeypatch.setattr(patched_away, collect_closed_connections)
    pauses: list[float] = []

    def short_pause(_: Backoff) -> float:
        pauses.append(0.01)
        return 0.01

    async def count_connections_after_ten_attempts() -> int:
        await stage.comes(version(A))
        async with asyncio.timeout(30):
            while len(pauses) < 10 * len(VHOSTS):  # noqa: ASYNC110
                await asyncio.sleep(0.01)
        await cancel_all(*stage.worker._running)
        return sum(type(each) is Connections for each in gc.get_objects())

    monkeypatch.setattr(Backoff, "seconds", short_pause)
    # As in a worker, older objects are frozen, and no collection comes by itself so soon.
    gc.freeze()
    gc.disable()
    try:
        remaining = asyncio.run(count_connections_after_ten_attempts())
    finally:
        gc.enable()
        gc.unfreeze()
    assert remaining <= 2 * len(VHOSTS)
