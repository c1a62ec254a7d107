"""Merges a site's YAML settings into a YAML file that is shipped with the release.

Usage: `merge.py RELEASE SITE RESULT`, with the paths of the three files.

A site thus keeps only its own settings, such as addresses, and gets new alert routes and scrape
jobs with each release.
"""

import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]


@dataclass(frozen=True)
class AsTyped:
    """A value that looks like a number, a date or a boolean, with its spelling.

    Alertmanager reads the password `0123` as that text. PyYAML alone would write it back as `83`.
    """

    tag: str
    text: str


def keep_spellings() -> None:
    """Make PyYAML's safe functions read such values as `AsTyped`, and write them back unchanged."""
    for kind in ("int", "float", "bool", "timestamp", "value"):
        yaml.SafeLoader.add_constructor(
            f"tag:yaml.org,2002:{kind}", lambda _, node: AsTyped(node.tag, node.value)
        )
    yaml.SafeDumper.add_representer(
        AsTyped, lambda dumper, value: dumper.represent_scalar(value.tag, value.text)
    )


def merged(release: Any, site: Any) -> Any:
    """Merge two mappings recursively. For any other values, even lists, return the site's."""
    if not (isinstance(release, dict) and isinstance(site, dict)):
        return site
    return release | {key: merged(release.get(key), value) for key, value in site.items()}


def refuse_redirects(settings: Any) -> None:
    """Turn redirects off in each `http_config` of these settings that does not mention them.

    A receiver's own `http_config` replaces the global one, and by default follows a redirect. A
    login page would then count as a delivery (docs/how-to/set-up-monitoring.md#redirects).
    """
    if isinstance(settings, list):
        for each in settings:
            refuse_redirects(each)
    elif isinstance(settings, dict):
        if isinstance(settings.get("http_config"), dict):
            settings["http_config"].setdefault("follow_redirects", False)
        refuse_redirects(list(settings.values()))


if __name__ == "__main__":
    release_file, site_file, result_file = map(Path, sys.argv[1:])
    keep_spellings()
    settings = merged(
        yaml.safe_load(release_file.read_bytes()), yaml.safe_load(site_file.read_bytes())
    )
    refuse_redirects(settings.get("receivers"))
    result_file.write_text(yaml.safe_dump(settings))
