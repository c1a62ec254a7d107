"""Tests of the routing rules that a worker builds from a version of the directory."""

import pytest
from msgspec.structs import replace

from router.core.directory.clients import Client
from router.core.directory.sharing import SharingPolicy, SharingRefusal, SharingRule
from router.core.limits.quota import QueueLimits
from router.directory.rules import rules_of
from router.settings.config import Config
from tests.unit.admin.topology.support import A, version
from tests.unit.validators.support import pack

SENDER = Client("fr.health.sender", groups=("g",))
NO = SharingPolicy(rule=(SharingRule("no", False, senders=("group:g",)),))


def test_group_sharing_rules_still_apply_to_queued_messages_of_a_removed_client() -> None:
    other = replace(SENDER, id="fr.health.other")
    now = version(other, A, after=version(SENDER, other, A), sharing=NO)
    made = rules_of(Config(), now, {"v": pack()})["v"]
    assert made.directory.removed == {SENDER.id}
    for sender in (SENDER.id, other.id):
        assert made.sharing.refused(
            sender, sender, A.id, A.id, ("RC-EDA",), False
        ) == SharingRefusal("no", "RC-EDA")


@pytest.mark.parametrize(("were", "are"), [((), ("g",)), (("g",), ())])
def test_sharing_rules_use_the_current_groups_of_a_client_that_left_the_vhost(
    were: tuple[str, ...], are: tuple[str, ...]
) -> None:
    before = version(replace(SENDER, vhosts=("v",), groups=were), vhosts="vw")
    now = version(replace(SENDER, vhosts=("w",), groups=are), after=before, vhosts="vw", sharing=NO)
    sharing = rules_of(Config(), now, {"v": pack()})["v"].sharing
    assert bool(sharing.refused(SENDER.id, SENDER.id, A.id, A.id, ("RS-EDA",), False)) is bool(are)


def test_a_vhost_with_missing_schemas_gets_no_routing_rules_but_its_clients_keep_routes() -> None:
    now = version(replace(A, vhosts=("x",)), vhosts="vwx")
    made = rules_of(Config(), now, {"v": pack("v2"), "w": pack("v3"), "dropped": pack()})
    assert {name: list(each.other_vhosts) for name, each in made.items()} == {
        "v": ["w"],
        "w": ["v"],
    }
    assert made["v"].other_vhosts["w"].pack is made["w"].pack is pack("v3")
    route = made["v"].directory.route(A.id)
    assert route is not None and route.vhost == "x", (
        "else its messages would be refused, not retried"
    )


def test_the_default_quota_limits_match_the_default_configuration() -> None:
    assert rules_of(Config(), version(A), {"v": pack()})["v"].limits == QueueLimits()
