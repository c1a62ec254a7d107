"""Defines the option `--config`, and loads the configuration that it names."""

import os
from functools import cache
from pathlib import Path
from typing import Annotated

import typer

from cli.parts.fail import tell
from router.settings.config import Config, find_config, load_config

ConfigFile = Annotated[Path | None, typer.Option(help="The configuration file (TOML).")]


def settings_of(config: Path | None) -> Config:
    """Load the configuration from this file, or else from the usual places.

    Raises SettingsError.
    """
    return load_config(find_config(config, os.environ), os.environ, _warn_once)


@cache
def _warn_once(text: str) -> None:
    """Print a warning only the first time, because a command may load its configuration twice."""
    tell(f"warning: {text}")
