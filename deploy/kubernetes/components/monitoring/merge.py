"""merge.py RELEASE SITE RESULT: write the release's YAML file with the site's keys in their places.

So a site's folder has only its addresses and keys, and a new release brings its routes and jobs.
"""

import sys
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]


def merged(release: Any, site: Any) -> Any:
    """Return the site's value. Only tables are merged, key by key."""
    if not (isinstance(release, dict) and isinstance(site, dict)):
        return site
    return release | {key: merged(release.get(key), value) for key, value in site.items()}


if __name__ == "__main__":
    release_file, site_file, result_file = map(Path, sys.argv[1:])
    settings = merged(
        yaml.safe_load(release_file.read_text()), yaml.safe_load(site_file.read_text())
    )
    result_file.write_text(yaml.safe_dump(settings))
