"""What the kit's clients take for a duplicate (docs/protocol.md#duplicates).

No router runs. The messages are put into one inbox, so the client reads them as they are written.
"""

import hashlib
import json
import re
from collections.abc import Iterator
from typing import Any, Final

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from tests.support.delivered import delivered
from tests.support.hub import A, Hub, removed_afterwards
from tests.support.kit import SECONDS, Kit, put, with_each_client
from tests.support.messages import Body, encoded, in_seconds, inner, message
from tests.unit.validators.forms import XML_SPELLINGS, in_message, own

pytestmark = with_each_client

STORED, DUPLICATE = "reçu", "doublon"
JSON_LEVELS: Final = 1024
"""The deepest nesting that the hub accepts."""

Step = tuple[str, bytes, str]
"""A name for the failure's text, a message, and what the client must say about it."""


@pytest.fixture(scope="module")
def hub(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    folder = tmp_path_factory.mktemp("kit")
    with (
        Hub(tls_cluster, folder, [Client(A, test=True)], vhost="kit-duplicates") as made,
        removed_afterwards(made),
    ):
        made.apply()
        yield made


def verdicts(hub: Hub, kit: Kit, bodies: list[bytes]) -> list[str]:
    """Run the client on these messages, and return the first word that it says about each."""
    for body in (*bodies, encoded(message(A, kit.id, "Ack", about="the last"))):
        put(hub, f"{kit.id}.message", body)
    assert hub.admin.confirm(SECONDS)
    with kit.run() as program:
        program.wait("acquitté the last")
        assert program.said("message refusé") == []
        output = "\n".join(program.said("")).partition("acquitté the last")[0]
    return re.findall(rf"(?m)^({STORED}|{DUPLICATE}) ", output)


def check(hub: Hub, kit: Kit, steps: list[Step]) -> None:
    said = verdicts(hub, kit, [body for _, body, _ in steps])
    names = [name for name, _, _ in steps]
    assert list(zip(names, said, strict=True)) == [(name, word) for name, _, word in steps]


def each_twice(bodies: dict[str, bytes]) -> list[Step]:
    """Return steps in which each message is new at first, and a duplicate after all the others."""
    return [(name, body, word) for word in (STORED, DUPLICATE) for name, body in bodies.items()]


def with_fields(case: Body, **fields: Any) -> Body:
    changed: Body = json.loads(encoded(case))
    inner(changed).update(fields)
    return changed


def with_keys_reversed(body: Body) -> Body:
    found: Body = json.loads(encoded(body), object_pairs_hook=lambda pairs: dict(pairs[::-1]))
    return found


def free_xml(inside: str) -> bytes:
    return in_message(f"<customContent>{inside}</customContent>")


def leave_received(kit: Kit, case: Body, body: bytes) -> None:
    """Store a file under the name that the clients of hubex 5.0.0 give to this case."""
    name = hashlib.sha256(f"{case['senderID']} {case['distributionID']}".encode()).hexdigest()
    folder = kit.folder / "boite" / "recus"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / name).write_bytes(body)


def test_an_example_client_stores_each_new_json_content_with_a_used_id_once(
    hub: Hub, kit: Kit
) -> None:
    case = message(A, kit.id)
    values = ([1, 2], [2, 1], [[1, 2]], [], None, 1, "1", "a b", "a  b", {"sentAt": 1}, {})
    bodies = {
        "first": case,
        "other case": with_fields(case, createCase=inner(message(A, kit.id))["createCase"]),
        "other kind": case | {"distributionKind": "Cancel"},
        "other status": case | {"distributionStatus": "Exercise"},
        "two contents": case | {"content": case["content"] * 2},
        **{repr(value): with_fields(case, beside=value) for value in values},
    }
    check(hub, kit, each_twice({name: encoded(body) for name, body in bodies.items()}))
    stored = {file.read_bytes() for file in (kit.folder / "boite" / "recus").iterdir()}
    assert stored >= set(map(encoded, bodies.values()))


