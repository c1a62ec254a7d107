"""What scripts need of every command that lists something."""

import json
import os
import shutil
import subprocess

import pytest

from cli.parts.terminal import CLOSED_PIPE
from deploy.local.hubex_process import HUBEX
from web.sandbox.recette.book import OWN_BOOK

LISTS = ["clients list", "pki list", "schemas list", "parked list", "ihm guests", "local status"]


@pytest.mark.parametrize("command", LISTS)
def test_a_list_takes_the_option_json(shell, command):
    assert "--json" in "".join(shell(*command.split(), "--help")[1])


def test_the_packs_are_one_json_array(shell):
    code, (line,), _ = shell("schemas", "list", "--json")
    packs = {pack["name"]: pack for pack in json.loads(line)}
    assert code == 0 and "RC-EDA" in [each["model"] for each in packs["v3"]["use_cases"]]


@pytest.mark.parametrize(
    "words",
    [
        ("schemas", "list"),
        ("pki", "init", "--folder", "pki"),
        ("validate", "case.json"),
        ("convert", "case.json", "--to", "xml"),
        ("validate", "--help"),
    ],
)
def test_a_closed_pipe_ends_a_command_quietly(words, tmp_path):
    shutil.copy(OWN_BOOK.parent / "doublon/01-RS-EDA.json", tmp_path / "case.json")
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing, "wb") as pipe:
        done = subprocess.run([*HUBEX, *words], stdout=pipe, stderr=subprocess.PIPE, cwd=tmp_path)
    assert (done.returncode, done.stderr) == (CLOSED_PIPE, b"")
