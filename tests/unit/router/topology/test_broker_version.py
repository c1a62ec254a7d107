"""Which brokers the hub refuses."""

import pytest

from deploy.local.broker_command import pinned_version
from router.topology.broker_version import LOCAL_CLUSTER_NAME, version_faults


@pytest.mark.parametrize("version", ["3.10.8", "3.13.7", "3.9.0+dfsg"])
def test_a_broker_before_4_is_refused_with_the_reason_unless_it_is_local(version: str) -> None:
    (fault,) = version_faults(version, "rabbit@localhost")
    assert all(words in str(fault) for words in (version, "BCC", "4.0 or newer"))
    assert version_faults(version, LOCAL_CLUSTER_NAME) == []


@pytest.mark.parametrize("version", ["4.0.0", "4.1.0-rc.1", pinned_version()])
def test_later_ones_are_accepted(version: str) -> None:
    assert version_faults(version, "rabbit@mq1") == []