def test_an_example_client_stores_each_new_xml_content_with_a_used_id_once(
    hub: Hub, kit: Kit
) -> None:
    contents = (
        "<a>1</a>",
        "<a>2</a>",
        "<a><![CDATA[3]]></a>",
        "<a>1<!-- -->2</a>",
        "<b>1</b>",
        '<a xmlns="urn:x">1</a>',
        '<a b="1">1</a>',
        '<a b="2">1</a>',
        "<a>1<b/></a>",
        "<a><b/>1</a>",
        "<a><b/></a>",
        "<a/><b/>",
        "<b/><a/>",
        "<a/>",
        "<sentAt>1</sentAt>",
        "<sentAt>2</sentAt>",
        "<prix€>1</prix€>",
        "<prix€>2</prix€>",
    )
    check(hub, kit, each_twice({inside: free_xml(inside) for inside in contents}))


def test_an_example_client_takes_a_json_resend_for_a_duplicate_however_it_is_written(
    hub: Hub, kit: Kit
) -> None:
    """The id's first case and its second are found in different ways."""
    first = message(A, kit.id)
    second = with_fields(first, createCase=inner(message(A, kit.id))["createCase"])
    later = in_seconds(60)
    steps: list[Step] = []
    for case in (first, second):
        redated = with_fields(case, sentAt=later, messageId="another")
        redated |= {"dateTimeSent": later, "dateTimeExpires": later}
        steps += [
            ("new", encoded(case), STORED),
            ("new dates", encoded(redated), DUPLICATE),
            ("reversed keys", encoded(with_keys_reversed(case)), DUPLICATE),
            ("indented and escaped", json.dumps(case, indent=2).encode(), DUPLICATE),
        ]
    check(hub, kit, steps)


def test_an_example_client_takes_an_xml_resend_for_a_duplicate_however_it_is_written(
    hub: Hub, kit: Kit
) -> None:
    spellings = {
        "new dates": lambda xml: re.sub(r"(<(?:dateTime\w+|sentAt)>)20", r"\g<1>21", xml),
        "new messageId": lambda xml: xml.replace("<messageId>", "<messageId>another"),
        "no indentation": lambda xml: re.sub(r">\s+<", "><", xml),
        "indented": lambda xml: re.sub(r">\s*<(?!/)", ">\r\n\t<", xml),
        "indented texts": lambda xml: re.sub(r"<caseId>([^<]+)", r"<caseId>\n  \1\n", xml),
        # The alias is another namespace, not another way to write the same one.
        **{name: spell for name, spell in XML_SPELLINGS.items() if "alias" not in name},
    }
    first = own().decode()
    second = first.replace("</caseId>", "2</caseId>")
    steps: list[Step] = []
    for case in (first, second):
        steps.append(("new", case.encode(), STORED))
        steps += [(name, spell(case).encode(), DUPLICATE) for name, spell in spellings.items()]
    steps += [
        ("attributes", free_xml('<a xmlns:p="urn:x" p:b="1" c="2"/>'), STORED),
        ("other order and prefix", free_xml('<a c="2" q:b="1" xmlns:q="urn:x"></a>'), DUPLICATE),
    ]
    check(hub, kit, steps)


def test_an_example_client_compares_every_variant_that_the_hub_delivers(hub: Hub, kit: Kit) -> None:
    bodies = {f"{number}: {form.name}": form.body for number, form in enumerate(delivered())}
    # The envelope takes six levels.
    opening, closing = b'{"a":' * (JSON_LEVELS - 6), b"}" * (JSON_LEVELS - 6)
    template = encoded(with_fields(message(A, kit.id), beside="@"))
    for leaf in (b"1", b"2"):
        bodies[f"deepest {leaf!r}"] = template.replace(b'"@"', opening + leaf + closing)
    check(hub, kit, each_twice(bodies))


def test_an_example_client_compares_with_the_files_that_an_earlier_client_stored(
    hub: Hub, kit: Kit
) -> None:
    """A damaged file proves no duplicate."""
    case = message(A, kit.id)
    leave_received(kit, case, encoded(case))
    steps = [
        ("resent", encoded(case | {"dateTimeSent": in_seconds(60)}), DUPLICATE),
        ("other content", encoded(with_fields(case, beside=1)), STORED),
    ]
    for damaged in (b"", b"\xff", b'{"content', b"<a", b"[]"):
        case = message(A, kit.id)
        leave_received(kit, case, damaged)
        steps += each_twice({f"beside {damaged!r}": encoded(case)})
    check(hub, kit, steps)
