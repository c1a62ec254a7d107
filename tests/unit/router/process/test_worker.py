"""What a worker makes of the versions of the clients directory, without a broker: new rules are taken whole, or the old
ones stay and the log says why."""

import asyncio
import json
import shutil
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from router.core.clients import Client
from router.core.version import Version
from router.observe.recorder import Recorder
from router.observe.spans import TracingRecorder
from router.process.worker import Worker
from router.settings.config import load_config
from router.settings.pack_folders import shipped_packs
from router.settings.packs import Packs
from tests.support.log_lines import read
from tests.unit.admin.topology.support import A, B, version

VHOSTS = ("one", "two")
Play = Callable[[], Awaitable[None]]


class Stage:
    """A worker of a hub with two vhosts and an imported model pack, `next`. Its sessions find no broker."""

    def __init__(self, folder: Path, **environment: str) -> None:
        self.folder, self.log = folder, folder / "log.jsonl"
        if not (folder / "packs").exists():
            shutil.copytree(shipped_packs() / "v3", folder / "packs" / "next")
            self.manifest(pack="next")
        path = folder / "hubex.toml"
        vhosts = "".join(f'[[vhosts]]\nname = "{name}"\npack = "next"\n' for name in VHOSTS)
        path.write_text(f'{vhosts}[broker]\nport = 1\n[log]\ntarget = "{self.log}"\n[packs]\nfolder = "packs"\n')
        self.worker = Worker(load_config(path, environment), 0)

    def manifest(self, **changes: object) -> None:
        path = self.folder / "packs" / "next" / "manifest.json"
        path.write_text(json.dumps({**json.loads(path.read_text("utf-8")), **changes}), "utf-8")

    def play(self, play: Play) -> None:
        """On a loop, and nothing of the worker is left running."""

        async def whole() -> None:
            try:
                await play()
            finally:
                for task in self.worker._running:
                    task.cancel()
                await asyncio.gather(*self.worker._running, return_exceptions=True)
                await self.worker._streams.stop()

        asyncio.run(whole())

    async def comes(self, now: Version, *vhosts: str, pack: str = "next") -> None:
        """As the directory's stream brings it. The other vhosts have none yet."""
        for other in set(VHOSTS) - self.worker._versions.keys():
            self.worker._all_rules.failed(other, for_good=True)
        digest, _ = Packs(self.folder / "packs").load(pack) if (self.folder / "packs" / pack).exists() else ("", None)
        for vhost in vhosts or VHOSTS:
            self.worker._versions[vhost] = replace(now, pack=pack, pack_sha256=digest)
            await self.worker._use(vhost)

    async def hangup(self) -> None:
        """SIGHUP."""
        self.worker._read_packs()
        await asyncio.gather(*self.worker._tasks)

    def clients(self) -> dict[str, list[str]]:
        return {name: list(each.rules.directory.by_id) for name, each in self.worker._sessions.items()}

    def packs(self) -> dict[str, str]:
        return {name: each.rules.pack.name for name, each in self.worker._sessions.items()}

    def notices(self, name: str = "") -> list[str]:
        """The texts of the notices so far, of all but sessions that find no broker."""
        self.worker._log.flush()
        self.worker._log.close()
        lines = [line for line in read(self.log.read_bytes()) if line["name"] != "session_down"]
        return [line["text"] for line in lines if not name or line["name"] == name]


@pytest.fixture
def stage(tmp_path: Path) -> Iterator[Stage]:
    made = Stage(tmp_path)
    yield made
    made.worker._log.close()


def test_the_first_version_starts_a_vhost_and_each_newer_one_replaces_its_rules(stage: Stage) -> None:
    here = replace(B, vhosts=("one",))
    first = version(A, here)
    second = version(replace(A, editor="X"), Client("fr.health.c"), after=first)

    async def play() -> None:
        assert "hubex topology apply" in stage.worker._why["one"]
        await stage.comes(first, "one")
        assert stage.clients() == {"one": [A.id, B.id]}, "the other vhost waits for its own"
        await stage.comes(first, "two")
        session = stage.worker._sessions["one"]
        assert stage.clients()["two"] == [A.id]
        await stage.comes(second)
        assert stage.worker._sessions["one"] is session
        assert stage.clients() == dict.fromkeys(VHOSTS, [A.id, "fr.health.c"])
        assert session.rules.directory.removed == {B.id}

    stage.play(play)
    said = stage.notices("directory_used")
    assert said[0] == f"version 1 of the clients directory, by somebody@here: + client {A.id}, + client {B.id}"
    told = f"~ client {A.id} (editor), - client {B.id}, + client fr.health.c"
    assert said[2:] == [f"version 2 of the clients directory, by somebody@here: {told}"] * 2


