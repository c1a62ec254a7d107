"""Builds the files and the environment of a local node: configuration, plugins and users.

The files that every node of a hub has come from deploy/rabbitmq; this module adds the local
settings.

Invariant: RabbitMQ gets only paths that are relative to the node's folder, in which it runs. It
reads some paths as patterns, hands others to a shell, and takes a # for a comment. So the name of a
parent folder could make it skip the settings that keep it on loopback.
"""

import json
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from deploy.local.entrance import Entrance
from deploy.local.ports import Ports
from router.names import LOCAL_CLUSTER_NAME
from router.settings.files import write_atomically

MIB: Final = 1024 * 1024
DEPLOYED: Final = Path(__file__).parents[1] / "rabbitmq"
COMMON: Final = ("rabbitmq.conf", "rabbitmq-env.conf", "advanced.config", "hubex/*")
DEFINITIONS: Final = "definitions.json"

PLUGINS: Final = (
    "rabbitmq_management",
    "rabbitmq_prometheus",
    "rabbitmq_shovel",
    "rabbitmq_shovel_management",
)
LOGIN_BY_CERTIFICATE: Final = "rabbitmq_auth_mechanism_ssl"
PASSED_ON: Final = ("PATH", "TMPDIR", "TZ")
"""The only variables of our environment that reach the broker.

Others could be the RABBITMQ_* and ERL_* variables of another broker.
"""


def install(path: Path, text: str) -> bool:
    """Write a file for its owner only, unless it has this text already; return whether written."""
    if path.is_file() and path.read_text(encoding="utf-8") == text:
        return False
    write_atomically(path, text.encode(), 0o600)
    return True


class Tls(NamedTuple):
    """The paths of a node's TLS files, relative to the node's folder."""

    bundle: str
    certificate: str
    crl_folder: str
    cluster: str


def local_conf(address: str, ports: Ports, nodes: int, tls: bool, entrance: Entrance | None) -> str:
    """Return a node's own configuration, which is read after the common one.

    `nodes` is the number of nodes in the cluster.
    """
    addresses = {ports.amqp: address}
    if entrance:
        addresses[entrance.port] = entrance.address
    lines = {
        **_listeners(addresses, tls),
        "cluster_name": LOCAL_CLUSTER_NAME,
        f"management.{'ssl' if tls else 'tcp'}.ip": address,
        f"management.{'ssl' if tls else 'tcp'}.port": ports.management,
        "prometheus.tcp.ip": address,
        "prometheus.tcp.port": ports.prometheus,
        # Users come from here at every start; a node that reads definitions makes no guest.
        "load_definitions": DEFINITIONS,
        "disk_free_limit.absolute": 256 * MIB,
        "vm_memory_high_watermark.absolute": _memory_bytes(nodes),
        # A killed node reads its write-ahead log before it serves; small enough for seconds.
        "raft.wal_max_size_bytes": 128 * MIB,
        # Local only: depths in the management API are at most a second old.
        "collect_statistics_interval": 1000,
        # The same for the list of consumers, from which the workers' assignment follows. By
        # default it is 5 s old.
        "management.sample_retention_policies.global.minute": 5,
        "management.sample_retention_policies.basic.minute": 1,
        "management.sample_retention_policies.detailed.minute": 5,
        "log.file": "node.log",
        "log.file.level": "info",
        "log.file.rotation.size": 32 * MIB,
        "log.file.rotation.count": 3,
    }
    return _text(lines)


def peers_conf(names: Sequence[str]) -> str:
    """Return the peer discovery settings for a node without data.

    `names` should be only one serving node and the node itself, because RabbitMQ 4.0 waits ten
    seconds for each listed node that is silent.
    """
    lines = {
        f"cluster_formation.classic_config.nodes.{at}": name for at, name in enumerate(names, 1)
    }
    return _text({"cluster_formation.peer_discovery_backend": "classic_config", **lines})


def _text(lines: Mapping[str, object]) -> str:
    return "".join(f"{key} = {value}\n" for key, value in lines.items())


def _listeners(addresses: Mapping[int, str], tls: bool) -> dict[str, str]:
    """Return the settings of the AMQP listeners. `addresses` has the address of each port."""
    listeners = {
        f"listeners.{'ssl' if tls else 'tcp'}.{number}": f"{address}:{port}"
        for number, (port, address) in enumerate(addresses.items(), 1)
    }
    if tls:
        return {"listeners.tcp": "none", **listeners}
    # Experiments without TLS: users have passwords.
    return {**listeners, "auth_mechanisms.1": "PLAIN"}


