"""A proxy on loopback that alters a real management API's answers, as another release would."""

import json
import threading
from contextlib import contextmanager
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit


@contextmanager
def api_without(url, resource, field):
    """Yield the address of an API whose answers about `resource` lack `field`."""

    class Proxy(BaseHTTPRequestHandler):
        def log_message(self, *_):
            pass

        def relay(self):
            body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
            real = HTTPConnection(urlsplit(url).netloc)
            kept = {key: self.headers.get(key, "") for key in ("Authorization", "Content-Type")}
            real.request(self.command, self.path, body, kept)
            answer = real.getresponse()
            text = answer.read()
            real.close()
            if answer.status == 200 and self.path.startswith(f"/api/{resource}"):
                found = json.loads(text)
                for each in found if isinstance(found, list) else [found]:
                    each.pop(field, None)
                text = json.dumps(found).encode()
            self.send_response(answer.status)
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

        do_GET = do_PUT = do_POST = do_DELETE = relay

    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
