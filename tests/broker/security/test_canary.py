"""No value of a message reaches anything that the hub writes: a canary in every field of bodies and
properties, while the hub forwards, refuses, parks, fails and crashes; then every file, page and
word of it is searched.

What a log line may tell of a message (its ids, both parties, the key) is left out: that is the law
of the log. A sentence in the place of an id is searched for too.
"""

import re
import struct
from collections.abc import Iterator
from copy import deepcopy
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from bench.resource_usage import tree
from deploy.local import LocalCluster
from router import names
from tests.support.amqp import Closed, Properties, RawProperties
from tests.support.hub import A2, CLIENTS, FENCE, A, B, Hub, removed_afterwards, wait_until
from tests.support.messages import Body, encoded, inner
from tests.support.party import Party
from tests.support.sabotage.leaky import DEATH, HANG, IN_A_CALLBACK, IN_A_DECISION
from validators import Pack

pytestmark = pytest.mark.ci

CANARY = re.compile(rb"canary[0-9]{4}|74093[0-9]{3}")
TOLD_BY_LAW = ("distributionID", "messageId", "caseId", "senderID", "explicitAddressValue")
"""The ids and parties, by which operators find a message (docs/concepts/threat-model.md): they may
be logged."""
HEADERS_FLAG = 1 << 13
"""Of AMQP's basic properties: headers alone."""
INTERNAL_ERROR = 541
STRANGER = "fr.health.stranger"

_numbers = count(1)


def canary() -> str:
    return f"canary{next(_numbers):04d}"


def leaves(value: Any) -> Iterator[tuple[Any, Any]]:
    """(container, key) of every plain value but those that may be told."""
    for key, inside in value.items() if isinstance(value, dict) else enumerate(value):
        if isinstance(inside, dict | list):
            yield from leaves(inside)
        elif key not in TOLD_BY_LAW:
            yield value, key


def spoil(value: Any) -> Any:
    """A canary in the place of a value, of its own type."""
    return 74_093_000 + next(_numbers) % 1000 if isinstance(value, int | float) else canary()


def spoiled(body: Body) -> Body:
    """Canaries everywhere: nothing valid is left."""
    body = deepcopy(body)
    for container, key in list(leaves(body)):
        container[key] = spoil(container[key])
    return body


def valid(body: Body, pack: Pack) -> Body:
    """Canaries wherever the models allow any text, in XML too: there `language` is a code."""
    body = deepcopy(body)
    found = 0
    for container, key in list(leaves(body)):
        if key == "language":
            continue
        before, container[key] = container[key], spoil(container[key])
        if pack.validate_message(encoded(body)).faults:
            container[key] = before
        else:
            found += 1
    assert found > 10, "the message has hardly a free field: another one tells more"
    return body


def properties() -> dict[str, Any]:
    """Everything that a client may set and the hub does not read."""
    return {
        "headers": {
            f"x-{canary()}": canary(),
            "table": {"list": [canary(), {"deep": canary()}]},
            "x-death": canary(),
        },
        "message_id": canary(),
        "correlation_id": canary(),
        "reply_to": canary(),
        "type": canary(),
        "app_id": canary(),
        "content_encoding": canary(),
    }


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    """All its files are below its folder. Its bugs sleep until a message names one."""
    folder = tmp_path_factory.mktemp("hub")
    (folder / "tmp").mkdir()
    clients = [client for client in CLIENTS if client.id in (A, A2, B, FENCE)]
    with (
        pytest.MonkeyPatch.context() as environment,
        Hub(cluster, folder, clients, vhost="canary", workers={"count": 1}) as made,
        removed_afterwards(made),
    ):
        environment.setenv("TMPDIR", str(folder / "tmp"))
        made.apply()
        made.start(sabotage="leaky")
        yield made


def searched(hub: Hub, **more: str) -> int:
    """Everything that the hub and its broker have written, and say now; how many places that were.
    Fails at the first canary.
    """
    written = (*hub.folder.rglob("*"), *(hub.cluster.nodes[0].folder / "log").rglob("*"))
    places = {str(path): path.read_bytes() for path in written if path.is_file()}
    places |= {path: hub.get(path)[1].encode() for path in ("/metrics", "/readyz", "/livez")}
    places |= {name: text.encode() for name, text in more.items()}
    for command in (("parked", "list"), ("schemas", "list")):
        done = hub.hubex(*command, "--config", str(hub.config))
        places[" ".join(command)] = (done.stdout + done.stderr).encode()
    for name, content in places.items():
        found = CANARY.search(content)
        assert found is None, f"{name}: {content[max(0, found.start() - 300) : found.end() + 50]!r}"
    return len(places)


def test_the_canary_helper_plants_detectable_markers_in_payload_values_but_not_in_the_sender_id(
    tmp_path: Path,
) -> None:
    body = spoiled({"a": [{"b": "x", "c": 1}], "senderID": "s"})
    assert len(CANARY.findall(encoded(body))) == 2 and body["senderID"] == "s"


