"""Messages over two linked hubs, and what ends or breaks the link (docs/how-to/link-hubs.md)."""

import json
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest
from msgspec.structs import replace

from router.core.directory.vhosts import PartnerLink
from tests.support.hub import Hub
from tests.support.mesh import FIRE, HEALTH, PARTNER_MAX_BYTES, SAMU, SDIS, VHOST, Mesh, linked_hubs
from tests.support.messages import encoded
from tests.support.needs import RABBITMQ
from tests.support.party import error_of
from tests.support.relay import Relay
from tests.support.waiting import wait_until

pytestmark = pytest.mark.needs(RABBITMQ)

SHOVELS = 6
MACHINES = ("127.0.54.1", "127.0.54.2", "127.0.54.3")


@pytest.fixture(scope="module")
def mesh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mesh]:
    with linked_hubs(tmp_path_factory.mktemp("mesh")) as made:
        made.pass_on()
        yield made


def link(mesh: Mesh) -> dict[str, Any]:
    """What the health hub says of its link."""
    (part,) = (
        part
        for part in json.loads(mesh.health.get("/health")[1])["parts"]
        if part["kind"] == "link"
    )
    return dict(part)


def apply_links(hub: Hub, *links: PartnerLink) -> None:
    hub.links = links
    hub.write_clients(hub.clients)
    hub.apply()


def test_an_emergency_case_its_acknowledgement_and_an_error_report_cross_two_linked_hubs(
    mesh: Mesh,
) -> None:
    sdis, samu = mesh.fire.party(SDIS), mesh.health.party(SAMU)
    case = sdis.message(samu)
    arrived = samu.receives(sdis.send(case))
    assert arrived.headers["x-hub-client"] == FIRE
    sdis.receives(samu.send(samu.message(sdis, kind="Ack")), "ack")
    refused = sdis.message("fr.health.nobody")
    sdis.send(refused)
    report = json.loads(sdis.take("info").body)
    assert error_of(report)["referencedDistributionID"] == refused["distributionID"]
    assert (
        report["senderID"],
        report["descriptor"]["explicitAddress"]["explicitAddressValue"],
    ) == (HEALTH, SDIS)
    # Each hub's log tells its half of the way.
    for hub, inbox in ((mesh.fire, f"{HEALTH}.in.message"), (mesh.health, f"{SAMU}.in.message")):
        hub.wait_event("forwarded", distribution_id=case["distributionID"])
        told = hub.hubex("trace", case["distributionID"], "--config", str(hub.config))
        assert told.returncode == 0 and inbox in told.stdout, told


def test_a_refused_error_report_starts_no_report_loop_between_linked_hubs(mesh: Mesh) -> None:
    """The one that the far hub refuses, and the far hub's own about somebody whom nobody knows."""
    sdis, as_fire = mesh.fire.party(SDIS), mesh.health.party(FIRE)
    sdis.send(sdis.message("fr.health.nobody", kind="Error"))
    mesh.health.wait_event("parked", kind="Error", reason="report_refused")
    as_fire.send(as_fire.message("fr.health.nobody") | {"senderID": "fr.fire.gone"})
    mesh.fire.wait_event("parked", kind="Error", reason="report_refused")
    # The answer to a refused report would cross the link before these two reports.
    samu = mesh.health.party(SAMU)
    for sender, recipient in ((samu, sdis), (sdis, samu)):
        recipient.receives(sender.send(sender.message(recipient, kind="Error")), "info")
    for hub in mesh:
        hub.nothing_waits()
        assert len(hub.events("parked", kind="Error")) == 1


def test_the_possible_duplicate_header_is_trusted_only_from_a_partner_hub(mesh: Mesh) -> None:
    samu, as_fire = mesh.health.party(SAMU), mesh.health.party(FIRE)
    for sender, marked in ((as_fire, True), (samu, False)):
        body = sender.message(samu)
        samu.receives(sender.send(body, headers={"x-hub-possible-duplicate": True}), marked=marked)


