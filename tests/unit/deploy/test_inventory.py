"""Values and file names of a site stay the same text in the playbook, or are refused.

Ansible runs single tasks on this machine, with a temporary folder in the place of /etc.
"""

import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.deployment import DEPLOY
from tests.support.needs import installed

pytestmark = pytest.mark.long

CHECK = ("look.yml", "Check the inventory")
NAME_REPOSITORY = ("restore.yml", "Name the backup's repository")
COPY_SOURCES = ("files.yml", "Copy the sources")
REMOVE_OLD_FILES = ("files.yml", "that are gone")
ODD_TEXT = "0123 #é $HOME `id` \\n \"a\" 'b' %s 🚑"


@pytest.fixture(scope="module")
def ansible(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("ansible")
    lock = DEPLOY.parent / "requirements" / "ansible.lock"
    installed([sys.executable, "-m", "venv", str(folder)], "a Python environment")
    pip = [str(folder / "bin" / "pip"), "install", "--quiet", "--no-deps", "--require-hashes"]
    installed([*pip, "-r", str(lock)], "Ansible")
    return folder / "bin" / "ansible-playbook"


class Site:
    """A copy of deploy/ and the shipped inventory, in a folder whose name looks like a pattern."""

    def __init__(self, folder: Path, ansible: Path) -> None:
        self._ansible = ansible
        self.etc = folder / "etc"
        self.folder = folder / "hub [1]"
        self.sources = self.folder / "certificates" / "sources"
        for part in ("ansible", "rabbitmq"):
            shutil.copytree(DEPLOY / part, self.folder / part)
        for each in ("default", "hubex", "rabbitmq/hubex", "rabbitmq/tls/sources"):
            (self.etc / each).mkdir(parents=True)

    def add_sources(self, *names: str) -> dict[str, str]:
        """Make the files of a site with its own PKI, and return the setting that names them."""
        own = ("ca", "broker", "hubex-router", "hubex-watch", "hubex-admin")
        for name in (*names, *(f"../{each}.pem" for each in own)):
            (self.sources / name).parent.mkdir(parents=True, exist_ok=True)
            (self.sources / name).write_text("invented")
        return {"hubex_certificates": "'{{ inventory_dir }}/certificates'"}

    def play(self, *wanted: tuple[str, str], **typed: str) -> subprocess.CompletedProcess[str]:
        """Run the tasks, each named by its file and title, with settings as they are typed."""
        inventory = (DEPLOY / "ansible" / "inventory.yml").read_text()
        for wheel in re.findall(r"hubex-\S+\.whl", inventory):
            (self.folder / wheel).touch()
        for name, value in typed.items():
            inventory = re.sub(rf"(?m)^ +{name}:.*\n", "", inventory) + f"    {name}: {value}\n"
        (self.folder / "inventory.yml").write_text(inventory)
        tasks = yaml.safe_dump([self._task(*each) for each in wanted], width=999)
        playbook = self.folder / "ansible" / "play.yml"
        playbook.write_text("- {hosts: mq1, gather_facts: false, roles: [hubex]}")
        (playbook.parent / "hubex/tasks/main.yml").write_text(
            tasks.replace("/etc/", f"{self.etc}/")
        )
        python = f"ansible_python_interpreter={self._ansible.with_name('python')}"
        return subprocess.run(
            [self._ansible, "-c", "local", "-i", "inventory.yml", "-e", python, playbook],
            cwd=self.folder,
            env={"PATH": "/usr/bin:/bin", "LC_ALL": "C.UTF-8", "HOME": str(self.etc.parent)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    @staticmethod
    def _task(file: str, title: str) -> Any:
        tasks = yaml.safe_load((DEPLOY / "ansible/hubex/tasks" / file).read_text())
        (task,) = (each for each in tasks if title in each.get("name", ""))
        # This machine lacks the hub's accounts.
        for key in ("owner", "group"):
            task.get("ansible.builtin.template", {}).pop(key, None)
        return task


@pytest.fixture
def site(tmp_path: Path, ansible: Path) -> Site:
    return Site(tmp_path, ansible)


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


@pytest.mark.parametrize("typed", ["null", "", "0123", "1.10", "no", "2026-01-02", "[abc]"])
def test_a_backup_password_that_is_no_text_is_refused_before_it_is_written(
    site: Site, typed: str
) -> None:
    done = site.play(
        CHECK, NAME_REPOSITORY, hubex_backup_repository="/mnt/b", hubex_backup_password=typed
    )
    assert done.returncode and "no text in hubex_backup_password." in done.stdout, done.stdout
    assert list((site.etc / "default").iterdir()) == []


def test_the_check_names_each_setting_that_is_no_text_and_shows_no_value(site: Site) -> None:
    done = site.play(
        CHECK,
        hubex_pager_url="",
        hubex_backup_repository="null",
        hubex_rabbitmq="4.10",
        hubex_backup_environment="{KEY: 987654321, FINE: '1'}",
        hubex_mail_settings="{smtp_auth_password: yes, http_config: {basic_auth: {password: 01}}}",
        hubex_settings="{hub: {id: null}}",
    )
    named = re.search(r"no text in (hubex.*?)\. Put", done.stdout)
    assert named and set(named[1].split(", ")) == {
        *("hubex_pager_url", "hubex_backup_repository", "hubex_rabbitmq"),
        *("hubex_backup_environment.KEY", "hubex_settings.hub.id"),
        "hubex_mail_settings.smtp_auth_password",
        "hubex_mail_settings.http_config.basic_auth.password",
    }, done.stdout
    assert "987654321" not in done.stdout


def test_quoted_texts_numbers_and_switches_reach_their_files_unchanged(site: Site) -> None:
    done = site.play(
        CHECK,
        NAME_REPOSITORY,
        ("files.yml", "Write hubex.toml"),
        hubex_backup_repository="/mnt/b",
        hubex_backup_password=quoted(ODD_TEXT),
        hubex_backup_environment="{KEY: '0123', MARKED: !unsafe 'a{#b{{c'}",
        hubex_mail_settings="{smtp_require_tls: false, http_config: {oauth2: {scopes: [a]}}}",
        hubex_settings=f"{{hub: {{id: {quoted(ODD_TEXT)}}}, http: {{port: 9}}}}",
    )
    assert done.returncode == 0, done.stdout
    show = '. "$0" && printf "%s\n" "$RESTIC_PASSWORD" "$KEY" "$MARKED"'
    read = subprocess.check_output(["sh", "-c", show, site.etc / "default/hubex-backup"], text=True)
    assert read.splitlines() == [ODD_TEXT, "0123", "a{#b{{c"]
    settings = tomllib.loads((site.etc / "hubex/hubex.toml").read_text())
    assert (settings["hub"]["id"], settings["http"]["port"]) == (ODD_TEXT, 9)


def test_a_node_keeps_exactly_the_sites_sources_whatever_their_names(site: Site) -> None:
    names = ["igc[1].cer", "a*.cer", "b?.cer", "c\\d.cer", "l'AC é (2).cer", "{{x}}"]
    settings = site.add_sources(
        *names, "._igc.cer", ".DS_Store", "~$urls.txt", "__MACOSX/._igc.cer"
    )
    on_node = site.etc / "rabbitmq/tls/sources"
    for gone in ("igc1.cer", "a-old.cer", "b2.cer"):
        (on_node / gone).touch()
    for module in ("hubex_tls.erl", "gone.erl"):
        (site.etc / "rabbitmq/hubex" / module).touch()
    done = site.play(CHECK, COPY_SOURCES, REMOVE_OLD_FILES, **settings)
    assert done.returncode == 0, done.stdout
    assert {each.name for each in on_node.iterdir()} == set(names)
    assert [each.name for each in (site.etc / "rabbitmq/hubex").iterdir()] == ["hubex_tls.erl"]
    assert "changed=0" in site.play(COPY_SOURCES, REMOVE_OLD_FILES, **settings).stdout


def test_a_source_that_no_node_would_read_is_refused_by_its_name(site: Site) -> None:
    done = site.play(CHECK, **site.add_sources("igc.cer", "partner/root.cer", "$HOME.cer"))
    assert done.returncode and "sources/partner/root.cer" in done.stdout, done.stdout
    assert "sources/$HOME.cer" in done.stdout and "sources/igc.cer" not in done.stdout


@pytest.mark.parametrize(("indent", "is_refused"), [("  ", False), ("\t", True)])
def test_an_inventory_that_cannot_be_read_fails_the_run(
    tmp_path: Path, ansible: Path, indent: str, is_refused: bool
) -> None:
    inventory = tmp_path / "inventory.yml"
    inventory.write_text((DEPLOY / "ansible/inventory.yml").read_text().replace("  ", indent))
    done = subprocess.run(
        [ansible, "--list-hosts", "-i", inventory, DEPLOY / "ansible/hub.yml"],
        env={"LC_ALL": "C.UTF-8", "HOME": str(tmp_path)},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )
    assert bool(done.returncode) == ("has no group hubex" in done.stderr) == is_refused, done.stderr
    assert done.stdout.count("hosts (3)") == (0 if is_refused else 4)
