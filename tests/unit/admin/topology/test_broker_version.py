"""Tests which versions of RabbitMQ the hub refuses."""

import pytest

from admin.topology.answers import FeatureFlag, ListedApplication, NodeFacts
from admin.topology.broker_version import all_nodes_can_delay, version_faults, version_warnings
from deploy.local.broker_command import pinned_version
from router.names import LOCAL_CLUSTER_NAME


@pytest.mark.parametrize("version", ["3.10.8", "3.13.7", "3.9.0+dfsg"])
def test_rabbitmq_before_version_4_is_refused(
    version: str,
) -> None:
    (fault,) = version_faults(version)
    assert all(words in str(fault) for words in (version, "BCC", "RabbitMQ 4.3"))


@pytest.mark.parametrize("version", ["4.0.0", "4.1.0-rc.1", pinned_version(), "4.3.6"])
def test_rabbitmq_4_and_later_is_accepted(version: str) -> None:
    assert version_faults(version) == []


def test_rabbitmq_before_4_3_gets_a_warning_unless_it_is_the_local_test_broker() -> None:
    (warning,) = version_warnings("4.2.5", "rabbit@mq1")
    assert "upgrade to 4.3" in warning
    assert version_warnings("4.2.5", LOCAL_CLUSTER_NAME) == []
    assert version_warnings("4.3.6", "rabbit@mq1") == []


@pytest.mark.parametrize(
    ("versions", "flag_state", "can_delay"),
    [
        (("4.3.6", "4.2.5"), "unavailable", False),
        (("4.3.6", ""), "disabled", False),
        (("4.3.6", "4.3.6"), "disabled", True),
        (("4.3.6", ""), "enabled", True),
    ],
)
def test_a_cluster_delays_nacked_messages_only_once_all_its_nodes_are_known_to_be_upgraded(
    versions: tuple[str, ...], flag_state: str, can_delay: bool
) -> None:
    nodes = [
        NodeFacts(applications=(ListedApplication("rabbit", each),) if each else ())
        for each in versions
    ]
    flags = [FeatureFlag("rabbitmq_4.3.0", flag_state)]
    assert all_nodes_can_delay(nodes, flags) is can_delay
