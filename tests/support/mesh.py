"""A fire hub and a health hub, each with a broker and an authority of its own, linked by the health
hub."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from bench.private_hub.hub import NO_DEADLINES
from deploy.local import LocalCluster, Shape, state_root, temporary_cluster
from router.core.directory.clients import Client, Format, Ordering
from router.core.protocol.overdue import Deadline
from tests.support.hub import FENCE, Hub

SDIS, SAMU = "fr.fire.nexsis.sdis-50", "fr.health.hub.samu050"
FIRE, HEALTH = "fr.fire.hub", "fr.health.hub"
VHOST = "mesh"
PARTNER_MAX_BYTES = 256 * 1024


class Mesh(NamedTuple):
    fire: Hub
    health: Hub

    def pass_on(self) -> None:
        """Start both routers."""
        for hub in self:
            hub.start()


@contextmanager
def linked_hubs(
    folder: Path,
    *,
    fire_clients: Sequence[Client] = (Client(SDIS, format=Format.JSON),),
    health_clients: Sequence[Client] = (Client(SAMU), Client(FENCE)),
    ordering: Ordering = Ordering.RELAXED,
    port: int = 0,
    deadlines: Sequence[Deadline] = NO_DEADLINES,
    **sections: dict[str, Any],
) -> Iterator[Mesh]:
    """Both brokers with their topology; no router runs yet. `port`: where the link connects, if not
    to the fire hub's broker itself. `sections`: of both configurations.
    """
    with ExitStack() as stack:

        def broker(name: str) -> LocalCluster:
            return stack.enter_context(temporary_cluster(state_root(), name, Shape(tls=True)))

        def hub(name: str, clients: Sequence[Client], partner: str, **more: Any) -> Hub:
            speaks_for = (".".join(partner.split(".")[:2]),)
            there = Client(
                partner,
                format=Format.JSON,
                speaks_for=speaks_for,
                ordering=ordering,
                max_message_bytes=PARTNER_MAX_BYTES,
            )
            place = folder / name
            place.mkdir()
            made = Hub(
                broker(f"mesh-{name}"),
                place,
                (*clients, there),
                vhost=VHOST,
                deadlines=deadlines,
                **sections,
                **more,
            )
            made.apply()
            return stack.enter_context(made)

        fire = hub("fire", fire_clients, HEALTH, hub={"id": FIRE})
        certificates = fire.cluster.certificates
        assert certificates is not None
        link = {
            "client": FIRE,
            "host": "localhost",
            "port": port or fire.cluster.amqp_port,
            "vhost": VHOST,
            "ca_file": certificates.authority.bundle,
            "certificate_file": certificates.client(HEALTH),
        }
        yield Mesh(fire, hub("health", health_clients, FIRE, links=[link]))
