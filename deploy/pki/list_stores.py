"""Updates a broker's revocation lists, which are in a folder or in a Kubernetes ConfigMap."""

import base64
import json
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from deploy.pki.authority import PUBLIC
from deploy.pki.fetching import Changes
from router import http_client
from router.settings.files import locked, write_atomically
from router.settings.sections import host_and_port
from router.tls.contexts import PkiError

SERVICE_ACCOUNT: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")
API_SECONDS: Final = 30.0

Update = Callable[[Mapping[str, bytes]], Changes]
"""A function that gets the current files by name, and returns how they must change."""


def update_folder(folder: Path, update: Update) -> Changes:
    """Change a folder's files, each by a rename, and return the changes. Raises OSError."""
    with locked(folder):
        changes = update(
            {file.name: file.read_bytes() for file in folder.iterdir() if file.is_file()}
        )
        for name, content in changes.items():
            if content is None:
                (folder / name).unlink(missing_ok=True)
            else:
                write_atomically(folder / name, content, PUBLIC)
    return changes


def update_config_map(name: str, update: Update) -> Changes:
    """Update a ConfigMap of this pod's namespace, and return the changes.

    Raises PkiError or OSError. If another writer changes the ConfigMap meanwhile, nothing is
    written and PkiError is raised.
    """
    found = _ask(name)
    binary = found.get("binaryData", {})
    files = {key: text.encode() for key, text in found.get("data", {}).items()}
    changes = update(files | {key: base64.b64decode(text) for key, text in binary.items()})
    if changes:
        patch = {
            "metadata": {"resourceVersion": found["metadata"]["resourceVersion"]},
            "data": {
                key: None if content is None else content.decode()
                for key, content in changes.items()
            },
            "binaryData": dict.fromkeys(changes.keys() & binary.keys()),
        }
        _ask(name, patch)
    return changes


def _ask(name: str, patch: object = None) -> Any:
    """Read or patch the ConfigMap as the pod's service account."""
    host = os.environ.get("KUBERNETES_SERVICE_HOST")
    port = os.environ.get("KUBERNETES_SERVICE_PORT", "443")
    if not host:
        raise PkiError("--config-map works only in a pod")
    namespace, token = (
        (SERVICE_ACCOUNT / file).read_text().strip() for file in ("namespace", "token")
    )
    server = host_and_port(host, int(port))
    try:
        answer = http_client.request(
            "GET" if patch is None else "PATCH",
            f"https://{server}/api/v1/namespaces/{namespace}/configmaps/{name}",
            body=None if patch is None else json.dumps(patch).encode(),
            headers={
                "Authorization": f"Bearer {token}",
                "Content-Type": "application/merge-patch+json",
            },
            ca_file=str(SERVICE_ACCOUNT / "ca.crt"),
            timeout_seconds=API_SECONDS,
        )
    except http_client.HttpError as error:
        raise PkiError(f"ConfigMap {name}: no answer from {server} ({error})") from None
    if not answer.is_success:
        words = answer.body[:400].decode(errors="replace").split()
        raise PkiError(f"ConfigMap {name}: {' '.join(words)}")
    return json.loads(answer.body)