def test_a_message_above_the_size_limit_of_a_partner_hub_is_refused_and_blocks_no_link(
    mesh: Mesh,
) -> None:
    samu, sdis = mesh.health.party(SAMU), mesh.fire.party(SDIS)
    large = samu.message(sdis)
    samu.send(encoded(large) + b" " * PARTNER_MAX_BYTES)
    small = samu.send(samu.message(sdis))
    samu.reported(501, large["distributionID"], FIRE, str(PARTNER_MAX_BYTES))
    sdis.receives(small)


def test_the_health_check_explains_that_the_partner_hub_refuses_the_link_certificate(
    mesh: Mesh,
) -> None:
    """That of another hub, and one that was revoked."""
    wait_until("the link runs", lambda: link(mesh)["health"] == "UP")
    certificates, (own,) = mesh.fire.cluster.certificates, mesh.health.links
    assert certificates is not None

    def broken() -> None:
        why = wait_until(
            "it is told", lambda: (found := link(mesh))["health"] == "DEGRADED" and found["why"]
        )
        assert "certificates" in why

    apply_links(
        mesh.health, replace(own, certificate_file=str(certificates.client("fr.police.hub")))
    )
    broken()
    apply_links(mesh.health, own)
    wait_until("the link runs again", lambda: link(mesh)["health"] == "UP")

    certificates.authority.revoke(HEALTH)
    try:
        for connection in mesh.fire.management.get("connections", "username", HEALTH):
            # The list is some seconds old, and has connections of the link's earlier starts.
            mesh.fire.management.delete_if_there("connections", connection["name"])
        broken()
    finally:
        certificates.authority.issue(HEALTH)  # into the same file
    wait_until("the new one is taken", lambda: link(mesh)["health"] == "UP")


def test_applying_a_hub_link_is_idempotent_and_removing_it_deletes_all_its_shovels(
    mesh: Mesh,
) -> None:
    api, links = mesh.health.management, mesh.health.links
    assert "nothing to change" in mesh.health.apply()
    assert len(api.get("shovels", VHOST)) == SHOVELS
    try:
        apply_links(mesh.health)
        assert api.get("shovels", VHOST) == [] == api.get("parameters", "shovel", VHOST)
    finally:
        apply_links(mesh.health, *links)


@pytest.mark.parametrize("survivor", MACHINES)
def test_a_link_with_other_hosts_carries_cases_through_whichever_machine_of_the_partner_is_left(
    mesh: Mesh, survivor: str
) -> None:
    """Of the two lost machines, one refuses connections, and the other takes them and is silent."""
    (own,) = mesh.health.links
    frozen, _stopped = (each for each in MACHINES if each != survivor)
    sdis, samu = mesh.fire.party(SDIS), mesh.health.party(SAMU)
    with ExitStack() as stack:
        serving = stack.enter_context(Relay(survivor))
        silent = stack.enter_context(Relay(frozen, serving.port))
        serving.target = silent.target = own.port
        silent.is_silent = True
        stack.callback(apply_links, mesh.health, own)
        first, *others = MACHINES
        spread = replace(
            own, host=first, other_hosts=tuple(others), port=serving.port, tls_name=own.host
        )
        apply_links(mesh.health, spread)
        assert "nothing to change" in mesh.health.apply()
        for sender, recipient in ((sdis, samu), (samu, sdis)):
            recipient.receives(sender.send(sender.message(recipient)))
        assert serving.is_used
        # The next change of the shovels would repeat a message that they have not settled yet.
        for hub in mesh:
            hub.nothing_waits()


def test_blocking_the_partner_on_either_hub_closes_the_link(mesh: Mesh) -> None:
    def connections(hub: Hub, partner: str) -> int:
        return len(hub.management.get("connections", "username", partner))

    for hub, partner in ((mesh.health, FIRE), (mesh.fire, HEALTH)):
        wait_until("the link runs", lambda: link(mesh)["health"] == "UP")
        hub.disconnect()
        done = hub.hubex("clients", "block", partner, "--config", str(hub.config))
        assert done.returncode == 0 and connections(hub, partner) == 0, done
        wait_until("it is told", lambda: link(mesh)["health"] == "DEGRADED")
        assert hub.hubex("clients", "unblock", partner, "--config", str(hub.config)).returncode == 0
    wait_until("the link runs again", lambda: link(mesh)["health"] == "UP")
