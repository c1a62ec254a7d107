"""Tests the names that are shown to people."""

import pytest

from clientlib.display import short_name


@pytest.mark.parametrize(
    ("client_id", "name"),
    [
        ("fr.health.samu010", "SAMU 01"),
        ("fr.health.samu100", "SAMU 10"),
        ("fr.health.samu2A0", "SAMU 2A"),
        ("fr.health.samu76A", "SAMU 76A"),
        ("fr.health.samu971", "SAMU 971"),
        ("fr.health.samu094", "SAMU 094"),
        ("fr.health.samu60", "SAMU 60"),
        ("fr.fire.nexsis.sdis-50", "SDIS 50"),
        ("fr.health.robot-v2", "Robot SAMU v2"),
        ("fr.police.hub.pn75", "pn75"),
    ],
)
def test_the_short_name_of_a_party_is_derived_from_its_id(client_id: str, name: str) -> None:
    """Only a SAMU code of three characters loses its final zero."""
    assert short_name(client_id) == name
