"""Finds and installs the tools that not every machine has.

`./hubex test` installs a tool for the first test that needs it, if it may (root, or sudo without a
password). Without the tool, that test is skipped with a line that says what is missing. In the run
of a whole tier, tests/conftest.py turns such a skip into a failure.
"""

import shutil
import subprocess
import sys
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path
from typing import Final, NamedTuple

import pytest

from deploy.local import BrokerNotFound, LocalClusterError
from deploy.local.balancer import haproxy
from deploy.local.broker_command import find_broker
from deploy.local.network import check_namespaces

ROOT: Final = Path(__file__).parents[2]
OPTIONAL: Final = "optional: "
"""The beginning of the reason for a skip that is allowed in a tier.

It is only for what nobody can install: data from outside the project, or a feature of the kernel.
"""


def optional(is_there: bool, what: str) -> pytest.MarkDecorator:
    """Return a marker that skips the test, even in a tier, unless `what` is there."""
    return pytest.mark.skipif(not is_there, reason=f"{OPTIONAL}needs {what}")


ONLY_WITH_PIP: Final = optional(find_spec("pip") is not None, "pip, which a venv of uv lacks")


def _has(*commands: str) -> bool:
    return all(map(shutil.which, commands))


def _finds(search: Callable[..., object], *arguments: str) -> bool:
    try:
        search(*arguments)
    except BrokerNotFound, LocalClusterError:
        return False
    return True


def postgresql_programs() -> list[Path]:
    """Return the folder of each PostgreSQL server that Debian has installed, outside the PATH."""
    return [server.parent for server in Path("/usr/lib/postgresql").glob("*/bin/postgres")]


class Need(NamedTuple):
    """Something to install."""

    what: str
    packages: str
    """Debian's, a lock file, or a module of Go with its version. Empty for what `./hubex` itself
    installs."""
    is_there: Callable[[], bool]


def _series() -> tuple[int, ...]:
    return tuple(map(int, find_broker().version().split(".")[:2]))


RABBITMQ: Final = Need("RabbitMQ", "", lambda: _finds(find_broker))
RABBITMQ_4_2: Final = Need("RabbitMQ 4.2", "", lambda: find_broker().version().startswith("4.2."))
RABBITMQ_4_3: Final = Need("RabbitMQ 4.3", "", lambda: _series() >= (4, 3))
HAPROXY: Final = Need("the balancer HAProxy", "haproxy", lambda: _finds(haproxy))
NETWORK_TOOLS: Final = Need("the command ip", "iproute2", lambda: _has("ip"))
DISK_TOOLS: Final = Need(
    "the commands mkfs.ext4 and fsfreeze",
    "e2fsprogs util-linux",
    lambda: _has("mkfs.ext4", "fsfreeze"),
)
MONITORING: Final = Need(
    "Prometheus or its Alertmanager",
    "prometheus prometheus-alertmanager",
    lambda: _has("prometheus", "promtool", "prometheus-alertmanager", "amtool"),
)
BROWSER: Final = Need(
    "the browser Chromium or Python's module seccomp",
    "chromium-headless-shell python3-seccomp",
    lambda: (
        _has("chromium-headless-shell")
        and any(Path("/usr/lib/python3/dist-packages").glob("seccomp.*"))
    ),
)
PDF_READER: Final = Need(
    "the commands pdfinfo and pdftotext", "poppler-utils", lambda: _has("pdfinfo", "pdftotext")
)
KUSTOMIZE: Final = Need(
    "kustomize 5",
    # Debian's kubectl has an older one.
    "sigs.k8s.io/kustomize/kustomize/v5@v5.8.3",
    lambda: _has(f"{sys.prefix}/bin/kustomize"),
)
OPENSSL: Final = Need("the command openssl", "openssl", lambda: _has("openssl"))
JQ: Final = Need("the commands jq and curl", "jq curl", lambda: _has("jq", "curl"))
SYSTEMD: Final = Need("the command systemd-analyze", "systemd", lambda: _has("systemd-analyze"))
COMPILER: Final = Need("a C compiler", "gcc libc6-dev", lambda: _has("cc"))
NODE: Final = Need("Node and npm", "nodejs npm", lambda: _has("node", "npm"))
PHP: Final = Need(
    "PHP with php-amqplib",
    "php-cli php-amqplib",
    lambda: _has("php") and Path("/usr/share/php/PhpAmqpLib").is_dir(),
)
POSTGRESQL: Final = Need("PostgreSQL", "postgresql", lambda: bool(postgresql_programs()))
FUZZER: Final = Need(
    "the fuzzer atheris", "requirements/fuzz.lock", lambda: find_spec("atheris") is not None
)
SPHINX: Final = Need(
    "Sphinx", "requirements/site.lock", lambda: find_spec("myst_parser") is not None
)

