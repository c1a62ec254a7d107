"""Tests in which vhosts a client receives after `hubex clients move`."""

import pytest

from admin.clients.move import with_receiving_vhost
from router.core.directory.clients import Client
from router.core.directory.version import Content, NotPossible
from router.core.directory.vhosts import FIRE, HEALTH, Vhost

PERIMETERS = {"old": HEALTH, "new": HEALTH, "fire": FIRE, "gps": "15-GPS", "closed": HEALTH}
VHOSTS = tuple(Vhost(name, "v3", perimeter) for name, perimeter in PERIMETERS.items())
A = Client("fr.health.a", vhosts=("old", "new", "fire", "gps"), receives=("old", "gps"))


@pytest.mark.parametrize(
    ("to", "away_from", "receives"),
    [
        ("new", "", ("new", "gps")),
        ("old", "", ("old", "gps")),
        ("fire", "", ("old", "fire", "gps")),
        ("fire", "old", ("fire", "gps")),
    ],
)
def test_moving_a_client_changes_only_its_receiving_vhost_and_is_reversible(
    to: str, away_from: str, receives: tuple[str, ...]
) -> None:
    there = with_receiving_vhost(Content((A,), vhosts=VHOSTS), A.id, to, away_from)
    assert (there.vhosts, there.receives) == (A.vhosts, receives)
    assert with_receiving_vhost(Content((there,), vhosts=VHOSTS), A.id, "old", "fire") == A


@pytest.mark.parametrize(
    ("client", "to", "away_from", "why"),
    [
        ("fr.health.b", "new", "", "fr.health.b is not in the directory"),
        (A.id, "typo", "", "unknown vhost 'typo'"),
        (A.id, "closed", "", "run `hubex clients add fr.health.a --vhost closed` first"),
        (A.id, "new", "gps", "new cannot take the place of 'gps'"),
        (A.id, "new", "typo", "new cannot take the place of 'typo'"),
    ],
)
def test_moving_an_unknown_client_or_to_an_unknown_forbidden_or_incompatible_vhost_is_refused(
    client: str, to: str, away_from: str, why: str
) -> None:
    with pytest.raises(NotPossible, match=why):
        with_receiving_vhost(Content((A,), vhosts=VHOSTS), client, to, away_from)
