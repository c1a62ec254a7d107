"""The ways in, with a real identity provider and a proxy that terminates TLS, but no broker."""

import time
from collections.abc import Iterator
from contextlib import closing, suppress
from typing import Final
from urllib.parse import parse_qs, urlencode, urlsplit

import pytest
from joserfc.jwk import RSAKey
from playwright.sync_api import Browser, Error, Page, expect

from router.core.directory.clients import Client
from router.core.directory.vhosts import HEALTH, Vhost
from router.directory.file import write_directory
from router.settings.config import Config
from tests.support.browser import look, window
from tests.support.listening import free_port
from tests.support.provider import CLIENT_SECRET, running_provider
from tests.support.recette import EDITOR, MODELS, case_of, new_run
from tests.support.secret_files import secret_file
from tests.support.tls_proxy import tls_proxy
from tests.support.web_server import config_without_hub, pages_served
from web.sandbox.recette import report, view
from web.sandbox.recette.confirmation import confirmation_of
from web.sandbox.recette.store import RunStore
from web.shared.access import Access
from web.shared.login import CALLBACK

SEARCH: Final = "/exploitation/messages?q=%C3%89vreux+a.b&state=refused"
MESSAGE: Final = f"/c/{EDITOR}/m/{EDITOR}_1"
OTHER: Final = "fr.health.other"


@pytest.fixture(scope="module")
def config(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Config]:
    folder, pages_port, provider_port = tmp_path_factory.mktemp("proxy"), free_port(), free_port()
    clients = [Client(each, vhosts=("v",)) for each in (EDITOR, OTHER)]
    write_directory(folder / "clients.toml", clients, vhosts=(Vhost("v", "v3", HEALTH),))
    login = {
        "issuer": f"http://localhost:{provider_port}",
        "client_secret_file": secret_file(folder, CLIENT_SECRET),
        "operator_groups": ["hub-operators"],
        "scopes": ["profile", "groups"],
        "acr_values": ["eidas2"],
    }
    key = RSAKey.generate_key(2048, {"kid": "one"})
    with tls_proxy(folder, pages_port) as url:
        made = config_without_hub(folder, login=login, ihm={"port": pages_port, "url": url})
        with running_provider(folder, provider_port, url + CALLBACK, key), pages_served(made):
            yield made


@pytest.fixture
def url(config: Config) -> str:
    return config.ihm.address


@pytest.fixture
def page(browser: Browser, config: Config) -> Iterator[Page]:
    options = {"ignore_https_errors": True, "bypass_csp": True}
    with window(browser, "status of 40", "status of 50", **options) as context:
        yield context.new_page()


def tell_name(page: Page, name: str) -> None:
    page.locator("input[name=name]").fill(name)
    page.keyboard.press("Enter")


def expect_operator_at(page: Page, address: str) -> None:
    expect(page.get_by_role("button", name="Se déconnecter (marie)")).to_be_visible()
    assert page.url == address


def accept_in_another_tab(page: Page, config: Config, client: str) -> Page:
    expect(page.get_by_text("Ouvrez le lien de votre invitation")).to_be_visible()
    with closing(Access(config.ihm.file)) as access:
        token = access.invite("essai", (client,), is_operator=False)
    tab = page.context.new_page()
    tab.goto(f"{config.ihm.address}/#{token}")
    tab.get_by_role("button", name="Entrer").click()
    tab.wait_for_url("**/c/**")
    return tab


def test_a_login_at_the_required_level_returns_to_the_page_that_was_asked_for(
    page: Page, config: Config, url: str
) -> None:
    page.goto(url + SEARCH)
    with page.expect_request(f"{config.login.issuer}/auth?*") as asked:
        page.get_by_role("button", name="Se connecter").click()
    assert parse_qs(urlsplit(asked.value.url).query)["acr_values"] == ["eidas2"]
    tell_name(page, "marie")
    expect_operator_at(page, url + SEARCH)
    (cookie,) = page.context.cookies(url)
    assert (cookie["name"], cookie["secure"]) == ("hubex", True)
    page.get_by_role("button", name="Se déconnecter").click()
    expect(page.get_by_role("button", name="Se connecter")).to_be_visible()


