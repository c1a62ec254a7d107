"""The outbox of the kit's clients: its order (docs/protocol.md#order), and foreign files in it.

No router runs, so a client's dispatch queue shows all that the client has published, in order.
"""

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
from tests.support.unconfirmed import nacking, storing_nothing
from tests.support.waiting import wait_until

pytestmark = with_each_client

NOT_UTF8: Final = b"\0\0\0\1\xff"
POSITION_OUTBOX: Final = "positions-a-envoyer"
ANNOUNCED_LISTINGS: Final = {
    "client.py": (r"def files\(folder\):", r'\g<0>\n    say(f"lists {folder.name}")'),
    "client.js": (r"function files\(folder\) {", r'\g<0> say("lists " + basename(folder));'),
    "Client.java": (r"files\(Path folder\) .*{", r'\g<0> say("lists " + folder.getFileName());'),
}
"""The replacement that makes each client name a folder whenever it lists that folder."""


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
    labels = []
    for _ in range(count):
        arrived = hub.admin.take(dispatch_queue(kit.id), SECONDS)
        assert arrived is not None, labels
        labels.append(re.findall(r"label:([\w-]+)", arrived.body.decode())[0])
    return labels


def leave_file(kit: Kit, path: str, body: bytes) -> Path:
    """Write a file into the client's folder `boite/`, as another program would."""
    file = kit.folder / "boite" / path
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(body)
    return file


def labelled_position(label: str) -> bytes:
    return labelled(label, encoded(position(A, A)))


def write_own_positions(kit: Kit, count: int) -> list[str]:
    """Write positions for the client's command line. Return their labels, which name the files."""
    labels = [f"position-{number}" for number in range(count)]
    for label in labels:
        (kit.folder / label).write_bytes(labelled_position(label))
    return labels


@contextmanager
def awaiting_first_confirm(
    hub: Hub, kit: Kit, stack: ExitStack, files: list[str]
) -> Iterator[Program]:
    """Run the client until `stack` closes, and withhold its first confirm during this block."""
    replace_once(kit.source, r"(CONFIRM_\w+ = )30", r"\g<1>600")
    replace_once(kit.source, r"(?m)^( +)channel\.(basic_?)?[pP]ublish", r'\1say("begins");\n\g<0>')
    with storing_nothing(hub, dispatch_queue(kit.id)):
        program = stack.enter_context(kit.run(*files))
        program.wait("begins")
        yield program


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
    """The messages arrive while the first of three own positions waits for its confirm."""
    own = write_own_positions(kit, 3)
    received = mixed_messages(kit)
    expected = [own[0], *with_positions_last([*own[1:], *received])]
    with ExitStack() as stack:
        with awaiting_first_confirm(hub, kit, stack, own) as program:
            for body in (*received.values(), encoded(message(A, A, "Ack", about="the last"))):
                put(hub, f"{kit.id}.message", body)
            program.wait("acquitté the last")
        assert published_labels(hub, kit, len(expected)) == expected


def test_an_example_client_sends_the_100_oldest_positions_from_each_listing(
    hub: Hub, kit: Kit
) -> None:
    replace_once(kit.source, *ANNOUNCED_LISTINGS[kit.source.name])
    own = write_own_positions(kit, 250)
    with kit.run(*own) as program:
        program.wait("envoyé", len(own))
        output = "\n".join(program.said(""))
    sent_per_listing = [part.count("envoyé") for part in output.split(f"lists {POSITION_OUTBOX}")]
    assert [count for count in sent_per_listing if count] == [100, 100, 50]
    assert published_labels(hub, kit, len(own)) == own


def test_an_example_client_sends_a_case_that_its_last_listing_missed_before_later_cases(
    hub: Hub, kit: Kit
) -> None:
    """A listing can miss a file that is being added, and still show a later one."""

    def leave_case(label: str) -> None:
        leave_file(kit, f"a-envoyer/{label}", labelled(label, encoded(message(A, A))))

    leave_case("case-1")
    leave_case("case-3")
    own = write_own_positions(kit, 1)
    with ExitStack() as stack:
        with awaiting_first_confirm(hub, kit, stack, own):
            leave_case("case-2")
        assert published_labels(hub, kit, 4) == ["case-1", "case-2", "case-3", *own]


def test_an_example_client_begins_a_new_connection_with_its_unconfirmed_position(
    hub: Hub, kit: Kit
) -> None:
    own = write_own_positions(kit, 3)
    with ExitStack() as stack:
        with nacking(hub, dispatch_queue(kit.id)):
            program = stack.enter_context(kit.run(*own))
            assert published_labels(hub, kit, 2) == [own[0], own[0]]
        program.wait("envoyé", len(own))
    assert kit.count(POSITION_OUTBOX) == 0


@pytest.mark.parametrize(
    ("deleted", "published"),
    [((0,), (0, 1, 2, 3, 4)), ((1, 3), (0, 2, 4))],
    ids=["awaiting its confirm", "only listed"],
)
def test_an_example_client_sends_the_other_positions_in_order_after_a_file_is_deleted(
    hub: Hub, kit: Kit, deleted: tuple[int, ...], published: tuple[int, ...]
) -> None:
    own = write_own_positions(kit, 5)
    with ExitStack() as stack:
        with awaiting_first_confirm(hub, kit, stack, own) as program:
            files = sorted((kit.folder / "boite" / POSITION_OUTBOX).iterdir())
            for index in deleted:
                files[index].unlink()
        assert published_labels(hub, kit, len(published)) == [own[index] for index in published]
        assert len(program.said("reconnexion")) <= 1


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
