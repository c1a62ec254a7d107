"""`hubex specs`: the specifications as a web site."""

from pathlib import Path
from typing import Annotated

import typer

from cli.app import add_group
from cli.parts.fail import fail, failing
from cli.parts.settings import ConfigFile, settings_of
from cli.parts.terminal import say
from router.directory.file import listed_content
from validators import PackError
from web.sandbox.specs.site import SpecsSite


def register(app: typer.Typer) -> None:
    add_group(app, "specs", [build])


def build(
    folder: Annotated[Path, typer.Argument(metavar="DIR", help="A new or empty folder.")],
    config: ConfigFile = None,
) -> None:
    """Write the specifications as a static web site, for any web server.

    These are the pages that `hubex ihm` serves at /specs/, with all files to download.
    """
    with failing(PackError):
        settings = settings_of(config, required=False)
        site = SpecsSite(settings, listed_content(settings).vhosts)
        if folder.exists() and any(folder.iterdir()):
            fail(f"{folder}: is not empty: name a new or empty folder")
        names = list(site.names)
        for name in names:
            path = folder / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(site.read(name))
    say(f"{folder}/index.html  {len(names)} files")
