"""Tests which of the broker's connections count as a client's own software."""

from unittest.mock import Mock

import pytest

from router.broker.management import ManagementError
from router.core.directory.clients import Client
from router.settings.config import Config
from web.sandbox.connection import software
from web.sandbox.connection.software import (
    PAGE_CONNECTION_NAME,
    SoftwareConnection,
    software_connections,
)


def test_client_software_connections_exclude_the_web_ui_and_are_unknown_if_the_api_fails(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    listed = [
        {
            "name": "1",
            "user": "a",
            "vhost": "v",
            "client_properties": {"connection_name": PAGE_CONNECTION_NAME},
        },
        {
            "name": "2",
            "user": "a",
            "vhost": "v",
            "client_properties": {"connection_name": "hubex client a"},
        },
        {
            "name": "3",
            "user": "a",
            "vhost": "w",
            "ssl": True,
            "client_properties": {"product": "LRM", "version": 4},
        },
        {"name": "4", "user": "b", "vhost": "v"},
        {"name": "still opening"},
    ]
    api = Mock(get=Mock(side_effect=[listed, ManagementError("away")]))
    monkeypatch.setattr(software, "monitor_api", lambda _: api)
    own = [
        SoftwareConnection("2", "v", "hubex client a", False),
        SoftwareConnection("3", "w", "LRM 4", True),
    ]
    assert software_connections(Config(), Client("fr.health.a", logins=("x", "a"))) == own
    assert software_connections(Config(), Client("a")) is None
