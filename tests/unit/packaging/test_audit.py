"""The audit of the locked packages fails for a vulnerability, and when it is the tool that is
broken."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
SCRIPT = ROOT / ".ci" / "audit_verdict.py"
CLEAN = {"name": "a", "version": "1", "vulns": []}
UNKNOWN = {"name": "b", "skip_reason": "not found"}
BAD = {"name": "c", "version": "2", "vulns": [{"id": "X-1", "fix_versions": ["2.1"]}]}


def verdict(folder: Path, found: str, said: str = "") -> tuple[int, str]:
    (folder / "found").write_text(found)
    (folder / "said").write_text(said)
    command = [sys.executable, str(SCRIPT), str(folder / "found"), str(folder / "said")]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout


@pytest.mark.parametrize(
    ("packages", "code", "line"),
    (
        ([CLEAN], 0, "1 of 1 locked packages audited"),
        ([CLEAN, UNKNOWN], 0, "does not know the others"),
        ([UNKNOWN], 0, "0 of 1 locked packages audited"),
        ([CLEAN, BAD], 1, "c 2: X-1, mended in 2.1"),
    ),
)
def test_the_dependency_audit_fails_on_a_known_vulnerability_but_not_on_an_unknown_package(
    tmp_path: Path, packages: list[dict[str, object]], code: int, line: str
) -> None:
    returned, said = verdict(tmp_path, json.dumps({"dependencies": packages, "fixes": []}))
    assert returned == code and line in said


@pytest.mark.parametrize("found", ("", "{", "null"))
@pytest.mark.parametrize(
    "line",
    (
        "requests.exceptions.ConnectionError: no route",
        "pip_audit._service.interface.ServiceError",
        "ERROR:pip_audit._cli:Tip: your network may be blocking this service. Try another",
        "no answer within 300 s",
    ),
)
def test_the_dependency_audit_only_warns_when_the_advisory_service_is_unreachable(
    tmp_path: Path, found: str, line: str
) -> None:
    returned, said = verdict(tmp_path, found, f"a\n{line}\n")
    assert returned == 0 and f"nothing was audited ({line})" in said


@pytest.mark.parametrize(
    "line", ("", "KeyError: 'vulns'", "ERROR:pip_audit._cli:invalid requirements input: x.lock")
)
def test_the_dependency_audit_fails_when_pip_audit_itself_breaks(tmp_path: Path, line: str) -> None:
    returned, said = verdict(tmp_path, "", line)
    assert (
        returned == 1
        and f"pip-audit failed, and not for want of the advisory service ({line or 'no word'})"
        in said
    )
