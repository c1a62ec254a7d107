"""Defines the option `--config`, and loads the configuration that it names."""

import os
from pathlib import Path
from typing import Annotated, Final

import typer

from cli.parts.fail import fail
from router.settings.config import Config, find_config, has_overrides, load_config

ConfigFile = Annotated[
    Path | None,
    typer.Option(help="The configuration file (TOML); by default HUBEX_CONFIG, or ./hubex.toml."),
]
NO_CONFIGURATION: Final = (
    "no configuration was named, and this folder has no hubex.toml. Give --config FILE, or "
    "export HUBEX_CONFIG=FILE (`hubex demo` prints that line for its hub)."
)


def is_configured(config: Path | None) -> bool:
    """Return whether a file or the environment says which hub is meant."""
    return find_config(config, os.environ) is not None or has_overrides(os.environ)


def settings_of(config: Path | None, *, required: bool = True) -> Config:
    """Load the configuration from this file, or else from the usual places.

    If there is none, end the command, because the defaults describe no hub. A command that needs no
    hub passes `required=False`, and gets the defaults. Raises SettingsError.
    """
    if required and not is_configured(config):
        fail(NO_CONFIGURATION)
    return load_config(find_config(config, os.environ), os.environ)
