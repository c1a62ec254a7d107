"""The rules that a worker makes of a version of the clients directory."""

import asyncio
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from router.core.clients import Client
from router.core.sharing import Policy, Refused, SharingRule
from router.core.version import Former, Version
from router.process import worker as module
from router.process.all_rules import rules_of
from router.process.worker import Worker
from router.settings.config import Config
from tests.unit.router.core.making import pack

NOW = datetime(2025, 6, 15, tzinfo=UTC)


def test_the_groups_of_a_removed_client_still_confine_what_it_has_sent() -> None:
    gone, other, recipient = Client("fr.a", groups=("g",)), Client("fr.b", groups=("g",)), Client("fr.health.c")
    sharing = Policy(rule=(SharingRule("no", False, senders=("group:g",)),))
    version = Version(
        number=2, by="me", at=NOW, shards=4, pack="v3", pack_sha256="", clients=(other, recipient), sharing=sharing,
        former=(Former(gone, NOW),),
    )  # fmt: skip
    made = rules_of(Config(), "v", version, pack())
    assert (made.shards, made.directory.removed) == (4, {gone.id})
    for sender in (gone.id, other.id):
        assert made.sharing.refused(sender, sender, recipient.id, recipient.id, ("RC-EDA",), False) == Refused(
            "no", "RC-EDA"
        )


def test_another_number_of_shards_ends_the_worker_before_anything_else(monkeypatch: pytest.MonkeyPatch) -> None:
    """Until then it takes what lies in its new shard for a copy that went astray, and lets go of it."""
    monkeypatch.setattr(module, "rules_of", lambda *_: pytest.fail("rules are made first"))
    monkeypatch.setattr(Worker, "_notice", lambda *_: None)
    worker = object.__new__(Worker)  # all that it has beside the directory is left out
    worker._use_lock, worker._stop = asyncio.Lock(), asyncio.Event()
    worker._sessions = {"v": SimpleNamespace(rules=SimpleNamespace(shards=8))}  # type: ignore[dict-item]
    worker._versions, worker._using = {"v": Version(number=2, by="me", at=NOW, shards=4, pack="v3", pack_sha256="")}, {}
    asyncio.run(worker._use("v"))
    assert worker._stop.is_set()
