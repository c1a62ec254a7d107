"""A growing hub gets warnings and then refusals (docs/how-to/scale.md#limits)."""

from admin.directory.capacity import capacity_faults, capacity_warnings
from router.core.directory.clients import Client
from router.core.directory.version import Version
from router.settings.sections import MIB
from tests.unit.admin.topology.support import version


def hub_of(clients: int, after: Version | None = None, vhosts: str = "v") -> Version:
    return version(
        *(Client(f"fr.health.tablet{number}") for number in range(clients)),
        after=after,
        vhosts=vhosts,
    )


def test_a_hub_gets_a_warning_only_when_it_grows_beyond_the_tested_size() -> None:
    tested = hub_of(1000)
    larger = hub_of(1001, tested)
    assert list(capacity_warnings(tested, None, MIB)) == []
    (warning,) = capacity_warnings(larger, tested, MIB)
    assert "1001 clients" in warning
    assert list(capacity_warnings(hub_of(1001, larger), larger, MIB)) == []


def test_a_client_counts_towards_the_hub_capacity_once_for_each_of_its_vhosts() -> None:
    (warning,) = capacity_warnings(hub_of(501, vhosts="vw"), None, MIB)
    assert "1002 clients" in warning


def test_a_vhost_with_more_clients_than_the_channel_limit_is_refused_unless_it_is_shrinking() -> (
    None
):
    assert list(capacity_faults(hub_of(2000), None, MIB)) == []
    too_large = hub_of(2002)
    assert [fault.path for fault in capacity_faults(too_large, None, MIB)] == ["vhost v"]
    assert list(capacity_faults(hub_of(2001, too_large), too_large, MIB)) == []


def test_a_directory_gets_a_warning_before_it_is_refused_for_its_size() -> None:
    first_warned = next(
        n for n in range(1, 200) if list(capacity_warnings(hub_of(n), None, 10_000))
    )
    first_refused = next(n for n in range(1, 200) if list(capacity_faults(hub_of(n), None, 10_000)))
    assert 0.7 < first_warned / first_refused < 0.9
