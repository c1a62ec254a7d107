"""The commands of the guides "Run a local hub" and "Add a client" work as they stand there."""

import re
import subprocess
from collections.abc import Iterator

import pytest

from demo.files import SAMPLE_SAMU
from demo.play import SDIS
from deploy.local import LocalCluster
from router.broker.management import NotFound, management_of
from router.directory.file import listed_content
from router.settings.config import load_config
from tests.support.hub import CHECKOUT, HUBEX

NEW = "fr.health.hub.samu440"
PAGES = [CHECKOUT / "docs" / "how-to" / name for name in ("run-a-local-hub.md", "add-a-client.md")]


@pytest.fixture
def lines(tls_cluster: LocalCluster) -> Iterator[str]:
    """Yield the pages' commands for the session's broker, which is as `local up` makes one and
    stays up."""
    text = "".join(page.read_text(encoding="utf-8") for page in PAGES)
    block = "".join(re.findall(r"```sh\n(.*?)```", text, re.DOTALL)).replace(
        "clients add", "clients add --test"
    )
    block = re.sub(r"(?m)^ *hubex ", "./hubex ", block)
    block = re.sub(r"hubex local up\b", rf"\g<0> --name {tls_cluster.name}", block)
    yield (
        block.replace(".hubex/default", str(tls_cluster.folder))
        + "kill %2; wait %2; kill %1; wait %1"
    )
    config = load_config(tls_cluster.folder / "hubex.toml", {})
    vhosts = [
        ("vhosts", config.hub.vhost),
        *(("vhosts", vhost.name) for vhost in listed_content(config).vhosts),
    ]
    for path in (*vhosts, ("users", SDIS), ("users", SAMPLE_SAMU), ("users", NEW)):
        try:
            management_of(config).delete(*path)
        except NotFound:
            pass


def test_the_documented_quickstart_sends_receives_and_traces_a_message(
    lines: str, tls_cluster: LocalCluster
) -> None:
    # However it ends, the router and the watch in the background must not keep their ports.
    command = [
        "timeout",
        "280",
        "bash",
        "-e",
        "-m",
        "-c",
        f"trap 'kill %1 %2 2>/dev/null || true' EXIT\n{lines}",
    ]
    done = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True)
    assert done.returncode == 0, done
    sent = re.search(rf"^sent ({re.escape(SDIS)}_\S+) ", done.stdout, re.MULTILINE)
    assert sent and re.search(rf"RC-EDA  Report  {re.escape(sent[1])}  from", done.stdout), done
    assert f"acknowledged to {SDIS}: RC-REF" in done.stdout
    added = re.search(rf"^sent ({re.escape(NEW)}_\S+) ", done.stdout, re.MULTILINE)
    assert added and re.search(
        rf"RC-EDA  Report  {re.escape(added[1])}  from {re.escape(NEW)}", done.stdout
    ), done
    traced = subprocess.run(
        [*HUBEX, "trace", sent[1], "--config", str(tls_cluster.folder / "hubex.toml")],
        cwd=CHECKOUT,
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert traced.returncode == 0 and "forwarded" in traced.stdout, traced