def common_files(tls: Tls | None) -> dict[str, str]:
    """Return the text of each file that all nodes share (`COMMON`), by its path in deploy/rabbitmq.

    The paths of the local certificates are filled in, and the default user is removed. If `tls` is
    None, the TLS settings of the management API are removed too.
    """
    paths = (path for pattern in COMMON for path in DEPLOYED.glob(pattern))
    texts = {str(path.relative_to(DEPLOYED)): path.read_text(encoding="utf-8") for path in paths}
    # The users come from definitions.
    unused = ("default_user", "default_pass", *(() if tls else ("management.ssl.",)))
    lines = texts["rabbitmq.conf"].splitlines(keepends=True)
    texts["rabbitmq.conf"] = "".join(line for line in lines if not line.startswith(unused))
    places = zip(
        ("tls/ca.pem", "tls/server.pem", "tls/crl", "tls/cluster.pem"), tls or (), strict=False
    )
    for deployed, local in (*places, ("", "")):
        texts = {
            name: text.replace(f"/etc/rabbitmq/{deployed}", local) for name, text in texts.items()
        }
    return texts


def _memory_bytes(nodes: int) -> int:
    """Return a node's memory watermark.

    The nodes share 40 % of the machine's memory, and each gets at most 3 GiB.
    """
    return min(
        3 * 1024 * MIB, os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") * 2 // 5 // nodes
    )


def enabled_plugins(tls: bool) -> str:
    return f"[{','.join((*PLUGINS, LOGIN_BY_CERTIFICATE) if tls else PLUGINS)}].\n"


def definitions(users: dict[str, tuple[str, str]]) -> str:
    """Return a definitions file for users given as name -> (password hash, tags).

    A user without a hash logs in by certificate. `hubex topology apply` creates vhosts, permissions
    and queues.
    """
    algorithm = "rabbit_password_hashing_sha256"
    listed = [
        {"name": name, "password_hash": hashed, "hashing_algorithm": algorithm, "tags": tags}
        for name, (hashed, tags) in users.items()
    ]
    return json.dumps({"users": listed}, indent=1) + "\n"


def erlang_environment(home: Path, addresses: Sequence[str], ports: Ports) -> dict[str, str]:
    """Return the environment of every Erlang process of the cluster: epmd, nodes and tools."""
    environment = {name: os.environ[name] for name in PASSED_ON if name in os.environ}
    return environment | {
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "ERL_EPMD_PORT": str(ports.epmd),
        # epmd adds 127.0.0.1 by itself.
        "ERL_EPMD_ADDRESS": ",".join(addresses),
    }


NO_BUSY_WAITING: Final = "+sbwt none +sbwtdcpu none +sbwtdio none"
"""Erlang's flags against busy waiting, which RabbitMQ sets for its node but not for its tools.

Without them an idle Erlang thread spins and yields the processor, and Linux then serves it last.
On a busy machine, `rabbitmqctl eval` then takes about four times as long.
"""


def node_environment(name: str, address: str, ports: Ports) -> dict[str, str]:
    """Return the variables that keep a node and its tools from reading anything in /etc."""
    # Also binds the short-lived Erlang processes of the start script to this address.
    interface = f"-kernel inet_dist_use_interface {{{address.replace('.', ',')}}}"
    return {
        "ERL_AFLAGS": f"{interface} {NO_BUSY_WAITING}",
        "HUBEX_CHECK_PORT": str(ports.check),
        "RABBITMQ_NODENAME": name,
        "RABBITMQ_USE_LONGNAME": "true",
        "RABBITMQ_DIST_PORT": str(ports.distribution),
        "RABBITMQ_CTL_DIST_PORT_MIN": str(ports.tools[0]),
        "RABBITMQ_CTL_DIST_PORT_MAX": str(ports.tools[1]),
        # A shell and Erlang's loader would each search their own path for a name without a slash.
        "RABBITMQ_CONF_ENV_FILE": "./rabbitmq-env.conf",
        "RABBITMQ_CONFIG_FILE": "./rabbitmq.conf",
        "RABBITMQ_CONFIG_FILES": "conf.d",
        "RABBITMQ_ADVANCED_CONFIG_FILE": "./advanced.config",
        "RABBITMQ_ENABLED_PLUGINS_FILE": "enabled_plugins",
        "RABBITMQ_MNESIA_BASE": "data",
        "RABBITMQ_MNESIA_DIR": "data/node",
        "RABBITMQ_FEATURE_FLAGS_FILE": "data/feature_flags",
        "RABBITMQ_PLUGINS_EXPAND_DIR": "data/plugins",
        "RABBITMQ_GENERATED_CONFIG_DIR": "data/config",
        "RABBITMQ_PID_FILE": "data/pid",
        "RABBITMQ_LOG_BASE": "log",
        # The start script then replaces itself by the Erlang machine and keeps its pid.
        "detached": "true",
    }
