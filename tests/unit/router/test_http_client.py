"""Tests of the HTTP client: its proxies, its errors, and the life of its connections."""

import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

import pytest

from router import http_client
from router.http_client import (
    HttpError,
    InvalidRequest,
    ResponseTooLarge,
    request,
    reused_connections,
)
from router.observe.shipping import ElasticsearchError, newest_shipped
from router.settings.config import load_config
from router.settings.sections import ConfigError
from tests.support.collector import Collector
from tests.support.keep_alive_server import KeepAliveServer
from tests.support.waiting import PATIENCE_SECONDS, wait_until

NOWHERE = "http://127.0.0.1:9"
AWAY = "http://logs.example.invalid"
get = partial(request, "GET", timeout_seconds=PATIENCE_SECONDS)
post = partial(request, "POST", timeout_seconds=PATIENCE_SECONDS)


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
        assert post(collector.url, body=b"[]").status == 200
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


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[KeepAliveServer]:
    monkeypatch.setattr(http_client, "IDLE_MAX_SECONDS", PATIENCE_SECONDS)
    with KeepAliveServer() as running:
        yield running
        wait_until("the client has closed every connection", lambda: not running.open_connections)


def test_the_http_client_does_not_follow_redirects(server: KeepAliveServer) -> None:
    assert get(f"{server.url}/302").status == 302
    assert server.paths == ["/302"]


def test_requests_share_a_connection_only_within_one_block(server: KeepAliveServer) -> None:
    for _ in range(2):
        with reused_connections():
            with reused_connections():
                get(f"{server.url}/404")
            post(server.url)
    assert len(server.connections) == 2
    get(server.url)
    get(server.url)
    assert len(server.connections) == 4


def test_a_single_request_gets_its_answer_although_a_sloppy_header_hides_its_length(
    server: KeepAliveServer,
) -> None:
    assert get(f"{server.url}/sloppy").body == b"{}"


def test_another_thread_neither_uses_nor_closes_the_connection_of_a_block(
    server: KeepAliveServer,
) -> None:
    with reused_connections(), ThreadPoolExecutor(1) as other_thread:
        get(server.url)
        other_thread.submit(reused_connections()(get), server.url).result()
        get(server.url)
        assert len(server.connections) == 2


@pytest.mark.parametrize("path", ("/503", "/401", "/hang-up", "/cut"))
def test_a_failed_request_is_not_sent_again_and_its_connection_is_dropped(
    server: KeepAliveServer, path: str
) -> None:
    with reused_connections():
        get(server.url)
        with suppress(HttpError):
            assert not post(server.url + path).is_success
        assert get(server.url).is_success
    assert (server.paths, len(server.connections)) == (["/", path, "/"], 2)


def test_a_request_succeeds_after_the_server_has_closed_the_idle_connection(
    server: KeepAliveServer,
) -> None:
    with reused_connections():
        get(server.url)
        server.connections[0].shutdown(socket.SHUT_RDWR)
        wait_until("the server has closed it", lambda: not server.open_connections)
        assert post(server.url).is_success


def test_a_connection_is_replaced_after_a_pause(
    server: KeepAliveServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(http_client, "IDLE_MAX_SECONDS", 0.0)
    with reused_connections():
        get(server.url)
        post(server.url)
    assert len(server.connections) == 2


def test_an_answer_above_the_limit_is_refused(server: KeepAliveServer) -> None:
    assert get(server.url, max_bytes=2).body == b"{}"
    with pytest.raises(ResponseTooLarge):
        get(server.url, max_bytes=1)


@pytest.mark.parametrize("token", ("secret\nmore", "secret€"))
def test_the_error_for_an_impossible_header_does_not_quote_it(
    server: KeepAliveServer, token: str
) -> None:
    with pytest.raises(InvalidRequest) as raised:
        get(server.url, headers={"Authorization": token})
    assert "secret" not in str(raised.value) and raised.value.__suppress_context__