def test_of_many_versions_the_last_is_used(stage: Stage) -> None:
    async def play() -> None:
        await stage.comes(version(A), "one")
        link = stage.worker._directory_link("one")
        for number in range(2, 7):
            link._take(replace(version(*(Client(f"c{n}") for n in range(number))), number=number, pack="next"))
        await asyncio.gather(*stage.worker._tasks)
        assert len(stage.clients()["one"]) == 6

    stage.play(play)
    assert len(stage.notices("directory_used")) == 2


def test_another_number_of_shards_ends_the_worker(stage: Stage) -> None:
    """Its supervisor starts it again. Until then the old rules hold."""

    async def play() -> None:
        await stage.comes(version(A))
        assert not stage.worker._stop.is_set()
        await stage.comes(version(A, shards=5), "two")
        assert stage.worker._stop.is_set() and stage.worker._sessions["two"].rules.shards == 8

    stage.play(play)


def test_what_cannot_be_read_changes_nothing(stage: Stage) -> None:
    async def play() -> None:
        link = stage.worker._directory_link("one")
        link._received(b'{"number":1,"key of a newer release":1}')
        assert "a newer release" in stage.worker._why["one"]
        await stage.comes(version(A), "one")
        link._received(b"{}")
        assert stage.clients() == {"one": [A.id]}

    stage.play(play)
    (told,) = stage.notices("directory_unread")
    assert "a newer release" in told and told.endswith("the last version stays in force")


# ---- model packs ----------------------------------------------------------------------------------


def test_a_vhost_gets_the_pack_that_its_version_names(stage: Stage) -> None:
    async def play() -> None:
        await stage.comes(version(A))
        await stage.comes(version(A), "two", pack="v2")
        assert stage.packs() == {"one": "next", "two": "v2"}

    stage.play(play)


def test_new_files_of_a_pack_are_read_at_the_next_sighup_or_version(stage: Stage) -> None:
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
    assert len(stage.notices("pack_differs")) == 2, "the version in force was written with other files"


def test_without_its_pack_a_vhost_does_not_start_and_says_why(stage: Stage) -> None:
    async def play() -> None:
        await stage.comes(version(A), "one", pack="gone")
        assert not stage.clients() and "'gone'" in stage.worker._why["one"]
        await stage.comes(version(A), "one")
        assert stage.packs() == {"one": "next"}

    stage.play(play)


def test_a_pack_that_cannot_be_used_stays_out_and_clients_come_all_the_same(stage: Stage) -> None:
    manifest = json.loads((stage.folder / "packs" / "next" / "manifest.json").read_text("utf-8"))

    async def play() -> None:
        await stage.comes(version(A))
        pack = stage.worker._sessions["one"].rules.pack
        await stage.comes(version(A, B), "one", pack="gone")
        # Each refusal would fail on its way back to its sender.
        stage.manifest(use_cases=[case for case in manifest["use_cases"] if case["root"] != "error"])
        await stage.hangup()
        assert stage.clients()["one"] == [A.id, B.id] and stage.worker._sessions["one"].rules.pack is pack

    stage.play(play)
    gone, *broken = stage.notices("directory_refused")
    assert "'gone'" in gone and "model pack 'next': cannot hold the hub's error reports: $.content[0]" in broken[-1]


def test_an_error_of_our_own_is_told_and_the_old_rules_stay(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    async def play() -> None:
        await stage.comes(version(A))
        monkeypatch.setattr("router.process.worker.rules_of", lambda *_: 1 / 0)
        await stage.comes(version(A, B), "one")
        assert stage.clients()["one"] == [A.id]

    stage.play(play)
    assert stage.notices("directory_refused") == ["internal error: ZeroDivisionError"]


@pytest.mark.parametrize(("url", "recorder"), [("", Recorder), ("http://127.0.0.1:1/v1/traces", TracingRecorder)])
def test_without_a_collector_nothing_of_it_is_in_the_data_path(tmp_path: Path, url: str, recorder: type) -> None:
    worker = Stage(tmp_path, HUBEX_OTLP__URL=url).worker
    assert {type(each) for each in worker._recorders.values()} == {recorder}
    assert (worker._spans is not None) == bool(url)
    if worker._spans is not None:
        worker._spans.close()
    worker._log.close()
