"""A client whose connections the hub has begun to hold is never left blocked."""

import asyncio
from types import SimpleNamespace
from unittest.mock import Mock

from router.core.directory.clients import Client
from tests.support.recette import EDITOR, NOW, case_of, new_run
from web.sandbox.recette import transitions
from web.sandbox.recette.cutting import Cutting


def test_a_client_that_leaves_the_directory_during_its_hold_is_released() -> None:
    run = new_run(case_of(("receive", "chest-case"), cut=True))
    transitions.begin(run, 0, NOW)
    client = Client(EDITOR, test=True)
    cutter = Mock()
    runner = Mock(**{"store.run.return_value": run})

    async def named(_: str) -> SimpleNamespace | None:
        return None if cutter.hold.called else SimpleNamespace(client=client, playable=True)

    async def play() -> None:
        parties = Mock(named=named, content=Mock(clients=[client]))
        await Cutting(cutter, runner, parties, Mock(), Mock())._play(run)

    asyncio.run(play())
    cutter.release.assert_called_once_with(client, run.vhost)
    cutter.cut_while_answering.assert_not_called()
    runner.close_unfinished.assert_called_once_with(run, "ClientError")
