"""Handshakes take turns at a long list (docs/concepts/broker.md#long-revocation-lists)."""

import asyncio
import base64
import re
import ssl
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import accumulate
from typing import NamedTuple

import pytest
from cryptography.hazmat.primitives.serialization import Encoding

from clientlib.connect import BrokerRefusal, Login, connected
from deploy.local.node import Node
from deploy.pki.making import Signer, key_pem, pem
from router.settings.tls import TlsFiles
from tests.support.modules import evaluate, running
from tests.support.revocation import made_list, signed
from tests.support.tls_site import Site
from tests.support.waiting import wait_until

LONG_ENTRIES = 5000
CROWD = 12
NO_TURN = "TLSV1_ALERT_INTERNAL_ERROR"
CHECK = "{public_key, pkix_crls_validate, 3}"
"""The function in which OTP checks a certificate against the lists."""
VERIFY = "{hubex_tls, verify, 3}"
"""The listener's handshakes call this function, and the judge's trials do not."""


class Clients(NamedTuple):
    """An authority with a long list, and two of its clients."""

    authority: Signer
    good: Signer
    stolen: Signer


@pytest.fixture
def clients(site: Site) -> Clients:
    site.trust(authority := signed(None, "CN=long list"))
    good, stolen = (signed(authority, "CN=client") for _ in range(2))
    content = made_list(authority, -1, 99, revoked=[stolen], other_entries=LONG_ENTRIES)
    site.put(authority, 0, content)
    site.wait_in(good)
    return Clients(authority, good, stolen)


@pytest.fixture
def node(site: Site) -> Iterator[Node]:
    """The site's node, with one scheduler."""
    (only,) = site.cluster.nodes
    before = evaluate(only, "erlang:system_flag(schedulers_online, 1)")
    yield only
    evaluate(only, f"erlang:system_flag(schedulers_online, {before})")


@contextmanager
def counted_checks(node: Node) -> Iterator[list[int]]:
    """Trace OTP's checks of clients. After the block, the list says how many ran at each step."""
    trace = (
        f"erlang:trace_pattern({CHECK}, [{{'_', [], [{{return_trace}}]}}], [local]), "
        f"erlang:trace_pattern({VERIFY}, true, [local]), "
        "erlang:trace(new_processes, true, [call, arity, strict_monotonic_timestamp])"
    )
    steps = (
        "{messages, Traced} = process_info(whereis(tracer), messages), "
        f"Clients = [Pid || {{_, Pid, call, {VERIFY}, _}} <- Traced], "
        "Steps = [{element(tuple_size(Each), Each), element(3, Each)} || Each <- Traced, "
        f"element(4, Each) =:= {CHECK}, lists:member(element(2, Each), Clients)], "
        "[Step || {_, Step} <- lists:sort(Steps)]"
    )
    at_once: list[int] = []
    with running(node, "tracer", trace):
        yield at_once
        found = re.findall("call|return_from", evaluate(node, steps))
    at_once += accumulate(1 if step == "call" else -1 for step in found)


@contextmanager
def no_turns(node: Node) -> Iterator[None]:
    with running(node, "suspender", "erlang:suspend_process(whereis(hubex_tls_turns))"):
        yield


def take_turn(client: Signer) -> str:
    """Return the Erlang expression with which a handshake of this client waits for its turn."""
    der = base64.b64encode(client.certificate.public_bytes(Encoding.DER)).decode()
    certificate = f'public_key:pkix_decode_cert(base64:decode("{der}"), otp)'
    return f"hubex_tls:verify({certificate}, valid_peer, [])"


def wait_verdict(site: Site, context: ssl.SSLContext) -> str:
    """Connect until the broker greets the client or calls it revoked, and return which it did."""

    def verdict() -> str | None:
        verdicts = {"": "in", "SSLV3_ALERT_CERTIFICATE_REVOKED": "revoked"}
        return verdicts.get(site.refusal(context))

    return wait_until("the broker has checked the client", verdict)


