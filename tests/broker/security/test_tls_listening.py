"""Who listens to the event stream where the broker has TLS, by a certificate of its own; the
workers that speak in it do so by the router's.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from router.settings.config import load_config
from tests.support.hub import A2, A, Hub, S, removed_afterwards, wait_until
from tests.support.watch import Watch


def connection_of_the_watch(hub: Hub) -> dict[str, Any] | None:
    """As the management API tells it, some seconds late."""
    all_of_them = hub.management.get("connections")
    return next(
        (
            each
            for each in all_of_them
            if (each["vhost"], each["user"])
            == (load_config(hub.config, {}).hub.vhost, "hubex-watch")
        ),
        None,
    )


def test_the_delivery_watch_certificate_can_read_the_event_stream_but_a_client_one_cannot(
    tls_cluster: LocalCluster, tmp_path: Path
) -> None:
    clients = [Client(A), Client(A2), Client(S, format=Format.JSON)]
    with (
        Hub(tls_cluster, tmp_path, clients, vhost="tls-listening", workers={"count": 1}) as hub,
        removed_afterwards(hub),
    ):
        hub.apply()
        hub.start()
        a, s = hub.party(A), hub.party(S)
        watch = Watch(hub)
        watch.start()
        try:
            payload = a.send(a.message(s))
            s.receives(payload)
            watch.wait_stored(json.loads(payload)["distributionID"])
            listening = wait_until(
                "the broker's statistics tell of its connection",
                lambda: connection_of_the_watch(hub),
            )
            assert listening["ssl"] and listening["auth_mechanism"] == "EXTERNAL"
            certificates = tls_cluster.certificates
            assert certificates is not None
            watch.kill()
            with pytest.MonkeyPatch.context() as environment:
                environment.setenv("HUBEX_WATCH__CERTIFICATE_FILE", str(certificates.client(A2)))
                watch.spawn()
            wait_until(
                "a client's certificate is refused",
                lambda: "may not enter it" in hub.output.read_text(),
            )
            assert not watch.verdicts()
        finally:
            watch.kill()
