"""A revocation ends the open connections of that certificate, and no others.

See docs/concepts/broker.md#open-connections.
"""

import ssl
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Final

import pytest

from deploy.pki.making import Signer
from router.core.directory.clients import Client
from tests.support.amqp import Amqp, Lost
from tests.support.hub import Hub
from tests.support.modules import wait_for_log_line
from tests.support.partner import FAR_USER, linked_hub, next_case_at_the_partner, send_case
from tests.support.partner_tls import link_to, new_ca_file, server_of, showing
from tests.support.revocation import made_list, namesake_of, signed
from tests.support.tls import secret_of
from tests.support.tls_server import TlsProxy
from tests.support.tls_site import Site
from tests.support.waiting import wait_until

SAMU, OTHER, CANARY = (Client(f"fr.health.{name}") for name in ("samu1", "samu2", "canary"))
VERSIONS: Final = (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3)
CLOSES: Final = "hubex closes the connection"


def certificate_of(client: Client, authority: Signer) -> Signer:
    return signed(authority, f"CN={client.id}")


def serial_of(holder: Signer) -> str:
    return f"{holder.certificate.serial_number:X}"


def is_open(connection: Amqp) -> bool:
    try:
        connection.call("basic_qos", prefetch_count=10)
    except Lost:
        return False
    return True


def wait_closed(*connections: Amqp) -> None:
    wait_until("the connections are closed", lambda: not any(map(is_open, connections)))


