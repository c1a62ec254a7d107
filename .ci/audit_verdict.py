"""Summarizes pip-audit's findings.

The script exits with 1 for a known vulnerability, or if the tool itself fails. It exits with 0,
although nothing was audited, if the advisory service cannot be reached.
"""

import json
import sys
from pathlib import Path

SERVICE_FAILED = (
    "requests.exceptions.",
    "pip_audit._service.interface.ServiceError",
    "your network may be blocking this service",
    "no answer within",
)
"""Phrases that mean that the advisory service is unreachable or broken: from the pinned pip-audit,
or from .ci/audit after a timeout.
"""


def verdict(found: str, said: str) -> tuple[int, list[str]]:
    """Return the exit code and the lines to print.

    `found` is pip-audit's JSON output, and `said` is its standard error.
    """
    try:
        packages = json.loads(found)["dependencies"]
    except ValueError, KeyError, TypeError:
        last = (said.strip().splitlines() or ["no word"])[-1][:200]
        if not any(words in said for words in SERVICE_FAILED):
            return 1, [
                f"audit: pip-audit failed, and not for want of the advisory service ({last})"
            ]
        return 0, [f"audit: the advisory service cannot be asked: nothing was audited ({last})"]
    audited = [package for package in packages if "vulns" in package]
    lines = [f"audit: {len(audited)} of {len(packages)} locked packages audited"]
    if len(audited) < len(packages):
        lines.append("audit: the advisory service does not know the others")
    bad = [
        f"audit: {package['name']} {package['version']}: {vulnerability['id']}, mended in "
        f"{', '.join(vulnerability.get('fix_versions', ())) or 'no version yet'}"
        for package in audited
        for vulnerability in package["vulns"]
    ]
    return (1 if bad else 0), lines + bad


if __name__ == "__main__":
    code, lines = verdict(*(Path(name).read_text("utf-8", "replace") for name in sys.argv[1:3]))
    print("\n".join(lines))
    sys.exit(code)
