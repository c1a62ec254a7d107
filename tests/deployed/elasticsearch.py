"""The makers' bare server of Elasticsearch, from Maven, in the version of deploy/kubernetes, on
loopback."""

import json
import re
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
MANIFEST: Final = ROOT / "deploy" / "kubernetes" / "components" / "logs" / "elasticsearch.yaml"
VERSION: Final = re.findall(r"/elasticsearch:(\S+)", MANIFEST.read_text())[0]
START_SECONDS: Final = 400.0
SETTINGS: Final = (
    "discovery.type=single-node",
    "network.host=127.0.0.1",
    "xpack.security.enabled=false",
    "node.store.allow_mmap=false",
    "cluster.routing.allocation.disk.threshold_enabled=false",
    "action.destructive_requires_name=false",
)


class Elasticsearch:
    def __init__(self) -> None:
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"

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
    home, server = folder / f"elasticsearch-{VERSION}", Elasticsearch()
    java = outside('dirname "$(dirname "$(readlink -f "$(command -v java)")")"').strip()
    environment = {"ES_JAVA_HOME": java, "ES_TMPDIR": str(home / "logs"), "PATH": "/usr/bin:/bin"}
    environment["ES_JAVA_OPTS"] = "-Xms512m -Xmx512m -XX:TieredStopAtLevel=1"
    settings = (*SETTINGS, f"http.port={server.port}", f"transport.port={free_port()}")
    # It refuses to run as root; all its processes end with the first.
    apart = (
        "unshare",
        "--map-user=1000",
        "--map-group=1000",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
    )
    command = [*apart, str(home / "bin" / "elasticsearch"), *(f"-E{each}" for each in settings)]
    with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL) as process:
        try:
            wait_until(
                "Elasticsearch answers",
                lambda: process.poll() is not None or server.answers(),
                START_SECONDS,
            )
            assert process.poll() is None, "it has ended"
            server.ask("PUT", "_index_template/hubex-logs", _template())
            yield server
        finally:
            process.kill()


def _template() -> Any:
    """Return the index template without what needs a module that the bare server lacks: ILM and
    mapper-extras."""
    template = json.loads(
        (ELK / "index-template.json").read_text().replace('"match_only_text"', '"text"')
    )
    del template["template"]["settings"]["index.lifecycle.name"]
    return template
