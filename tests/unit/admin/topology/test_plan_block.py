"""What a block makes of an id that a partner hub's `speaks_for` covers."""

from datetime import UTC, datetime

import pytest

from admin.topology.planning import plan_block
from router.core.directory.clients import Client
from router.core.directory.version import Content, NotPossible, next_version
from router.core.directory.vhosts import Vhost

CLIENTS = (Client("fr.fire.hub", speaks_for=("fr.fire",)), Client("fr.fire.sdis-14"))
CONTENT = Content(CLIENTS, vhosts=(Vhost("v", "v3", "15-18"),))
BEFORE = next_version(None, CONTENT, by="test", at=datetime(2026, 1, 1, tzinfo=UTC))


def test_a_block_of_a_service_behind_a_partner_hub_fails_and_names_that_hub() -> None:
    with pytest.raises(NotPossible, match=r"NOT blocked.* partner hub fr\.fire\.hub "):
        plan_block(BEFORE, "fr.fire.sdis-50", "fr.health.hub")


def test_a_block_of_a_direct_client_leaves_the_partner_hub_of_its_force_alone() -> None:
    planned = plan_block(BEFORE, "fr.fire.sdis-14", "fr.health.hub")
    assert [each.id for each in planned.wanted.clients if each.blocked] == ["fr.fire.sdis-14"]
