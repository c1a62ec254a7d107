"""The job of the vendors' guide for CI runs as it is written, from a wheel outside the checkout."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import psutil
import pytest
from junitparser import JUnitXml

from tests.support.needs import JQ, NODE

DOCS = Path(__file__).parents[3] / "docs"
ENGLISH, FRENCH = DOCS / "how-to/editors/test-in-ci.md", DOCS / "fr/integration-continue.md"
JOB_SECONDS = 1500


def blocks(page):
    return re.findall(r"(?ms)^```sh\n(.*?)^```$", page.read_text())


def run_job(folder, wheel, job, software):
    """Run the job with nothing of the checkout, and check that it leaves no process."""
    shutil.copy(wheel, folder)
    (folder / "start-software.sh").write_text(software)
    (folder / "job.sh").write_text(job)
    kept = {key: value for key, value in os.environ.items() if not re.match("HUBEX|PYTHON", key)}
    paths = (each for each in kept["PATH"].split(os.pathsep) if not each.startswith(sys.prefix))
    kept["PATH"] = os.pathsep.join((str(Path(sys.base_prefix, "bin")), *paths))
    with (folder / "output.txt").open("w+") as output:
        done = subprocess.run(
            ["bash", "job.sh"],
            cwd=folder,
            env=kept | {"LANG": "C.UTF-8", "LANGUAGE": "en"},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            timeout=JOB_SECONDS,
        )
    running = (each.info["cmdline"] or () for each in psutil.process_iter(["cmdline"]))
    assert [words for words in running if str(folder) in " ".join(words)] == []
    return done.returncode, (folder / "output.txt").read_text()


def failed_steps(folder):
    steps = [
        step for suite in JUnitXml.fromfile(str(folder / "report/report.xml")) for step in suite
    ]
    assert len(steps) > 10
    return [step.classname for step in steps if not step.is_passed]


def test_the_guide_has_at_most_500_words_in_each_language():
    assert max(len(page.read_text().split()) for page in (ENGLISH, FRENCH)) <= 500


@pytest.mark.long
@pytest.mark.needs(JQ)
@pytest.mark.needs(NODE)
def test_the_job_passes_with_the_kits_client_and_generates_types(wheel, tmp_path):
    software, job, types = blocks(ENGLISH)
    left_by_a_killed_job = tmp_path / "hub/demo-serve/hub.json"
    left_by_a_killed_job.parent.mkdir(parents=True)
    left_by_a_killed_job.write_text("{}")
    code, output = run_job(tmp_path, wheel, job + types, software)
    assert code == 0, output
    assert failed_steps(tmp_path) == []
    assert "interface RcEdaLocation " in (tmp_path / "messages.d.ts").read_text()


@pytest.mark.long
@pytest.mark.needs(JQ)
def test_the_job_fails_with_a_client_that_never_reconnects(wheel, tmp_path):
    software, job, _ = blocks(ENGLISH)
    spoil = """sed -i 's/^        time.sleep(pause .*/        return/' "$kit/client.py"\n"""
    # Each step that the dead client fails waits for its whole timeout, by default a minute.
    job = job.replace("hubex recette run ", "hubex recette run --timeout 20 ")
    code, output = run_job(tmp_path, wheel, job, software.replace("exec ", f"{spoil}exec "))
    assert code == 1, output
    failed = failed_steps(tmp_path)
    assert failed and all("oupure" in each for each in failed), failed