def test_no_payload_leaks_to_logs_when_a_message_is_forwarded_refused_or_parked(hub: Hub) -> None:
    a, a2, b = hub.party(A), hub.party(A2), hub.party(B)
    told: list[str] = []

    def refused(payload: bytes, code: int, **more: Any) -> None:
        a.send(payload, key=a.key("message"), **properties() | more)
        told.append(a.report(code)["errorCause"])

    case = valid(a.message(a2), hub.pack)
    a.send(case, **properties())
    a2.receives(encoded(case))
    to_b = valid(a.message(b), hub.pack)
    a.send(to_b, **properties())  # converted
    assert CANARY.search(b.take("message").body)
    xml = hub.pack.xml.write_message(encoded(case))
    sentence = sentences_for_ids(hub)
    everywhere = encoded(spoiled(a.message(a2)))
    refused(everywhere, 300)
    refused(everywhere[:-30], 102)
    refused(xml.replace(b">Actual<", b">canary0000<"), 300, content_type="application/xml")
    refused(xml[:-30], 300, content_type="application/xml")
    refused(everywhere, 101, content_type=f"text/{canary()}")
    refused(encoded(case), 100, delivery_mode=1)
    refused(encoded(case), 200, headers={"CC": [a.key("ack")]})
    refused(encoded(case | {"distributionID": f"{A2}_1"}), 300)
    refused(encoded(valid(a.message("fr.nobody"), hub.pack)), 501)
    hub.admin.publish(
        "hubsante",
        f"{STRANGER}.out.message",
        everywhere,
        Properties(content_type="application/json", **properties()),
    )
    assert hub.admin.confirm()
    parked = hub.wait_event("parked", client=STRANGER)
    assert CANARY.search(str(parked).encode()) is None
    hub.nothing_waits()
    (name,) = (
        line.split()[0]
        for line in hub.hubex("parked", "list", "--config", str(hub.config)).stdout.splitlines()
        if STRANGER in line
    )
    shown = hub.hubex("parked", "show", name, "--config", str(hub.config))
    traced = hub.hubex("trace", sentence, "--config", str(hub.config))
    assert traced.returncode == 0 and "forwarded and confirmed" in traced.stdout
    assert searched(hub, shown=shown.stdout, traced=traced.stdout, causes="\n".join(told)) > 10


def sentences_for_ids(hub: Hub) -> str:
    """Valid messages with text where an id or a party is due, forwarded, answered and refused:
    their sender alone is told. The first one's distributionID.
    """
    a, a2 = hub.party(A), hub.party(A2)
    sentence = f"{A}_M. {canary()}, douleur thoracique"
    body = a.message(a2) | {"distributionID": sentence}
    inner(body)["messageId"] = sentence
    a.send(body)
    a2.receives(encoded(body))
    a2.send(a2.message(a, "Ack", about=sentence))
    assert CANARY.search(a.take("ack").body)
    a.send(body, delivery_mode=1)
    a.reported(100, sentence)
    a.send(a.message(f"fr.health.M. {canary()}"))
    a.report(501)
    return sentence


def test_no_payload_leaks_to_the_broker_log_when_a_channel_crashes(hub: Hub) -> None:
    """A header of no known type crashes the channel's process, which tells its last message and its
    state: the log says what crashed, and no binary, in which a header's value may stand as numbers
    too.
    """
    a, log = hub.party(A), hub.cluster.nodes[0].folder / "log" / "node.log"
    before = log.stat().st_size
    unknown = b"\x01aQ" + canary().encode()
    a.amqp.publish(
        names.ENTRANCE,
        a.key("message"),
        encoded(spoiled(a.message(A2))),
        RawProperties(struct.pack(">HI", HEADERS_FLAG, len(unknown)) + unknown),
    )
    with pytest.raises(Closed) as refused:
        a.amqp.confirm()
    a.close()
    assert refused.value.code == INTERNAL_ERROR
    for said in (
        b"Last message in was",
        b"initial call: rabbit_channel:init/1",
        b"Error on AMQP connection",
    ):
        wait_until(
            f"the broker's log says {said!r}", lambda said=said: said in log.read_bytes()[before:]
        )
    assert re.findall(rb"<<(?!\.\.\. \(left out\)).{,80}", log.read_bytes()[before:]) == []
    assert searched(hub) > 10


def strike(party: Party, recipient: Party, pack: Pack, bug: bytes) -> str:
    """Sends a message that meets a bug of the leaky router; its id."""
    body = valid(party.message(recipient), pack)
    body["descriptor"]["explicitAddress"]["explicitAddressScheme"] = f"{canary()} {bug.decode()}"
    party.send(body, **properties())
    return str(body["distributionID"])


def test_no_payload_leaks_to_logs_when_a_worker_raises_or_crashes(hub: Hub) -> None:
    assert hub.process is not None
    for worker in tree(hub.process.pid)[1:]:
        limits = Path(f"/proc/{worker.pid}/limits").read_text()
        assert re.search(r"Max core file size\s+[01]\s+[01]\s", limits), limits
    a, a2, fence = hub.party(A), hub.party(A2), hub.party(FENCE)
    strike(a, a2, hub.pack, IN_A_DECISION)
    a.report(500, "internal_error")
    failed = hub.wait_event("notice", name="internal_error")["facts"]
    assert failed["error"] == "Leak" and failed["place"].startswith("careless:")
    strike(a, a2, hub.pack, IN_A_CALLBACK)
    a2.take("message")
    told = wait_until(
        "the failed callback is told", lambda: hub.events("notice", name="internal_error")[1:]
    )
    assert told[0]["facts"]["error"] == "Leak" and told[0]["facts"]["place"].startswith("consumed:")
    for bug, notice in ((DEATH, "worker_ended"), (HANG, "worker_hangs")):
        strike(a, a2, hub.pack, bug)
        a2.take("message")
        hub.wait_event("notice", name=notice)
    assert b"careless" in hub.output.read_bytes(), "the hung worker showed where it stood"
    hub.wait_ready()
    assert a.send(a.message(fence)) == fence.take("message").body
    assert hub.stop() == 0
    assert searched(hub) > 10
