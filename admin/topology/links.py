"""The shovels that link this hub with a partner hub (docs/mesh.md): RabbitMQ's own, as the hubs' client software. Pure.

Six for each link: what lies in the partner's inboxes here goes to its entrance, and what lies in ours there comes to
this one. Each side sees a client with a client's rights. Here that needs no secret: the broker lets its own shovels log
in as any user, and a blocked one is refused.
"""

from collections.abc import Iterable, Mapping
from typing import Final
from urllib.parse import quote, urlencode

from router import names
from router.broker.objects import Shovel
from router.core.clients import Client, Ordering
from router.core.vhosts import PartnerLink
from router.settings.sections import host_and_port

PREFETCH: Final = 100
"""Messages in flight. One that the remote side refuses is requeued and overtaken, unless the prefetch is 1."""
RECONNECT_SECONDS: Final = 1


def link_shovels(
    hub_id: str, links: Iterable[PartnerLink], vhost: str, clients: Mapping[str, Client]
) -> Iterable[Shovel]:
    """Yield the shovels of a vhost's links, except for blocked clients, which could not log in."""
    for link in links:
        client = clients.get(link.client)
        if link.vhost == vhost and client is not None and not client.blocked:
            yield from _shovels(link, client, Client(hub_id))


def _shovels(link: PartnerLink, client: Client, there: Client) -> Iterable[Shovel]:
    """Yield the six shovels of a link. `there` is this hub as a client of its partner."""
    here_uri = f"amqp://{quote(client.id, safe='')}@/{quote(link.vhost, safe='')}"
    there_uri = _uri(link)
    prefetch = 1 if client.ordering is Ordering.STRICT else PREFETCH
    for kind in names.KINDS:
        ends = ((here_uri, client, there_uri, there), (there_uri, there, here_uri, client))
        for way, (source, reader, destination, writer) in zip(names.LINK_WAYS, ends, strict=True):
            keys = writer.publish_keys
            yield Shovel(
                f"{names.LINK_PREFIX}{way}-{client.id}-{kind}",
                {
                    "src-protocol": "amqp091",
                    "src-uri": source,
                    "src-queue": reader.inbox(kind),
                    "src-prefetch-count": prefetch,
                    "dest-protocol": "amqp091",
                    "dest-uri": destination,
                    # A shovel ignores returns, but this exchange's alternate exchange keeps whatever has no binding.
                    "dest-exchange": names.ENTRANCE,
                    "dest-exchange-key": keys[names.KINDS.index(kind)] if len(keys) > 1 else keys[0],
                    "ack-mode": "on-confirm",
                    "reconnect-delay": RECONNECT_SECONDS,
                },
            )


def _uri(link: PartnerLink) -> str:
    options = {
        "cacertfile": link.ca_file,
        "certfile": link.certificate_file,
        "keyfile": link.key_file or link.certificate_file,
        "verify": "verify_peer",
        "server_name_indication": link.tls_name or link.host,
        "auth_mechanism": "external",
        "heartbeat": 10,
    }
    return f"amqps://{host_and_port(link.host, link.port)}/{quote(link.vhost, safe='')}?{urlencode(options, safe='/')}"
