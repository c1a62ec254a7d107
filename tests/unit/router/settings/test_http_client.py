"""HTTP requests use only a proxy from the configuration, never one from the environment."""

import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

from router.observe.shipping import ElasticsearchError, newest_shipped
from router.settings.config import load_config
from router.settings.http_client import opener
from router.settings.sections import ConfigError
from tests.support.collector import Collector
from tests.support.waiting import PATIENCE_SECONDS

NOWHERE = "http://127.0.0.1:9"
AWAY = "http://logs.example.invalid"


@pytest.mark.parametrize(
    "environment",
    [
        {"http_proxy": NOWHERE},
        {"http_proxy": NOWHERE, "no_proxy": "localhost"},
        {"HTTP_PROXY": NOWHERE, "HTTPS_PROXY": NOWHERE, "ALL_PROXY": NOWHERE},
        {"all_proxy": "socks5://127.0.0.1:9"},
    ],
)
def test_http_requests_ignore_proxy_environment_variables(
    environment: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    with Collector() as collector:
        request = urllib.request.Request(collector.url, b"[]")
        with opener().open(request, timeout=PATIENCE_SECONDS) as answer:
            assert answer.status == 200
        config = load_config(None, {"HUBEX_ELASTICSEARCH__URL": collector.url})
        with pytest.raises(ElasticsearchError):  # a collector of spans finds no lines
            newest_shipped(config.elasticsearch, "a")
        assert [path for path, _ in collector.posts] == [
            "/v1/traces",
            "/v1/traces/hubex-logs-*/_search",
        ]


def test_a_configured_http_proxy_is_used_despite_no_proxy_in_the_environment(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("no_proxy", "*")
    with Collector() as proxy:
        address = proxy.url.removesuffix("/v1/traces")
        config = load_config(
            None, {"HUBEX_ELASTICSEARCH__URL": AWAY, "HUBEX_ELASTICSEARCH__PROXY": address}
        )
        with pytest.raises(ElasticsearchError):
            newest_shipped(config.elasticsearch, "a")
        assert [path for path, _ in proxy.posts] == [f"{AWAY}/hubex-logs-*/_search"]


@pytest.mark.parametrize(
    "proxy", ["proxy:3128", "https://proxy:3128", "http://user:password@proxy:3128", "http://"]
)
def test_an_invalid_proxy_address_is_a_configuration_error(proxy: str) -> None:
    with pytest.raises(ConfigError, match="login.proxy"):
        load_config(None, {"HUBEX_LOGIN__PROXY": proxy})


def test_the_http_client_does_not_follow_redirects() -> None:
    class Elsewhere(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(302)
            self.send_header("Location", "/elsewhere")
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None: ...

    with HTTPServer(("127.0.0.1", 0), Elsewhere) as server:
        thread = Thread(target=server.handle_request)
        thread.start()
        with pytest.raises(urllib.error.HTTPError) as raised:
            opener().open(f"http://127.0.0.1:{server.server_address[1]}/", timeout=PATIENCE_SECONDS)
        raised.value.close()
        thread.join()
        assert raised.value.code == 302
