"""A pager's redirect is a failed delivery (docs/how-to/set-up-monitoring.md#redirects)."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml

from deploy.ansible.filter_plugins.monitoring import alertmanager_config
from tests.support.monitoring import is_page_delivered
from tests.support.redirecting import answering
from tests.unit.deploy.monitoring.deployed import ALERTMANAGER, load, needs_monitoring

MERGE = ALERTMANAGER.parents[1] / "kubernetes/components/monitoring/merge.py"
LOGIN = {"authorization": {"credentials": "key"}}
Settings = dict[str, Any]


def merged(folder: Path, site: Settings) -> Any:
    (folder / "site.yml").write_text(yaml.safe_dump(site))
    files = ALERTMANAGER, folder / "site.yml", folder / "merged.yml"
    subprocess.run([sys.executable, MERGE, *files], check=True)
    return load(folder / "merged.yml")


def shipped(_: Path, url: str) -> Any:
    return yaml.safe_load(ALERTMANAGER.read_text().replace("http://127.0.0.1:9095/pager", url))


def shipped_receivers_alone(folder: Path, url: str) -> Any:
    return {"receivers": shipped(folder, url)["receivers"][:1]}


def playbook(_: Path, url: str) -> Any:
    return alertmanager_config(ALERTMANAGER.read_text(), url, "", {}, "")


def playbook_with_a_login(_: Path, url: str) -> Any:
    return alertmanager_config(ALERTMANAGER.read_text(), url, "", {"http_config": LOGIN}, "")


def kubernetes(folder: Path, url: str, **hook: Settings) -> Any:
    pager = {"name": "pager", "webhook_configs": [{"url": url, **hook}]}
    return merged(folder, {"receivers": [pager]})


def kubernetes_with_a_login(folder: Path, url: str) -> Any:
    return kubernetes(folder, url, http_config=LOGIN)


@needs_monitoring
@pytest.mark.parametrize("status", [302, 307, 202])
@pytest.mark.parametrize(
    "make",
    [
        shipped,
        shipped_receivers_alone,
        playbook,
        playbook_with_a_login,
        kubernetes,
        kubernetes_with_a_login,
    ],
)
def test_alertmanager_counts_a_page_as_delivered_only_if_the_pager_itself_accepts_it(
    tmp_path: Path, make: Callable[[Path, str], Settings], status: int
) -> None:
    with answering(status) as url:
        assert is_page_delivered(tmp_path, make(tmp_path, url)) == (status == 202)


def test_merging_turns_redirects_off_for_any_kind_of_receiver_unless_the_site_has_chosen(
    tmp_path: Path,
) -> None:
    def receivers(login: Settings) -> list[Settings]:
        calls = [{"http_config": login}, {"http_config": {"follow_redirects": True}}, {}]
        return [{"name": "pager", "pagerduty_configs": calls}]

    result = merged(tmp_path, {"receivers": receivers(LOGIN)})
    assert result["receivers"] == receivers(LOGIN | {"follow_redirects": False})


def test_the_playbook_keeps_a_sites_http_settings(tmp_path: Path) -> None:
    settings = playbook_with_a_login(tmp_path, "http://pager.test")
    assert settings["global"]["http_config"] == LOGIN | {"follow_redirects": False}