@pytest.mark.parametrize("schedulers", [1, 2])
def test_a_crowd_is_checked_one_for_each_scheduler_and_its_revoked_clients_stay_out(
    site: Site, clients: Clients, node: Node, schedulers: int
) -> None:
    online = f"min({schedulers}, erlang:system_info(schedulers))"
    evaluate(node, f"erlang:system_flag(schedulers_online, {online})")
    good, stolen = site.context(clients.good), site.context(clients.stolen)
    crowd = [good, good, stolen] * (CROWD // 3)
    with counted_checks(node) as at_once, ThreadPoolExecutor(CROWD) as threads:
        verdicts = list(threads.map(lambda context: wait_verdict(site, context), crowd))
    assert verdicts == ["in", "in", "revoked"] * (CROWD // 3)
    assert len(at_once) >= 2 * CROWD, "each client has a check, which begins and ends"
    assert max(at_once) <= schedulers


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_a_handshake_without_a_turn_is_refused_by_an_alert_that_blames_no_certificate_or_list(
    site: Site, clients: Clients, node: Node, version: ssl.TLSVersion
) -> None:
    # A stray certificate in the chain gives OTP a second path to try, which has no known root.
    stray = signed(signed(None, "CN=unknown"), "CN=long list", is_authority=True)
    contexts = [site.context(clients.good, clients.authority, stray), site.context(clients.stolen)]
    for context in contexts:
        context.maximum_version = version
    assert [wait_verdict(site, context) for context in contexts] == ["in", "revoked"]
    with no_turns(node):
        assert [site.refusal(context) for context in contexts] == [NO_TURN, NO_TURN]
        site.wait_health("UP", "long list")


def test_a_short_list_takes_no_turn_and_the_judge_takes_none_for_a_long_one(
    site: Site, clients: Clients, node: Node
) -> None:
    short, long = signed(None, "CN=short list"), signed(None, "CN=another long list")
    with no_turns(node):
        site.trust(clients.authority, short, long)
        site.put(short, 0, made_list(short, -1, 99, other_entries=1000))
        site.put(long, 0, made_list(long, -1, 99, other_entries=LONG_ENTRIES))
        site.wait_in(signed(short, "CN=client"))
        site.wait_health("UP", "another long list")
        with counted_checks(node) as at_once:
            assert not site.gets_in(clients.good)
    assert not at_once, "the list is not read without a turn"


def test_the_next_handshake_gets_a_turn_after_the_process_that_gives_them_has_ended(
    site: Site, clients: Clients, node: Node
) -> None:
    evaluate(node, "exit(whereis(hubex_tls_turns), kill)")
    assert wait_verdict(site, site.context(clients.stolen)) == "revoked"
    site.wait_in(clients.good)


@pytest.mark.parametrize(
    "then",
    ["timer:sleep(infinity)", "(fun Spin() -> Spin() end)()"],
    ids=["it waits for ever", "it computes for ever"],
)
def test_a_handshake_that_stalls_loses_its_turn(
    site: Site, clients: Clients, node: Node, then: str
) -> None:
    with running(node, "stalled", take_turn(clients.good), then):
        site.wait_in(clients.good)


def test_the_newest_waiting_handshake_gets_the_next_turn(clients: Clients, node: Node) -> None:
    ask = f"spawn(fun() -> {take_turn(clients.good)}, Test ! {{turn, N}} end)"
    is_queued = "process_info(Giver, message_queue_len) >= {message_queue_len, N}"
    wait = f"(fun Wait() -> {is_queued} orelse Wait() end)()"
    order = evaluate(
        node,
        "{Test, Giver} = {self(), whereis(hubex_tls_turns)}, erlang:suspend_process(Giver), "
        f"[begin {ask}, {wait} end || N <- [1, 2, 3]], erlang:resume_process(Giver), "
        "[receive {turn, Each} -> Each end || _ <- [1, 2, 3]]",
    )
    assert order == "[3,2,1]"


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_the_hubs_own_tools_take_a_refusal_for_lack_of_a_turn_as_transient(
    site: Site, clients: Clients, node: Node, version: ssl.TLSVersion
) -> None:
    class Files(TlsFiles):
        def context(self) -> ssl.SSLContext:
            context = super().context()
            context.maximum_version = version
            return context

    file = site.folder / "own.pem"
    file.write_bytes(pem(clients.good.certificate) + key_pem(clients.good.key))
    files = Files("a test's certificate", str(site.authority.bundle), str(file))
    login = Login(site.cluster.address, site.cluster.amqp_port, "/", "client", "", tls=files)

    async def connect() -> None:
        async with connected(login):
            pass

    with no_turns(node), pytest.raises(BrokerRefusal) as refusal:
        asyncio.run(connect())
    assert not refusal.value.is_final, refusal.value
