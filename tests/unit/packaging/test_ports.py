"""deploy/SECURITY.md has a row for every port that something listens on."""

import re
from pathlib import Path

from router.settings.config import config_reference

DEPLOY = Path(__file__).parents[3] / "deploy"
LISTENING = {
    "kubernetes/**/*.yaml": r"(?:containerPort|targetPort|endPort): (\d+)",
    "kubernetes/components/broker/network.yaml": r"\bport: (\d{4,})",
    "compose.yaml": r"(?<!group_add: \[)[:\"](\d{4,5})\"[],]",
    "rabbitmq/*.conf": r"(?m)^(?:listeners\.\S+|\S+\.port) = (\d+)$",
    "rabbitmq/hubex/*.erl": r'_PORT, "(\d+)"',
}
"""Files of deploy/ -> how they name a port."""


def test_every_port_has_its_row() -> None:
    ports = {default for key, default, _ in config_reference() if key.endswith(".port")}
    for files, naming in LISTENING.items():
        found = {port for file in DEPLOY.glob(files) for port in re.findall(naming, file.read_text())}
        assert found, files
        ports |= found
    table = (DEPLOY / "SECURITY.md").read_text().partition("## Ports")[2].partition("\n## ")[0]
    covered = re.findall(r"\d+", " ".join(re.findall(r"(?m)^\| ([^|]+)", table)))
    assert ports - set(covered) == set()