def test_a_second_attempt_and_a_session_that_ended_keep_the_page(
    page: Page, config: Config, url: str
) -> None:
    page.goto(url + SEARCH)
    page.get_by_role("button", name="Se connecter").click()
    tell_name(page, "nobody")
    page.get_by_role("link", name="Se connecter à nouveau").click()
    tell_name(page, "marie")
    expect_operator_at(page, url + SEARCH)
    with closing(Access(config.ihm.file)) as access:
        access.revoke("marie")
    # The page may notice by itself, and reload during this call.
    with suppress(Error):
        page.evaluate("import('/pages/api.js').then(({ get }) => void get('/api/operations'))")
    page.get_by_role("button", name="Se connecter").click()
    expect_operator_at(page, url + SEARCH)


def test_a_login_does_not_return_to_another_site(page: Page, config: Config, url: str) -> None:
    other_site = f"{config.login.issuer}/jwks"
    page.goto(f"{url}/login")
    tell_name(page, "marie")
    expect_operator_at(page, f"{url}/exploitation")
    for asked in (other_site, other_site.removeprefix("http:")):
        page.goto(f"{url}/login?{urlencode({'next': asked})}")
        expect_operator_at(page, f"{url}/exploitation")


def test_an_invitation_leads_once_to_the_page_that_was_asked_for(
    page: Page, config: Config, url: str
) -> None:
    page.goto(url + MESSAGE)
    with accept_in_another_tab(page, config, EDITOR) as tab:
        assert tab.url == url + MESSAGE
    page.context.clear_cookies()
    page.goto(url)
    assert accept_in_another_tab(page, config, EDITOR).url.endswith("/demarrer")


@pytest.mark.ci
@pytest.mark.parametrize("asked", [MESSAGE, SEARCH])
def test_an_invitation_does_not_lead_to_a_page_that_its_guest_may_not_see(
    page: Page, config: Config, url: str, asked: str
) -> None:
    page.goto(url + asked)
    assert accept_in_another_tab(page, config, OTHER).url == f"{url}/c/{OTHER}/demarrer"


@pytest.mark.ci
def test_the_link_on_a_report_confirms_it_without_a_login(
    page: Page, config: Config, url: str
) -> None:
    run = new_run(case_of(("receive", "chest-case")))
    with closing(RunStore(config.ihm.file)) as store:
        issued = store.issue(confirmation_of([run], 1, config.hub.id, time.time()))
    summary = view.summarise([view.describe(run, MODELS, "fr")], issued, config.ihm.address)
    assert summary["confirmation"] in report.as_html(summary, "fr")
    page.goto(summary["confirmation"])
    assert page.url.startswith(url)
    expect(page.get_by_text("Ce hub a émis ce rapport.")).to_be_visible()
    page.goto(summary["confirmation"] + "0")
    expect(page.get_by_text("Ce hub ne connaît aucun rapport")).to_be_visible()


@pytest.mark.parametrize(
    ("path", "status", "sentence"),
    [
        ("/nulle-part", 404, "Rien ici."),
        (f"/api/c/{EDITOR}/recette/report.html?run=1", 401, "Ouvrez le lien de votre invitation"),
    ],
)
def test_an_error_is_a_page_for_a_person_and_json_for_a_program(
    page: Page, url: str, path: str, status: int, sentence: str
) -> None:
    opened = page.goto(url + path)
    assert opened and opened.status == status
    expect(page.get_by_role("alert")).to_contain_text(sentence)
    look(page, "error-page", "light")
    page.get_by_role("link", name="Retour à l'accueil").click()
    expect(page.get_by_role("button", name="Se connecter")).to_be_visible()
    for accept in ("*/*", "text/html, image/gif, image/jpeg, */*; q=0.2"):  # the second is Java's
        answer = page.request.get(url + path, headers={"Accept": accept})
        assert answer.status == status and sentence in answer.json()["error"]["fr"]
