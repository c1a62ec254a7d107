"""A site on the box's Kubernetes, as docs/how-to/install-on-kubernetes.md makes one."""

import json
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import msgspec

from tests.deployed.box import RIG, ROOT, STATE, Box
from tests.deployed.documents import VERSION, commands
from tests.deployed.traffic import Outcome
from tests.support.waiting import wait_until

PATIENCE_SECONDS: Final = 420.0
ADDRESS: Final = "mq.example.org"
PAGES: Final = "test.hub.example.org"
REGISTRY: Final = "registry.example.org/hubex"
MESSAGES: Final = 20
NO_HOURLY_BACKUP: Final = """
  - target: {kind: CronJob, name: backup}
    patch: '[{"op": "add", "path": "/spec/suspend", "value": true}]'"""
"""Until a test sets up the backup, its hourly pod would wait for a Secret."""


def eventually[T](what: str, test: Callable[[], T | None]) -> T:
    """Wait as `wait_until` does, with a pause: each look starts a program in a pod."""

    def look() -> T | None:
        if not (found := test()):
            time.sleep(3)
        return found

    return wait_until(what, look, PATIENCE_SECONDS)


class Site:
    def __init__(self, box: Box) -> None:
        self.box = box
        self.folder = STATE / "site"

    def run(self, script: str) -> str:
        """Run commands in the site's folder, in a shell that has read commands.sh."""
        return self.box.run(f'cd "{self.folder}"; . release/commands.sh kubernetes\n{script}')

    def install(self, older_checkout: Path | None = None) -> None:
        """Install as a pilot, on a platform that has Traefik and collects logs itself."""
        guides = older_checkout or ROOT
        checkout = older_checkout or self.box.checkout
        self.box.run(f'cd "{checkout}"\n{commands("cp -r deploy", guides)}')
        self.edit("kustomization.yaml", "components/backup\n", "components/backup\n  - pilot\n")
        if older_checkout:
            self.edit("kustomization.yaml", "  - release/kubernetes/components/logs\n", "")
            self.edit("hubex.toml", r"\[elasticsearch\]\n.*\n", "")
        self.edit("kustomization.yaml", "patches:", f"patches:{NO_HOURLY_BACKUP}")
        self.edit("test-interface.yaml", "nginx", "traefik")
        self.box.run(f'cd "{self.folder}"\n{commands("pilot.sh", guides)}')
        self.run(commands("create secret generic test-clients", guides))
        self.run("kubectl label namespace hubex pod-security.kubernetes.io/enforce=restricted")
        self.run(commands("# the first start", guides))

    def open_ingress(self) -> None:
        """Give the Ingress its certificate, and start its controller."""
        self.run(f"""openssl req -x509 -newkey rsa:2048 -nodes -keyout pages.key -out pages.crt \\
                -subj /CN={PAGES} -addext subjectAltName=DNS:{PAGES}
            kubectl create secret tls pages --cert pages.crt --key pages.key
            "{RIG}/traefik.sh" """)

    def checkout_of(self, version: str) -> Path:
        """Return a copy of the checkout whose manifests name this version of the image."""
        folder = STATE / f"checkout-{version}"
        shutil.copytree(self.box.checkout, folder, dirs_exist_ok=True)
        for file in folder.rglob("*.yaml"):
            file.write_text(file.read_text().replace(f"hubex:{VERSION}", f"hubex:{version}"))
        return folder

    def edit(self, file: str, pattern: str, replacement: str) -> None:
        text, count = re.subn(pattern, replacement, (self.folder / file).read_text())
        assert count == 1, pattern
        (self.folder / file).write_text(text)

    def health(self) -> dict[str, Any]:
        """Return the report of `hubex health`, or nothing while its pod is away."""
        found: dict[str, Any] = json.loads(self.run("hubex health --json || true") or "{}")
        return found

    def machines(self, name: str) -> dict[str, str]:
        """Return the machine of each pod of a workload that is ready and not ending."""
        pods = json.loads(
            self.run(f"kubectl get pods --selector app.kubernetes.io/name={name} --output json")
        )["items"]
        return {
            pod["metadata"]["name"]: pod["spec"]["nodeName"]
            for pod in pods
            if "deletionTimestamp" not in pod["metadata"]
            and ("Ready", "True")
            in ((each["type"], each["status"]) for each in pod["status"].get("conditions", ()))
        }

    def curl(self, path: str, options: str = "") -> str:
        """Ask the pages through the Ingress, with the cookies of earlier calls."""
        return self.run(f"""curl -sS --cookie jar --cookie-jar jar --cacert pages.crt {options} \\
            --connect-to ::127.0.0.1:443 https://{PAGES}{path}""")

    def page(self, path: str, options: str = "") -> Any:
        """Return the JSON of a page. The controller needs a moment to learn of a new pod."""
        return json.loads(self.curl(path, f"--fail --retry 5 {options}"))

    def wait_whole(self) -> None:
        """Wait until health says UP. The broker must then agree: each queue has its three members,
        and all run."""
        report: dict[str, Any] = {}
        try:
            eventually(
                "health says UP",
                lambda: report.update(self.health()) or report.get("health") == "UP",
            )
        except AssertionError as error:
            raise AssertionError(
                f"{error}: {[e for e in report.get('parts', ()) if e['health'] != 'UP']}"
            ) from None
        for vhost in self.run("rabbitmqctl -s list_vhosts").split():
            listed = self.run(
                f"rabbitmqctl -q list_queues -p {vhost} name type online --formatter json"
            )
            short = [
                each
                for each in json.loads(listed)
                if each["type"] != "classic" and len(each["online"]) != 3
            ]
            assert short == [], "health says UP"

    def start_clients(self, options: str = "") -> subprocess.Popen[str]:
        """Start traffic.py against the clients' address."""
        self.run(f"""address=$(kubectl get service broker-clients \
            --output 'jsonpath={{.spec.clusterIP}}')
            rm /etc/hosts; printf '127.0.0.1 localhost\\n%s {ADDRESS}\\n' $address >/etc/hosts""")
        tls = self.folder / "pilot" / "tls"
        return self.box.start(
            f'cd "{ROOT}"; exec python -m tests.deployed.traffic {ADDRESS} "{tls}" {options}'
        )

    @contextmanager
    def traffic(self) -> Iterator[Callable[[], None]]:
        """Send under the ledger during the block. Yield a function that waits for more messages to
        arrive."""
        with self.start_clients() as process:

            def arrived() -> int:
                assert process.stdin and process.stdout
                print(file=process.stdin, flush=True)
                return int(process.stdout.readline())

            def passes() -> None:
                wanted = arrived() + MESSAGES
                wait_until("messages pass", lambda: arrived() >= wanted, PATIENCE_SECONDS)

            passes()
            yield passes
            passes()
            outcome = msgspec.json.decode(process.communicate()[0], type=Outcome)
        verdict = outcome.verdict
        print(
            f"{verdict.confirmed} confirmed, {verdict.lost} lost, "
            f"longest gap {outcome.longest_gap_seconds:.0f} s"
        )
        assert verdict.ok, verdict
