"""`hubex local`: starts and stops a private broker for trying things out."""

from contextlib import AbstractContextManager
from typing import Annotated

import typer

from cli.app import add_group
from cli.parts.fail import failing
from cli.parts.local_broker import install_broker
from cli.parts.terminal import print_json, say
from demo.files import furnish
from deploy.local import (
    BrokerNotFound,
    ClusterStatus,
    LocalCluster,
    LocalClusterError,
    Shape,
    state_root,
)
from router.tls.contexts import PkiError

Name = Annotated[str, typer.Option(help="Which local cluster; each has its own folder and ports.")]


def register(app: typer.Typer) -> None:
    add_group(app, "local", [up, down, status])


def up(
    name: Name = "default",
    nodes: Annotated[
        int,
        typer.Option(
            help="The number of nodes: 1, or 3 on 127.0.0.11 to 127.0.0.13.",
            show_default="as before, or 1 for a new cluster",
        ),
    ] = 0,
    lb: Annotated[
        bool, typer.Option("--lb", help="Put HAProxy in front of the three nodes.")
    ] = False,
    netns: Annotated[
        bool,
        typer.Option(
            "--netns", help="Give each of the three nodes a network namespace. Needs root."
        ),
    ] = False,
    no_tls: Annotated[
        bool,
        typer.Option("--no-tls", help="Use passwords instead of certificates, for experiments."),
    ] = False,
    address: Annotated[
        list[str] | None,
        typer.Option(
            help="Use this loopback address for a node. Give the option once for each node.",
            metavar="IP",
        ),
    ] = None,
) -> None:
    """Start or repair the local broker.

    The command also writes a hub configuration for this broker, two test clients and a sample
    message.
    """
    install_broker()
    with _failing():
        own = tuple(address or ())
        shape = Shape(nodes or len(own) or 1, lb=lb, netns=netns, tls=not no_tls, addresses=own)
        asked = shape if nodes or lb or netns or no_tls or own else None
        cluster = LocalCluster.open(state_root(), name, asked, otherwise=Shape(tls=True))
        cluster.up()
        furnish(cluster)
    _show(cluster.status())


def down(
    name: Name = "default",
    wipe: Annotated[
        bool, typer.Option("--wipe", help="Also delete its messages, secrets and logs.")
    ] = False,
) -> None:
    """Stop the local broker. Its data stay, unless --wipe is given."""
    with _failing():
        cluster = LocalCluster.open(state_root(), name)
        if wipe:
            cluster.destroy()
        else:
            cluster.down()
    say(f"{name}: down" + (", and nothing is left of it" if wipe else ""))


def status(
    name: Name = "default",
    json: Annotated[bool, typer.Option("--json", help="Print one JSON object.")] = False,
) -> None:
    """Show which parts of the local broker are running.

    The exit code is 1 if the broker does not serve.
    """
    with _failing():
        found = LocalCluster.open(state_root(), name).status()
    if json:
        print_json(found)
    else:
        _show(found)
    raise typer.Exit(0 if found.serving else 1)


def _failing() -> AbstractContextManager[None]:
    return failing(LocalClusterError, BrokerNotFound, PkiError, ValueError)


def _show(found: ClusterStatus) -> None:
    if found.serving:
        state = "serving"
    elif found.pids:
        state = "not whole"
    else:
        state = "down"
    say(f"{found.name}: {state}")
    for program, pid in found.pids.items():
        say(f"  {program:<19} pid {pid}")
    for server, state in found.behind.items():
        say(f"  {server:<19} {state}")
    if found.pids:
        say(f"  AMQP                {found.address}:{found.amqp_port}")
        say(f"  management          {found.management_url}")
        say(f"  secrets             {found.folder / 'secrets'}")
        if (found.folder / "pki").is_dir():
            say(f"  certificates        hubex pki issue CLIENT --folder {found.folder / 'pki'}")
        say(f"  configuration       --config {found.folder / 'hubex.toml'}")
