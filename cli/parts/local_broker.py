"""Gives a hubex that pip has installed the RabbitMQ that `./hubex` gives a checkout."""

import subprocess
import sys

import typer

from deploy.local.places import checkout


def install_broker() -> None:
    """Install the pinned RabbitMQ if it is missing, or end the command if there is none at all."""
    if checkout() is not None:
        return
    # The installer needs a process of its own, because it must end without Python's shutdown.
    if subprocess.run([sys.executable, "-P", "-m", "deploy.local.broker_install"]).returncode:
        raise typer.Exit(2)
