"""The makers' bare server of Elasticsearch, from Maven, on loopback."""

import json
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from tests.deployed.box import CACHE, ROOT, outside
from tests.support.http_client import opener
from tests.support.listening import free_port
from tests.support.waiting import wait_until

ELK: Final = ROOT / "deploy" / "elk"
VERSION: Final = "8.19.16"
START_SECONDS: Final = 400.0
SETTINGS: Final = (
    "discovery.type=single-node",
    "network.host=127.0.0.1",
    "xpack.security.enabled=false",
    "node.store.allow_mmap=false",
    "cluster.routing.allocation.disk.threshold_enabled=false",
    "action.destructive_requires_name=false",
)
APART: Final = (
    "unshare",
    "--map-user=1000",
    "--map-group=1000",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
)
"""It refuses to run as root, and all its processes must end with the first."""


class Elasticsearch:
    def __init__(self, home: Path) -> None:
        self._home = home
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        java = outside('dirname "$(dirname "$(readlink -f "$(command -v java)")")"').strip()
        environment = {
            "ES_JAVA_HOME": java,
            "ES_JAVA_OPTS": "-Xms512m -Xmx512m -XX:TieredStopAtLevel=1",
            "ES_TMPDIR": str(self._home / "logs"),
            "PATH": "/usr/bin:/bin",
        }
        settings = (*SETTINGS, f"http.port={self.port}", f"transport.port={free_port()}")
        command = [
            *APART,
            str(self._home / "bin" / "elasticsearch"),
            *(f"-E{each}" for each in settings),
        ]
        self._process = process = subprocess.Popen(
            command, env=environment, stdin=subprocess.DEVNULL
        )
        wait_until(
            "Elasticsearch answers",
            lambda: process.poll() is not None or self.answers(),
            START_SECONDS,
        )
        assert process.poll() is None, "it has ended"

    def stop(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            wait_until("Elasticsearch is away", lambda: not self.answers())

    def ask(self, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(
            f"{self.url}/{path}", data, {"Content-Type": "application/json"}, method=method
        )
        with opener().open(request, timeout=60) as answer:
            return json.load(answer)

    def documents(self, query: object = None) -> list[dict[str, Any]]:
        """Return all documents, or those of a query, in the order in which they came."""
        self.ask("POST", "hubex-logs-*/_refresh")
        search = {"size": 10_000, "sort": ["_seq_no"], "query": query or {"match_all": {}}}
        with _unless_starting():
            return [
                hit["_source"]
                for hit in self.ask("POST", "hubex-logs-*/_search", search)["hits"]["hits"]
            ]
        return []

    def count(self) -> int:
        with _unless_starting():
            self.ask("POST", "hubex-logs-*/_refresh")
            return self.ask("GET", "hubex-logs-*/_count")["count"]
        return 0

    def answers(self) -> bool:
        with _unless_starting():
            return bool(self.ask("GET", "_cluster/health?wait_for_status=yellow"))
        return False


def _unless_starting() -> suppress:
    """A server or an index that is just being made gives no answer yet."""
    return suppress(OSError)


@contextmanager
def running(folder: Path) -> Iterator[Elasticsearch]:
    """Run a server that has the index template."""
    if not (zipped := CACHE / "es" / f"elasticsearch-{VERSION}.zip").exists():
        artifact = f"org.elasticsearch.distribution.integ-test-zip:elasticsearch:{VERSION}:zip"
        outside(
            f"mvn --batch-mode --quiet dependency:copy -Dartifact={artifact} "
            f'-DoutputDirectory="{zipped.parent}"'
        )
    outside(f'unzip -q "{zipped}" -d "{folder}"')
    server = Elasticsearch(folder / f"elasticsearch-{VERSION}")
    try:
        server.start()
        server.ask("PUT", "_index_template/hubex-logs", _template())
        yield server
    finally:
        server.stop()


def _template() -> Any:
    """Return the index template without what needs a module that the bare server lacks: ILM and
    mapper-extras."""
    template = json.loads(
        (ELK / "index-template.json").read_text().replace('"match_only_text"', '"text"')
    )
    del template["template"]["settings"]["index.lifecycle.name"]
    return template
