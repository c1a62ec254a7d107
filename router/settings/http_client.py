"""The HTTP client of hubex.

Requests carry passwords and API keys, so they go directly to the configured address. Proxies of the
environment (`http_proxy`, `all_proxy`, `no_proxy` …) are ignored, and a redirect is an error.
"""

import ssl
import urllib.request
from http.client import HTTPResponse, HTTPSConnection
from typing import Any
from urllib.parse import urlsplit


class _NoRedirect(urllib.request.HTTPRedirectHandler):
    def redirect_request(self, *_args: Any, **_more: Any) -> None:
        return None


class _Through(urllib.request.BaseHandler):
    """Sends every request to one proxy. (urllib's own ProxyHandler would still obey `no_proxy`.)"""

    def __init__(self, proxy: str) -> None:
        self._host = urlsplit(proxy).netloc

    def http_request(self, request: urllib.request.Request) -> urllib.request.Request:
        request.set_proxy(self._host, "http")
        return request

    https_request = http_request


class _SystemTrust(urllib.request.HTTPSHandler):
    """Reads the system's authorities only for an HTTPS request.

    Since Python 3.12, urllib's own handler reads them for each opener, which costs far more than a
    request.
    """

    def __init__(self) -> None:
        urllib.request.AbstractHTTPHandler.__init__(self)

    def https_open(self, request: urllib.request.Request) -> HTTPResponse:
        return self.do_open(HTTPSConnection, request)


def opener(*, proxy: str = "", tls: ssl.SSLContext | None = None) -> urllib.request.OpenerDirector:
    """Build a urllib opener that follows no redirect and ignores the environment's proxies.

    `proxy` is "http://host:port", or "" for none. Without `tls`, the opener trusts the system's
    certificate authorities.
    """
    handlers: list[urllib.request.BaseHandler] = [urllib.request.ProxyHandler({}), _NoRedirect()]
    if proxy:
        handlers.append(_Through(proxy))
    handlers.append(_SystemTrust() if tls is None else urllib.request.HTTPSHandler(context=tls))
    return urllib.request.build_opener(*handlers)
