"""HAProxy on loopback as the proxy that terminates TLS in front of the pages (docs/login.md)."""

import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from deploy.local.balancer import haproxy
from deploy.pki.authority import Authority
from tests.support.needs import HAPROXY, need


@contextmanager
def tls_proxy(folder: Path, upstream_port: int) -> Iterator[str]:
    """Yield the proxy's URL. Like nginx by default, it tells the pages nothing of that URL."""
    need(HAPROXY)
    authority = Authority(folder / "proxy-pki")
    authority.init()
    certificate = authority.issue("pages", ("127.0.0.1",))
    with socket.create_server(("127.0.0.1", 0)) as listening:
        settings = folder / "haproxy.cfg"
        settings.write_text(f"""listen pages
  mode http
  timeout connect 60s
  timeout client 60s
  timeout server 60s
  bind fd@{listening.fileno()} ssl crt {certificate}
  http-request set-header Host 127.0.0.1:{upstream_port}
  server pages 127.0.0.1:{upstream_port}
""")
        command = [haproxy(), "-db", "-n", "100", "-f", str(settings)]
        with subprocess.Popen(command, pass_fds=[listening.fileno()]) as process:
            try:
                yield f"https://127.0.0.1:{listening.getsockname()[1]}"
            finally:
                process.kill()
