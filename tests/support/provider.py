"""A real identity provider on loopback: npm's oidc-provider, which the OpenID Foundation has
certified."""

import json
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from joserfc.jwk import RSAKey

from tests.support.needs import NODE, in_node, need
from tests.support.pages import page
from tests.support.waiting import wait_until

PACKAGE: Final = "oidc-provider@8.8.1"
"""The last one for Debian 12's Node."""
CLIENT_SECRET: Final = "a secret: with % and +"


@contextmanager
def running_provider(folder: Path, port: int, redirect_uri: str, key: RSAKey) -> Iterator[None]:
    """Its issuer is http://localhost:PORT: to a browser, another site than 127.0.0.1."""
    need(NODE)
    in_node(folder, PACKAGE)
    script = shutil.copy(Path(__file__).with_suffix(".mjs"), folder)
    (folder / "key.json").write_text(json.dumps(key.as_dict(private=True)))
    with (folder / "key.json").open() as key_file, (folder / "provider.out").open("w") as output:
        command = ["node", script, f"http://localhost:{port}", redirect_uri, CLIENT_SECRET]
        process = subprocess.Popen(command, stdin=key_file, stdout=output, stderr=output)
    try:
        wait_until("the provider answers", lambda: page(port, "/jwks")[0] == 200, 60.0)
        yield
    finally:
        process.kill()
        process.wait()
