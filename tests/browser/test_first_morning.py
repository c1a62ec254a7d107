"""Follows docs/start/premiers-pas.md step by step, with the Python program of the kit."""

import json
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace
from playwright.sync_api import Browser, expect

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from tests.support.browser import look, window
from tests.support.hub import FENCE
from tests.support.ihm import HEALTH_ROBOT, ROBOTS, Site, accept, running_site
from tests.support.kit import python, running
from tests.support.messages import inner

EDITOR = "fr.health.samu010"
HEALTH, FIRE = "morning", "morning-fire"


@pytest.fixture(scope="module")
def site(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    clients = (
        Client(EDITOR, test=True, vhosts=(HEALTH, FIRE)),
        *(replace(each, vhosts=(HEALTH,)) for each in (Client(FENCE, test=True), *ROBOTS)),
    )
    other = [{"name": FIRE, "pack": "v3", "perimeter": "15-18"}]
    assert tls_cluster.certificates is not None
    for client in clients:
        tls_cluster.certificates.client(client.id)
    with running_site(
        tls_cluster, tmp_path_factory.mktemp("hub"), HEALTH, clients, other_vhosts=other
    ) as made:
        yield made


def test_the_getting_started_guide_leads_from_an_invitation_to_an_acknowledged_message(
    site: Site, browser: Browser, tmp_path: Path
) -> None:
    with window(browser, bypass_csp=True) as context:
        page = accept(context, site.invite(EDITOR))
        expect(page.locator(".facts")).to_contain_text(HEALTH_ROBOT)
        expect(
            page.locator(".facts dt", has_text="Autre vhost à lire").locator("+ dd")
        ).to_contain_text(FIRE)
        with page.expect_download() as download:
            page.get_by_role("link", name="Télécharger le kit").click()
        with zipfile.ZipFile(download.value.path()) as kit:
            kit.extractall(tmp_path)
        expect(page.locator("header summary")).to_contain_text("un logiciel")
        assert {"client.js", "Client.java", "pom.xml"} <= {each.name for each in tmp_path.iterdir()}
        command = python(tmp_path, False)
        with running(tmp_path, *command) as program:
            (sent,) = program.wait("acquitté")
            # The last by the robot's vehicles.
            expect(page.locator(".checks .good")).to_have_count(5)
            expect(page.locator(".checks")).to_contain_text(f"3/3 ({FIRE})")
            look(page, "start-all-green", "light")
            page.get_by_role("link", name="Voir les échanges").click()
            expect(page.locator(f'.rows a[title="{sent}"]')).to_contain_text("acquitté")
        wrong = json.loads((tmp_path / "exemples" / "RC-EDA.json").read_text())
        del inner(wrong)["createCase"]["caseId"]
        (tmp_path / "mon-message.json").write_text(json.dumps(wrong))
        with running(tmp_path, *command, "mon-message.json") as program:
            (refused,) = program.wait("non remis")
            assert "caseId : champ obligatoire absent" in program.wait("300")[0]
        page.locator(f'.rows a[title="{refused}"]').click()
        expect(page.locator(".why li")).to_contain_text(
            ["Identifiant partagé du dossier : champ obligatoire absent"]
        )
        look(page, "first-morning", "light")
