"""Programs outside the router keep their work until the broker has confirmed their publish.

No router runs. The kit's clients and `hubex parked replay` have such tests in `../interfaces/`.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from clientlib import send
from clientlib.connect import BrokerRefusal, watch_login
from clientlib.inboxes import Inboxes, Received
from clientlib.receive import receive
from deploy.local import LocalCluster
from router import names
from router.core.directory.clients import Client
from router.core.protocol.overdue import Overdue, Reason
from router.settings.config import Config, load_config
from router.tasks import RestartedParts, until_one_ends
from tests.support.amqp import Properties
from tests.support.hub import A, B, Hub, removed_afterwards
from tests.support.messages import encoded, message
from tests.support.unconfirmed import Fault, with_nack_and_no_answer
from tests.support.waiting import PATIENCE_SECONDS, wait_until
from tests.unit.watch.making import event, take
from watch.process.store import Store
from watch.status import notices
from web.sandbox.messages.store import MessageStore
from web.sandbox.recette.play import Editor
from web.sandbox.recette.remote import Remote
from web.sandbox.robot.partner import Robots
from web.shared.failures import log_failure
from web.shared.parties import Parties

pytestmark = pytest.mark.ci

READER = Client(B, test=True)
VHOST = "unconfirmed"


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    ihm = {"vhosts": [VHOST], "robots": [READER.id]}
    made = Hub(cluster, tmp_path_factory.mktemp(VHOST), (READER,), vhost=VHOST, ihm=ihm)
    with made, removed_afterwards(made):
        made.apply()
        yield made


async def recv_with_ack(config: Config) -> None:
    await receive(config, READER.id, print, ack=True)


async def robot(config: Config) -> None:
    parts = RestartedParts(log_failure)
    with closing(MessageStore(config.ihm.file)) as message_store:
        await Robots(Parties(config, parts), message_store, parts).run()


class EditorWithoutRun(Editor):
    """The software of `hubex recette play` while no run is open: it only acknowledges."""

    async def _send_what_is_awaited(self, client: Client) -> None:
        await asyncio.Future()


async def recette_play(config: Config) -> None:
    never_called = Remote("http://127.0.0.1:1/#token", READER.id, print)
    await EditorWithoutRun(config, never_called, None, print, print).play(READER.id)


@with_nack_and_no_answer
@pytest.mark.parametrize("reader", [recv_with_ack, robot, recette_play])
def test_a_reader_leaves_a_case_in_its_inbox_if_its_acknowledgement_is_not_confirmed(
    hub: Hub,
    monkeypatch: pytest.MonkeyPatch,
    reader: Callable[[Config], Awaitable[None]],
    fault: Fault,
) -> None:
    came_again = asyncio.Event()
    read_next = Inboxes.next

    async def read_and_note_redelivery(inboxes: Inboxes) -> Received:
        received = await read_next(inboxes)
        if received.redelivered:
            came_again.set()
            await asyncio.Future()  # The reader needs no second attempt.
        return received

    async def read_until_redelivery() -> None:
        async with asyncio.timeout(PATIENCE_SECONDS):
            await until_one_ends(reader(load_config(hub.config, {})), came_again.wait())

    monkeypatch.setattr(Inboxes, "next", read_and_note_redelivery)
    monkeypatch.setattr(send, "CONFIRM_TIMEOUT_SECONDS", 1)
    inbox = READER.inbox("message")
    hub.admin.call("queue_purge", queue=inbox)
    hub.admin.publish("", inbox, encoded(message(A, READER.id)), Properties(delivery_mode=2))
    assert hub.admin.confirm()

    with fault(hub, READER.dispatch_queue):
        asyncio.run(read_until_redelivery())
    assert came_again.is_set()
    wait_until("the case is back in the inbox", lambda: hub.admin.depth(inbox) == 1)


@with_nack_and_no_answer
def test_the_watch_counts_a_sender_as_notified_only_once_its_request_is_confirmed(
    hub: Hub, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, fault: Fault
) -> None:
    login = watch_login(load_config(hub.config, {}))
    with closing(Store(tmp_path / "watch.sqlite", may_create=True)) as store:
        take(store, event("late", vhost=VHOST))
        (late,) = store.waiting.all()
        requests = [(late, Overdue(late.id, late.sender, late.recipient, Reason.NOT_CONNECTED))]

        def request_notice() -> None:
            asyncio.run(notices.publish_requests(login, requests, store.waiting, Counter()))

        with fault(hub, names.OVERDUE), monkeypatch.context() as patched:
            patched.setattr(notices, "RPC_TIMEOUT_SECONDS", 1)
            with pytest.raises(BrokerRefusal):
                request_notice()
        assert [each.is_told for each in store.waiting.all()] == [False]

        request_notice()
        assert [each.is_told for each in store.waiting.all()] == [True]
