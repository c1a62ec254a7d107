"""What kustomize makes of deploy/kubernetes. tests/deployed runs it."""

import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import yaml

DEPLOY: Final = Path(__file__).parents[2] / "deploy"
RUNBOOKS: Final = "https://hub.example/alerts.md?a&b"

Object = dict[str, Any]


class Cluster:
    """The objects of a build."""

    def __init__(self, text: str) -> None:
        self.objects: list[Object] = [each for each in yaml.safe_load_all(text) if each]

    def all(self, *kinds: str) -> list[Object]:
        return [each for each in self.objects if each["kind"] in kinds]

    def get(self, kind: str, name: str) -> Object:
        (found,) = (each for each in self.all(kind) if each["metadata"]["name"] == name)
        return found

    def pods(self) -> Iterator[tuple[str, Object]]:
        """Yield the name and the template of each workload."""
        for each in self.all("Deployment", "StatefulSet", "DaemonSet"):
            yield each["metadata"]["name"], each["spec"]["template"]

    def containers(self) -> Iterator[tuple[str, Object]]:
        """Yield each container, with the name of its workload."""
        for name, template in self.pods():
            spec = template["spec"]
            yield from (
                (name, each) for each in (*spec.get("initContainers", ()), *spec["containers"])
            )


def built(folder: Path, resource: str, *components: str) -> Cluster:
    """Build `base` or `example` with these components, in a copy of deploy/."""
    kubernetes = (
        shutil.copytree(DEPLOY, folder / "deploy", ignore=shutil.ignore_patterns("made", "site"))
        / "kubernetes"
    )
    subprocess.run(
        ["sh", kubernetes / "components/prometheus-operator/rules.sh", RUNBOOKS], check=True
    )
    wanted = {"resources": [resource], "components": [f"components/{each}" for each in components]}
    if resource == "example":  # a site lists its components beside its image
        wanted["images"] = yaml.safe_load((kubernetes / "example/kustomization.yaml").read_text())[
            "images"
        ]
    (kubernetes / "kustomization.yaml").write_text(yaml.safe_dump(wanted))
    done = subprocess.run(
        [f"{sys.prefix}/bin/kustomize", "build", kubernetes],
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert done.returncode == 0, done.stderr
    return Cluster(done.stdout)