class Scene:
    """A hub whose clients log in with any certificate. Its router does not run yet."""

    def __init__(self, site: Site, hub: Hub, connections: ExitStack) -> None:
        self.site, self.hub, self._connections = site, hub, connections
        (self._node,) = site.cluster.nodes
        self._canaries_root = signed(None, "CN=root of canaries")
        site.put(self._canaries_root, 0, made_list(self._canaries_root, -1, 99))
        self.trust()

    def trust(self, *authorities: Signer) -> None:
        self.site.trust(self._canaries_root, *authorities)

    def connect(self, *chain: Signer, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> Amqp:
        """Log in, as soon as the node lets this chain in."""
        context = self.site.context(*chain)
        context.maximum_version = version
        cluster = self.site.cluster

        def log_in() -> Amqp | None:
            with suppress(Lost):
                return Amqp(cluster.address, cluster.amqp_port, self.hub.vhost, "", context)
            return None

        return self._connections.enter_context(wait_until("the client logs in", log_in))

    def wait_until_all_are_judged(self) -> None:
        """Wait until the node has judged every connection by the lists as they are now.

        The first canary's end shows that such a round has begun, and the second's that it is over.
        """
        root = self._canaries_root
        for _ in range(2):
            canary = certificate_of(CANARY, root)
            connection = self.connect(canary)
            self.site.put(root, 0, made_list(root, -1, 99, revoked=[canary]))
            assert not self.site.gets_in(canary)
            wait_closed(connection)
            wait_for_log_line(self._node, CLOSES, serial_of(canary))

    def closings_of(self, holder: Signer) -> list[str]:
        """Return the lines of the node's log about connections closed for this certificate."""
        log = (self._node.folder / "log" / "node.log").read_text(errors="replace")
        return [line for line in log.splitlines() if CLOSES in line and serial_of(holder) in line]


@pytest.fixture
def scene(site: Site, make_hub: Callable[..., Hub]) -> Iterator[Scene]:
    hub = make_hub([SAMU, OTHER, CANARY], on=site.cluster, workers={"count": 1})
    with ExitStack() as connections:
        yield Scene(site, hub, connections)


def test_a_revoked_clients_connections_are_closed_once_and_no_confirmed_case_is_lost(
    site: Site, scene: Scene
) -> None:
    scene.trust(root := signed(None, "CN=root of a stolen key"))
    site.put(root, 0, made_list(root, -2, 99))
    stolen, renewed = (certificate_of(SAMU, root) for _ in range(2))
    thieves = [scene.connect(stolen, version=version) for version in VERSIONS]
    owners = [scene.connect(renewed, version=version) for version in VERSIONS]
    scene.hub.start()
    samu, other = scene.hub.party(SAMU.id), scene.hub.party(OTHER.id)
    sent = {samu.publish(samu.message(other), amqp=thief) for thief in thieves}
    assert all(thief.confirm() for thief in thieves)
    held = {other.send(other.message(samu)) for _ in thieves}
    for thief in thieves:
        thief.consume(samu.inbox("message"))
        assert thief.next() is not None

    site.put(root, 0, made_list(root, -1, 99, revoked=[stolen]))
    wait_closed(*thieves)

    scene.wait_until_all_are_judged()
    assert all(map(is_open, owners))
    assert {each.body for each in owners[0].take_many(samu.inbox("message"), len(held))} == held
    assert {each.body for each in other.amqp.take_many(other.inbox("message"), len(sent))} == sent
    closings = scene.closings_of(stolen)
    assert len(closings) == len(thieves)
    assert all(f'of "{SAMU.id}" is revoked' in line for line in closings)


@pytest.mark.parametrize("place", ("ca.pem", "the client's chain"))
def test_a_revocation_at_either_level_below_the_root_closes_only_the_connections_below_it(
    site: Site, scene: Scene, place: str
) -> None:
    """`place` is all that the node knows the intermediates from."""
    root = signed(None, f"CN=root of those in {place}")
    sound, broken = (signed(root, f"CN={at} in {place}", is_authority=True) for at in range(2))
    scene.trust(root, *([sound, broken] if place == "ca.pem" else []))
    for authority in (root, sound, broken):
        site.put(authority, 0, made_list(authority, -2, 99))
    good, stolen = (certificate_of(SAMU, sound) for _ in range(2))
    below_broken = certificate_of(OTHER, broken)
    staying = [scene.connect(good, sound, version=version) for version in VERSIONS]
    thieves = [scene.connect(stolen, sound, version=version) for version in VERSIONS]
    orphans = [scene.connect(below_broken, broken, version=version) for version in VERSIONS]

    site.put(sound, 0, made_list(sound, -1, 99, revoked=[stolen]))
    site.put(root, 0, made_list(root, -1, 99, revoked=[broken]))
    wait_closed(*thieves, *orphans)

    scene.wait_until_all_are_judged()
    assert all(map(is_open, staying))
    assert len(scene.closings_of(stolen)) == len(thieves)
    assert len(scene.closings_of(broken)) == len(orphans)


def test_only_a_current_list_of_the_clients_own_authority_closes_its_connection(
    site: Site, scene: Scene
) -> None:
    both = "ended beside a stranger's"
    faults = (
        both,
        "missing",
        "unreadable",
        "ended",
        "replaced",
        "older",
        "a stranger's",
        "a namesake's",
    )
    roots = {fault: signed(None, f"CN=its list is {fault}") for fault in faults}
    clients = {fault: certificate_of(SAMU, root) for fault, root in roots.items()}
    scene.trust(*roots.values())
    for root in roots.values():
        site.put(root, 0, made_list(root, -2, 99))
    connections = {fault: scene.connect(client) for fault, client in clients.items()}

    def put_naming(fault: str, number: int, *hours: float, signer: Signer | None = None) -> None:
        """Put a list that names this fault's client. By default, the client's root signs it."""
        signer = signer or roots[fault]
        site.put(signer, number, made_list(signer, *hours, revoked=[clients[fault]]))

    site.remove(roots["missing"], 0)
    site.put(roots["unreadable"], 0, b"half a list")
    site.remove(roots["ended"], 0)
    put_naming("ended", 1, -1, -0.5)
    put_naming("replaced", 1, -9, 99)
    put_naming("older", 0, -9, 99)
    put_naming("a stranger's", 1, -1, 99, signer=namesake_of(roots["a stranger's"]))
    site.put_source(namesake := namesake_of(roots["a namesake's"]))
    put_naming("a namesake's", 1, -1, 99, signer=namesake)
    site.remove(roots[both], 0)
    put_naming(both, 1, -1, -0.5)
    put_naming(both, 2, -1, 99, signer=namesake_of(roots[both]))

    scene.wait_until_all_are_judged()
    assert [fault for fault, connection in connections.items() if not is_open(connection)] == []


@contextmanager
def link_through_proxy(
    site: Site, make_hub: Callable[..., Hub], *chain: Signer
) -> Iterator[tuple[Hub, TlsProxy]]:
    """Run a hub whose partner shows this chain. The link trusts the last certificate."""
    cluster = site.cluster
    login = secret_of(cluster, FAR_USER)
    assert isinstance(login, ssl.SSLContext)
    with TlsProxy(showing(site, *chain), (cluster.address, cluster.amqp_port), login) as proxy:
        link = link_to(site, proxy.port, new_ca_file(site, chain[-1]))
        with linked_hub(cluster, make_hub, **link) as hub:
            yield hub, proxy


@pytest.mark.parametrize("revoked", ("the partner", "its intermediate"))
def test_a_link_to_a_revoked_partner_is_closed_once_and_its_case_crosses_after_the_renewal(
    site: Site, make_hub: Callable[..., Hub], scene: Scene, revoked: str
) -> None:
    root = signed(None, f"CN=root of {revoked}")
    intermediate = signed(root, f"CN=above {revoked}", is_authority=True)
    server = server_of(intermediate)
    holder, issuer = (server, intermediate) if revoked == "the partner" else (intermediate, root)
    namesake = namesake_of(issuer)
    site.put_source(root, intermediate, namesake)
    with link_through_proxy(site, make_hub, server, intermediate, root) as (hub, proxy):
        connections = set(proxy.open_connections)
        site.put(issuer, 0, made_list(issuer, -9, -1, revoked=[holder]))
        site.put(namesake, 1, made_list(namesake, -1, 99, revoked=[holder]))
        scene.wait_until_all_are_judged()
        assert proxy.open_connections == connections, "an ended list or another key's closes none"

        proxy.is_swallowing = True
        case = send_case(hub)
        wait_until("the case is on its way", lambda: case.encode() in proxy.swallowed)
        site.put(issuer, 0, made_list(issuer, -1, 99, revoked=[holder]))
        wait_until("the link's connections are closed", lambda: not proxy.open_connections)

        proxy.is_swallowing = False
        proxy.near = showing(site, server_of(root))
        assert next_case_at_the_partner(site.cluster) == case
        scene.wait_until_all_are_judged()
        assert len(scene.closings_of(holder)) == len(connections)