_config: pytest.Config


def configure(config: pytest.Config) -> None:
    """Before the first test."""
    global _config
    _config = config


def need(wanted: Need) -> None:
    """Back when it is there. Otherwise the test is skipped; without a broker it fails, as most
    would be skipped."""
    if not wanted.packages:
        return _need_broker(wanted)
    if wanted.is_there():
        return
    if wanted.packages.endswith(".lock"):
        by_hand = f"pip install --no-deps --require-hashes -r {wanted.packages}"
        command = [sys.executable, "-m", *by_hand.split()]
    elif "@" in wanted.packages:
        by_hand = f"GOBIN={sys.prefix}/bin go install {wanted.packages}"
        command = ["env", *by_hand.split()]
    else:
        by_hand = f"apt-get install {wanted.packages}"
        command = ["sh", "deploy/local/apt_install.sh", *wanted.packages.split()]
    if _config.getoption("--install"):
        # What it says is for whoever waits, not for the test's report.
        with _config.pluginmanager.getplugin("capturemanager").global_and_fixture_disabled():
            subprocess.run(command, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        if wanted.is_there():
            return
    pytest.skip(
        f"{wanted.what} is missing: `./hubex test` installs it where it may, or by hand: {by_hand}"
    )


def _need_broker(wanted: Need) -> None:
    if not RABBITMQ.is_there():
        pytest.fail(
            "RabbitMQ is missing: `./hubex test` installs it, or says why it cannot", pytrace=False
        )
    if not wanted.is_there():
        pytest.skip(f"needs {wanted.what}, and this is {find_broker().version()}")


def installed(command: list[str], what: str) -> None:
    """By the registry's ordinary client; the test is skipped where that cannot be."""
    if shutil.which(command[0]) is None:
        pytest.skip(f"{what} cannot be installed: there is no {command[0]}")
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=600
    )
    if done.returncode:
        pytest.skip(f"{what} cannot be installed here: {' '.join(done.stderr.split())[-200:]}")


def in_python(folder: Path, package: str) -> None:
    """Install a package of PyPI in a folder, where a program of that folder finds it."""
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--target", str(folder)]
    installed([*pip, package], package)


def in_node(folder: Path, package: str) -> Path:
    """Installs a package of npm in a folder; its `node_modules`."""
    need(NODE)
    options = ["--no-audit", "--no-fund", "--ignore-scripts", "--prefix", str(folder)]
    installed(["npm", "install", *options, package], package)
    return folder / "node_modules"


def locked_in_node(folder: Path) -> Path:
    """Install the packages of the project's package-lock.json in a folder; its `node_modules`."""
    need(NODE)
    for name in ("package.json", "package-lock.json", ".npmrc"):
        shutil.copy(ROOT / name, folder)
    options = ["--no-audit", "--no-fund", "--prefix", str(folder)]
    installed(["npm", "ci", *options], "the packages of package-lock.json")
    return folder / "node_modules"


def in_java(folder: Path) -> Path:
    """Install RabbitMQ's Java client in a folder; return the folder of its jars."""
    shutil.copy(ROOT / "examples/pom.xml", folder)
    command = ["mvn", "--batch-mode", "--quiet", "--file", str(folder / "pom.xml")]
    installed([*command, "dependency:copy-dependencies", "-DoutputDirectory=lib"], "amqp-client")
    return folder / "lib"


def in_go(folder: Path, source: Path, version: str) -> Path:
    """Build a program with this version of amqp091-go in a folder; return the program."""
    module = f"module client\ngo 1.27\nrequire github.com/rabbitmq/amqp091-go v{version}\n"
    (folder / "go.mod").write_text(module)
    shutil.copy(source, folder)
    installed(["go", "build", "-C", str(folder), "-mod=mod", "-o", "client"], "amqp091-go")
    return folder / "client"


def need_namespaces() -> None:
    """Root's, where the kernel and the container let root make them."""
    need(NETWORK_TOOLS)
    try:
        check_namespaces()
    except LocalClusterError as missing:
        pytest.skip(str(missing))


def need_mounts() -> None:
    """Folders of a test's own, full or read-only, that nobody else sees."""
    done = subprocess.run(
        ["unshare", "--mount", "mount", "-t", "tmpfs", "tmpfs", "/mnt"],
        capture_output=True,
        text=True,
    )
    if done.returncode != 0:
        pytest.skip(
            "a mount namespace needs root, and a container that lets root make one: "
            f"{done.stderr.strip()}"
        )
