"""An endpoint that takes Elasticsearch's bulk requests and answers its searches by terms, on loopback.

It stands in for a store that no Debian package brings; what ships to it and asks it is the real thing.
"""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

Document = dict[str, Any]


class Elasticsearch:
    """Listens from `start` to `stop`; `documents` outlive both, as (index, document). The port stays the same."""

    def __init__(self, port: int = 0) -> None:
        self.documents: list[tuple[str, Document]] = []
        self.refused: list[bytes] = []
        """Bulk requests that could not be read."""
        self.headers: dict[str, str] = {}
        """Of the last request."""
        self.port = port
        self._server: ThreadingHTTPServer | None = None

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def start(self) -> None:
        store = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            timeout = 10

            def do_GET(self) -> None:
                self._answer({"status": "green"})

            def do_POST(self) -> None:
                store.headers = {name.lower(): value for name, value in self.headers.items()}
                body = self.rfile.read(int(self.headers["Content-Length"]))
                if self.path.partition("?")[0] == "/_bulk":
                    self._answer(store._bulk(body))
                elif self.path.endswith("/_search"):
                    self._answer(store._search(self.path.split("/")[1], json.loads(body)))
                else:
                    self._answer({"error": self.path}, 404)

            def _answer(self, value: Any, code: int = 200) -> None:
                text = json.dumps(value).encode()
                self.send_response(code)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            def log_message(self, format: str, *args: object) -> None: ...

        class Server(ThreadingHTTPServer):
            daemon_threads = True

        self._server = Server(("127.0.0.1", self.port), Handler)
        self.port = self._server.server_address[1]
        threading.Thread(target=self._server.serve_forever, kwargs={"poll_interval": 0.05}).start()

    def stop(self) -> None:
        if self._server is not None:
            self._server.shutdown()
            self._server.server_close()
            self._server = None

    def _bulk(self, body: bytes) -> Any:
        lines = body.splitlines()
        try:
            pairs = [(json.loads(lines[n]), json.loads(lines[n + 1])) for n in range(0, len(lines), 2)]
        except (ValueError, IndexError):
            self.refused.append(body)
            return {"errors": True, "items": []}
        found = [(next(iter(action.values()))["_index"], document) for action, document in pairs]
        self.documents += found
        items = [{"index": {"_index": index, "status": 201}} for index, _ in found]
        return {"took": 1, "errors": False, "items": items}

    def _search(self, index: str, query: Any) -> Any:
        """Answer a `terms` query, sorted by @timestamp."""
        terms = query["query"]["terms"].items()
        hits = [
            {"_id": str(number), "_index": where, "_source": document}
            for number, (where, document) in enumerate(self.documents)
            if where.startswith(index.rstrip("*")) and any(document.get(name) in values for name, values in terms)
        ]
        hits.sort(key=lambda hit: hit["_source"]["@timestamp"], reverse=query["sort"] == [{"@timestamp": "desc"}])
        return {"hits": {"hits": hits[: query["size"]]}}
