"""The requests with which a pod updates the ConfigMap of revocation lists."""

import ssl
from pathlib import Path

import pytest

from deploy.pki import list_stores
from deploy.pki.authority import Authority
from router.tls.contexts import PkiError
from tests.support.keep_alive_server import KeepAliveServer


def test_a_pod_asks_for_its_config_map_only_a_server_that_its_service_account_trusts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    own, foreign = Authority(tmp_path / "own"), Authority(tmp_path / "foreign")
    own.init()
    foreign.init()
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(own.issue("api", ("127.0.0.1",)))
    (tmp_path / "namespace").write_text("hubex")
    (tmp_path / "token").write_text("secret")
    monkeypatch.setattr(list_stores, "SERVICE_ACCOUNT", tmp_path)
    with KeepAliveServer(tls) as server:
        monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
        monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(server.server_port))
        (tmp_path / "ca.crt").write_bytes(foreign.bundle.read_bytes())
        with pytest.raises(PkiError, match="certificate verify failed"):
            list_stores.update_config_map("lists", lambda _: {})
        (tmp_path / "ca.crt").write_bytes(own.bundle.read_bytes())
        list_stores.update_config_map("lists", lambda _: {})
    assert server.paths == ["/api/v1/namespaces/hubex/configmaps/lists"]
