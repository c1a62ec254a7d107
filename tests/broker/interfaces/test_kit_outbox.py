"""The outbox of the kit's clients: its order (docs/protocol.md#order), and foreign files in it.

No router runs, so a client's dispatch queue shows all that the client has published, in order.
"""

import itertools
import json
import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from router.names import dispatch_queue
from tests.support.hub import A, Hub, removed_afterwards
from tests.support.kit import SECONDS, Kit, Program, put, replace_once, with_each_client
from tests.support.messages import Body, encoded, inner, message, position
from tests.support.unconfirmed import storing_nothing
from tests.support.waiting import wait_until

pytestmark = with_each_client

NOT_UTF8: Final = b"\0\0\0\1\xff"
POSITION_OUTBOX: Final = "positions-a-envoyer"


@pytest.fixture(scope="module")
def hub(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    folder = tmp_path_factory.mktemp("kit")
    with (
        Hub(tls_cluster, folder, [Client(A, test=True)], vhost="kit-outbox") as made,
        removed_afterwards(made),
    ):
        made.apply()
        yield made


@pytest.fixture(autouse=True)
def empty_dispatch_queue(hub: Hub, kit: Kit) -> None:
    hub.admin.call("queue_purge", queue=dispatch_queue(kit.id))


def labelled(label: str, body: bytes) -> bytes:
    """Write a label into a message's `senderID`, which the client keeps and its RC-REF repeats."""
    return re.sub(rb'(senderID(?:":"|>))[^"<]+', rb"\1label:" + label.encode(), body, count=1)


def published_labels(hub: Hub, kit: Kit, count: int) -> list[str]:
    """Take the next messages that the client has published, and return their labels."""
    taken = hub.admin.take_many(dispatch_queue(kit.id), count, SECONDS)
    found = (re.search(r"label:([\w-]+)", each.body.decode()) for each in taken)
    return [each[1] if each else "no label" for each in found]


def leave_file(kit: Kit, path: str, body: bytes) -> Path:
    """Write a file into the client's folder `boite/`, as another program would."""
    file = kit.folder / "boite" / path
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(body)
    return file


def labelled_position(label: str) -> bytes:
    return labelled(label, encoded(position(A, A)))


def labelled_case(label: str) -> bytes:
    return labelled(label, encoded(message(A, A)))


def labelled_positions(count: int) -> dict[str, bytes]:
    """Return positions by their labels, which sort in the same order."""
    labels = [f"position-{number:03}" for number in range(count)]
    return {label: labelled_position(label) for label in labels}


def leave_files(kit: Kit, folder: str, bodies: dict[str, bytes]) -> None:
    for name, body in bodies.items():
        leave_file(kit, f"{folder}/{name}", body)


def announce_publishes(kit: Kit) -> None:
    """Make the client say `begins` before each publish."""
    replace_once(kit.source, r"(?m)^( +)channel\.(basic_?)?[pP]ublish", r'\1say("begins");\n\g<0>')


def batch_sizes(program: Program) -> list[int]:
    """Return how many messages the client has published before each wait for confirms."""
    words = re.findall(r"(?m)^(begins|envoyé)", "\n".join(program.said("")))
    return [len(list(run)) for word, run in itertools.groupby(words) if word == "begins"]


@contextmanager
def awaiting_confirm(
    hub: Hub, kit: Kit, stack: ExitStack, folder: str, bodies: dict[str, bytes]
) -> Iterator[Program]:
    """Run the client until `stack` closes, and give it these files to send, all at once.

    During the block, the client has begun to publish them and gets no confirm. It has sent its
    sample before, because the broker nacks a channel's first publish to a queue that stays
    suspended for 15 s. Later publishes wait for as long as it takes.
    """
    replace_once(kit.source, r"(CONFIRM_\w+ = )30", r"\g<1>600")
    announce_publishes(kit)
    leave_files(kit, "staged", bodies)
    program = stack.enter_context(kit.run())
    program.wait("envoyé")
    hub.admin.call("queue_purge", queue=dispatch_queue(kit.id))
    begun = len(program.said("begins"))
    with storing_nothing(hub, dispatch_queue(kit.id)):
        (kit.folder / "boite" / "staged").replace(kit.folder / "boite" / folder)
        program.wait("begins", begun + 1)
        yield program


@contextmanager
def nacking_above(hub: Hub, kit: Kit, size: int) -> Iterator[None]:
    """Make the broker nack the client's messages of more bytes, and confirm its small ones.

    The nacks come from a second queue, so the dispatch queue still stores every message.
    """
    api, queue = hub.management, "test.small"
    limit = {"x-queue-type": "classic", "x-max-length-bytes": size, "x-overflow": "reject-publish"}
    api.put("queues", hub.vhost, queue, body={"durable": True, "arguments": limit})
    try:
        api.post("bindings", hub.vhost, "e", "hubsante", "q", queue, body={"routing_key": kit.id})
        yield
    finally:
        api.delete("queues", hub.vhost, queue)


def json_envelope(*contents: Body) -> bytes:
    return encoded(message(A, A) | {"content": list(contents)})


def xml_envelope(kit: Kit, *models: str) -> bytes:
    """Return one envelope with the contents of the kit's samples of these models."""
    content = re.compile(rb"(?s)<contentObject.*</contentObject>")
    samples = [(kit.folder / "exemples" / f"{model}.xml").read_bytes() for model in models]
    before, after = content.split(samples[0])
    return before + b"".join(content.findall(sample)[0] for sample in samples) + after


def mixed_messages(kit: Kit) -> dict[str, bytes]:
    """Return messages by their labels. A label begins with `position` if its message must wait."""
    (geo_pos,) = position(A, A)["content"]
    geo_res = json.loads(json.dumps(geo_pos).replace("geoPositionsUpdate", "geoResourcesDetails"))
    (case,) = message(A, A)["content"]
    two_use_cases = message(A, A)
    inner(two_use_cases).update(inner(position(A, A)))
    with_prefix = xml_envelope(kit, "GEO-POS")
    with_prefix = with_prefix.replace(b"<geoPos", b"<!-- a comment --><?an instruction?><g:geoPos")
    with_prefix = with_prefix.replace(b"Update xmlns=", b"Update xmlns:g=")
    with_prefix = with_prefix.replace(b"</geoPos", b"</g:geoPos")
    bodies = {
        "position-json": json_envelope(geo_pos),
        "position-xml": xml_envelope(kit, "GEO-POS"),
        "case-json": json_envelope(case),
        "position-and-details-json": json_envelope(geo_pos, geo_res),
        "position-and-details-xml": xml_envelope(kit, "GEO-POS", "GEO-RES"),
        "mixed-json": json_envelope(geo_pos, case),
        "mixed-xml": xml_envelope(kit, "GEO-POS", "RC-EDA"),
        "request-xml": xml_envelope(kit, "GEO-REQ"),
        "position-with-prefix-xml": with_prefix,
        "no-content": json_envelope(),
        "unknown-content": json_envelope(geo_pos, {"otherContent": {}}),
        "no-use-case": json_envelope({"jsonContent": {"embeddedJsonContent": {"message": {}}}}),
        "two-use-cases": encoded(two_use_cases),
        "status-xml": xml_envelope(kit, "RS-SR"),
    }
    return {label: labelled(label, body) for label, body in bodies.items()}


def with_positions_last(labels: list[str]) -> list[str]:
    return sorted(labels, key=lambda label: label.startswith("position"))


def test_an_example_client_sends_its_positions_last_and_all_else_in_order(
    hub: Hub, kit: Kit
) -> None:
    """A position that already lies among the outbox's other messages keeps its place."""
    leave_file(kit, "a-envoyer/1700000000000-000000000", labelled_position("old"))
    messages = mixed_messages(kit)
    for label, body in messages.items():
        (kit.folder / label).write_bytes(body)
    expected = ["old", *with_positions_last(list(messages))]
    with kit.run(*messages):
        assert published_labels(hub, kit, len(expected)) == expected


def test_an_example_client_answers_a_new_case_before_the_positions_that_already_wait(
    hub: Hub, kit: Kit
) -> None:
    """The messages arrive while 100 own positions wait for their confirms, and two more behind."""
    own = labelled_positions(102)
    on_the_line, waiting = list(own)[:100], list(own)[100:]
    # The client names its own files after the time, and these must sort before them.
    files = {f"0-{label}": body for label, body in own.items()}
    received = mixed_messages(kit)
    expected = [*on_the_line, *with_positions_last([*waiting, *received])]
    with ExitStack() as stack:
        with awaiting_confirm(hub, kit, stack, POSITION_OUTBOX, files) as program:
            for body in (*received.values(), encoded(message(A, A, "Ack", about="the last"))):
                put(hub, f"{kit.id}.message", body)
            program.wait("acquitté the last")
        assert published_labels(hub, kit, len(expected)) == expected


def test_an_example_client_sends_100_positions_in_a_batch_and_each_new_case_alone_and_first(
    hub: Hub, kit: Kit
) -> None:
    own = labelled_positions(250)
    cases = {label: labelled_case(label) for label in ("case-1", "case-2")}
    expected = [*list(own)[:100], *cases, *list(own)[100:]]
    with ExitStack() as stack:
        with awaiting_confirm(hub, kit, stack, POSITION_OUTBOX, own) as program:
            leave_files(kit, "a-envoyer", cases)
            assert kit.count(POSITION_OUTBOX) == len(own)
        program.wait("envoyé", 1 + len(expected))
        assert batch_sizes(program)[1:] == [100, 1, 1, 100, 50]
    assert published_labels(hub, kit, len(expected)) == expected
    assert kit.count(POSITION_OUTBOX) == 0


def test_an_example_client_ends_a_batch_once_it_has_256_kib(hub: Hub, kit: Kit) -> None:
    """The last position is larger than that by itself."""
    sizes_kib = (100, 100, 100, 200, 100, 300)
    own = labelled_positions(len(sizes_kib))
    for (label, body), size_kib in zip(own.items(), sizes_kib, strict=True):
        own[label] = body.ljust(size_kib * 1024)
    with ExitStack() as stack:
        with awaiting_confirm(hub, kit, stack, POSITION_OUTBOX, own) as program:
            assert kit.count(POSITION_OUTBOX) == len(own)
        program.wait("envoyé", 1 + len(own))
        assert batch_sizes(program)[1:] == [3, 2, 1]
    assert published_labels(hub, kit, len(own)) == list(own)


def test_an_example_client_sends_a_case_that_its_last_listing_missed_before_later_cases(
    hub: Hub, kit: Kit
) -> None:
    """A listing can miss a file that is being added, and still show a later one."""
    listed = {label: labelled_case(label) for label in ("case-1", "case-3")}
    own = labelled_positions(1)
    with ExitStack() as stack:
        with awaiting_confirm(hub, kit, stack, "a-envoyer", listed):
            leave_files(kit, POSITION_OUTBOX, own)
            leave_file(kit, "a-envoyer/case-2", labelled_case("case-2"))
        assert published_labels(hub, kit, 4) == ["case-1", "case-2", "case-3", *own]


def test_an_example_client_keeps_a_whole_batch_after_one_nack_and_sends_it_again_in_order(
    hub: Hub, kit: Kit
) -> None:
    own = labelled_positions(3)
    own["position-001"] = own["position-001"].ljust(200_000)
    leave_files(kit, POSITION_OUTBOX, own)
    with ExitStack() as stack:
        with nacking_above(hub, kit, 100_000):
            program = stack.enter_context(kit.run("exemples/RC-EDA.xml"))
            program.wait("envoyé")
            program.wait("reconnexion (envoi", 2)
            assert kit.count(POSITION_OUTBOX) == len(own)
        program.wait("envoyé", 1 + len(own))
    assert kit.count(POSITION_OUTBOX) == 0
    labels = published_labels(hub, kit, hub.admin.depth(dispatch_queue(kit.id)))
    assert labels[-len(own) :] == list(own)


def test_an_example_client_sends_the_other_positions_once_and_in_order_after_files_are_deleted(
    hub: Hub, kit: Kit
) -> None:
    """One file is deleted while it waits for its confirm, and one before its batch."""
    own = labelled_positions(103)
    expected = [label for label in own if label != "position-101"]
    with ExitStack() as stack:
        with awaiting_confirm(hub, kit, stack, POSITION_OUTBOX, own):
            for label in ("position-000", "position-101"):
                (kit.folder / "boite" / POSITION_OUTBOX / label).unlink()
        assert published_labels(hub, kit, len(expected)) == expected


def test_an_example_client_ends_a_batch_before_an_unreadable_position_and_then_names_it(
    hub: Hub, kit: Kit
) -> None:
    own = labelled_positions(4) | {"position-002": NOT_UTF8}
    with ExitStack() as stack:
        with awaiting_confirm(hub, kit, stack, POSITION_OUTBOX, own) as program:
            assert kit.count(POSITION_OUTBOX) == len(own)
        errors = program.wait(f"reconnexion (envoi, {hub.vhost}) : fichier illisible")
        assert "position-002" in errors[0]
        assert batch_sizes(program)[1:] == [2] and kit.count(POSITION_OUTBOX) == 2
        (kit.folder / "boite" / POSITION_OUTBOX / "position-002").unlink()
        assert published_labels(hub, kit, 3) == ["position-000", "position-001", "position-003"]


def test_an_example_client_ignores_hidden_files_in_its_outbox_and_in_its_reminder(kit: Kit) -> None:
    folders = ("a-envoyer", POSITION_OUTBOX, "sans-acquittement")
    hidden = [leave_file(kit, f"{folder}/.DS_Store", NOT_UTF8) for folder in folders]
    leave_file(kit, "sans-acquittement/a", b"awaited")
    with kit.run("exemples/RC-EDA.xml", "exemples/GEO-POS.xml") as program:
        program.wait("envoyé", 2)
        assert program.said("sans acquittement")[0] == "awaited"
        assert program.said("rappel impossible") == []
    assert all(file.exists() for file in hidden)


def test_an_example_client_names_an_unreadable_file_and_sends_nothing_past_it(
    hub: Hub, kit: Kit
) -> None:
    replace_once(kit.source, r"2 \* pause", "pause")  # The pause between attempts stays short.
    bodies = (b"Dupont" + NOT_UTF8, b"", b"Dupont", b'{"name": "Dupont', b"{} Dupont", b"<")
    files = [leave_file(kit, f"a-envoyer/0-{index}.tmp", body) for index, body in enumerate(bodies)]
    with kit.run() as program:

        def wait_until_named(file: Path) -> None:
            error = f"reconnexion (envoi, {hub.vhost}) : fichier illisible"
            wait_until(f"it names {file}", lambda: file.name in str(program.said(error)), SECONDS)

        for file in files:
            wait_until_named(file)
            assert program.said("envoyé") == []
            file.unlink()
        program.wait("envoyé")
        assert "Dupont" not in str(program.said(""))


def test_an_example_clients_reminder_names_an_unreadable_file_and_shows_the_others(
    kit: Kit,
) -> None:
    leave_file(kit, "sans-acquittement/Thumbs.db", NOT_UTF8)
    leave_file(kit, "sans-acquittement/a-folder/file", b"")
    leave_file(kit, "sans-acquittement/b", b"awaited")
    with kit.run() as program:
        program.wait("sans acquittement awaited")
        about_file, about_folder, *_ = program.said("rappel impossible")
        assert "Thumbs.db" in about_file and "a-folder" in about_folder
        program.wait("envoyé")
