"""One client's XML fills a worker's dictionary of names, and costs no other client a message.

See docs/concepts/threat-model.md#what-remains.
"""

import secrets
from collections.abc import Callable
from typing import Final

from router.core.directory.clients import Client, Format
from tests.support.hub import Hub
from tests.support.messages import encoded
from tests.support.party import Party

HOSTILE, HONEST, RECIPIENT = (
    Client(f"fr.health.{name}", format=Format.XML) for name in ("hostile", "honest", "recipient")
)
XML: Final = "application/xml"
NAMES_IN_A_BODY: Final = 1000
NAME_LENGTHS: Final = [900] * 420 + [30, 30, 6, 4, 2]
"""The long names are more than the dictionary holds, and the short ones fill its last gap."""


def send_new_names(sender: Party, length: int) -> None:
    names = (secrets.token_hex(length // 2) for _ in range(NAMES_IN_A_BODY))
    body = "<a>" + "".join(f"<n{name}/>" for name in names) + "</a>"
    sender.send(body.encode(), content_type=XML)


def test_a_valid_case_arrives_after_another_client_has_filled_the_workers_dictionary_of_names(
    make_hub: Callable[..., Hub],
) -> None:
    hub = make_hub([HOSTILE, HONEST, RECIPIENT], workers={"count": 1})
    hub.start()
    hostile, honest, recipient = (hub.party(client.id) for client in hub.clients)
    for length in NAME_LENGTHS:
        send_new_names(hostile, length)
        hostile.take("info")

    # The worker has read no valid XML yet, so each name of this case is new to it.
    case = hub.pack.xml.write_message(encoded(honest.message(recipient)))
    honest.send(case, content_type=XML)
    assert recipient.take("message").body == case
    with_comment = hub.pack.xml.write_message(encoded(honest.message(recipient))) + b"<!-- -->"
    honest.send(with_comment, content_type=XML)
    assert recipient.take("message").body == with_comment
    assert hub.metric("hubex_worker_restarts_total") == 0
