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
    """Build `base` alone, or the site `example`, with these components of the release."""
    site = shutil.copytree(DEPLOY / "kubernetes" / "example", folder / "site")
    (site / "release").symlink_to(DEPLOY)
    file = site / "kustomization.yaml"
    wanted = yaml.safe_load(file.read_text())
    if resource == "base":
        wanted = {"resources": ["release/kubernetes/base"], "components": []}
    wanted["components"] += [f"release/kubernetes/components/{each}" for each in components]
    if "prometheus-operator" in components:
        script = DEPLOY / "kubernetes/components/prometheus-operator/rules.sh"
        (site / "rules.yaml").write_bytes(subprocess.check_output(["sh", script, RUNBOOKS]))
        wanted["resources"].append("rules.yaml")
    file.write_text(yaml.safe_dump(wanted))
    done = subprocess.run(
        [f"{sys.prefix}/bin/kustomize", "build", site],
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert done.returncode == 0, done.stderr
    return Cluster(done.stdout)
