"""Tests reading a directory that release 2.0 wrote (docs/delivery.md#upgrade-from-20)."""

from typing import Any

import pytest

from router.core.directory.release_2_0 import upgraded_version, without_removed_keys

WITH_BUDGET = {"id": "fr.health.a", "budget_bytes": 1}
CONTENT = {"shards": 2, "vhost": [{"name": "v"}], "client": [WITH_BUDGET]}


def test_upgrading_a_release_2_0_directory_lists_its_shared_queues_and_drops_obsolete_keys() -> (
    None
):
    assert upgraded_version({"content": CONTENT, "former": [{"client": WITH_BUDGET}]}) == {
        "content": {"vhost": [{"name": "v"}], "client": [{"id": "fr.health.a"}]},
        "former": [{"client": {"id": "fr.health.a"}}],
        "has_client_queues": False,
        "shared_queues": {"v": ["dispatch.00", "dispatch.01"]},
    }


def test_a_release_2_0_directory_without_a_queue_count_is_read_as_having_eight_shared_queues() -> (
    None
):
    upgraded = upgraded_version({"content": {"vhost": [{"name": "v"}]}})
    assert upgraded["shared_queues"]["v"] == [f"dispatch.0{number}" for number in range(8)]


@pytest.mark.parametrize(
    "version", ({"has_client_queues": True, "content": CONTENT}, {}, {"content": 1})
)
def test_the_upgrade_leaves_a_client_directory_unchanged_if_it_is_current_or_malformed(
    version: dict[str, Any],
) -> None:
    assert upgraded_version(version) is version


def test_the_upgrade_leaves_a_malformed_client_entry_for_validation_to_reject() -> None:
    assert without_removed_keys({"shards": 2, "client": ["a"]}) == {"client": ["a"]}
