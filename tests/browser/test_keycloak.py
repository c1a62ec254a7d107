"""Operators log in by a real Keycloak behind nginx. The settings are read from docs/login.md. No
broker is needed."""

import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final, NamedTuple

import orjson
import pytest
from playwright.sync_api import Browser, Page, expect

from tests.support import pages
from tests.support.browser import ARTEFACTS, ROOT, window
from tests.support.hub import HUBEX
from tests.support.listening import free_port
from tests.support.needs import installed
from tests.support.waiting import wait_until

VERSION: Final = "26.5.6"
CACHE: Final = Path.home() / ".cache" / "hubex" / f"keycloak-{VERSION}"
INSTALL: Final = f"""mkdir -p "$0" && cd "$0"
mvn --batch-mode -q dependency:copy -Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz \
-DoutputDirectory=.
tar xzf *.tar.gz --strip-components=1 && bin/kc.sh build --db=dev-file
apt-get download nginx && dpkg -x nginx_*.deb . && touch complete"""
CERTIFY: Final = """openssl req -x509 -newkey rsa:2048 -nodes -keyout pages.key \
-out provider-ca.pem -subj /CN=test
-addext subjectAltName=DNS:localhost,IP:127.0.0.1"""
SECRET: Final = "a secret: with % and +"


class Site(NamedTuple):
    folder: Path
    url: str
    port: int
    provider_url: str


def documented(language: str, own: dict[str, object]) -> str:
    """Return a code block of docs/login.md, with the test's own addresses and files put in."""
    text: str = re.findall(
        f"```{language}\n(.*?)```", (ROOT / "docs/login.md").read_text(), re.DOTALL
    )[0]
    for example, ours in own.items():
        assert example in text
        text = text.replace(example, str(ours))
    return text


def realm(url: str) -> dict[str, Any]:
    """Return the Keycloak realm of step 2 in docs/login.md, with two more clients.

    One gets groups only in signed user info. The other's tokens have a level that is not mapped.
    """

    def groups_in(where: str) -> list[dict[str, Any]]:
        config = {"claim.name": "groups", "full.path": "false", f"{where}.token.claim": "true"}
        kind = "oidc-group-membership-mapper"
        return [
            {
                "name": "groups",
                "protocol": "openid-connect",
                "protocolMapper": kind,
                "config": config,
            }
        ]

    client = {"secret": SECRET, "redirectUris": [f"{url}/login/callback"]}
    signed = {"user.info.response.signature.alg": "ES256", "id.token.signed.response.alg": "EdDSA"}
    level = {
        "name": "level",
        "protocol": "openid-connect",
        "protocolMapper": "oidc-hardcoded-claim-mapper",
        "config": {"claim.name": "acr", "claim.value": "eidas2", "id.token.claim": "true"},
    }
    person = {
        "enabled": True,
        "firstName": "A",
        "lastName": "B",
        "credentials": [{"type": "password", "value": "p"}],
    }
    return {
        "realm": "health",
        "enabled": True,
        "groups": [{"name": "hub-operators"}, {"name": "staff"}],
        "users": [
            {**person, "username": name, "email": f"{name}@example.org", "groups": [group]}
            for name, group in (("marie", "hub-operators"), ("paul", "staff"))
        ],
        "clients": [
            {**client, "clientId": "hubex", "protocolMappers": groups_in("id")},
            {
                **client,
                "clientId": "fixed",
                "protocolMappers": [*groups_in("id"), level],
                "defaultClientScopes": ["basic", "profile", "email"],
            },
            {
                **client,
                "clientId": "signed",
                "protocolMappers": groups_in("userinfo"),
                "attributes": signed,
            },
        ],
    }


@contextmanager
def running(output: Path, *command: str | Path, **environment: str) -> Iterator[None]:
    with (
        output.open("w") as file,
        subprocess.Popen(
            command, cwd=output.parent, env=os.environ | environment, stdout=file, stderr=file
        ) as process,
    ):
        try:
            yield
        finally:
            process.terminate()


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """Start nginx in front of Keycloak and the web UI, which a browser sees as two sites.

    The two sites are localhost and 127.0.0.1.
    """
    if not (CACHE / "complete").exists():
        installed(["sh", "-ec", INSTALL, str(CACHE)], "Keycloak or nginx")
    folder, (hub, hub_tls, provider, provider_tls) = (
        tmp_path_factory.mktemp("keycloak"),
        (free_port() for _ in range(4)),
    )
    site = Site(folder, f"https://127.0.0.1:{hub_tls}", hub, f"https://localhost:{provider_tls}")
    subprocess.run(CERTIFY.split(), cwd=folder, check=True, capture_output=True)
    (folder / "login.secret").write_text(SECRET)
    files = {"/etc/ssl/pages.pem": "provider-ca.pem", "/etc/ssl/private/": ""}
    servers = "".join(
        documented("nginx", {**files, " 443": f" 127.0.0.1:{outer}", "9449;": f"{inner};"})
        for outer, inner in ((hub_tls, hub), (provider_tls, provider))
    )
    private = "".join(
        f"{each}_temp_path {each};" for each in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    (folder / "nginx.conf").write_text(
        "daemon off; master_process off; pid pid; "
        f"events {{}} http {{ access_log access.log; {private} {servers} }}"
    )
    (CACHE / "data/import").mkdir(parents=True, exist_ok=True)
    (CACHE / "data/import/health-realm.json").write_bytes(orjson.dumps(realm(site.url)))
    options = f"""--optimized --import-realm --cache=local
    --db-url=jdbc:h2:file:{folder}/db;NON_KEYWORDS=VALUE
    --hostname={site.provider_url} --http-enabled=true
    --http-host=127.0.0.1 --http-port={provider}""".split()
    with (
        running(
            folder / "nginx.out",
            CACHE / "usr/sbin/nginx",
            "-p",
            folder,
            "-c",
            "nginx.conf",
            "-e",
            "stderr",
        ),
        running(
            folder / "kc.out",
            CACHE / "bin/kc.sh",
            "start",
            *options,
            JAVA_OPTS_APPEND="-XX:TieredStopAtLevel=1",
        ),
    ):
        wait_until(
            "Keycloak answers", lambda: pages.page(provider, "/realms/health")[0] == 200, 600.0
        )
        yield site


@contextmanager
def logged_in(
    browser: Browser, site: Site, name: str, changes: dict[str, str], picture: str
) -> Iterator[Page]:
    """Start `hubex ihm`, and give name and password to Keycloak."""
    addresses = {
        "https://test.hub.example.org": site.url,
        "https://id.example.org": site.provider_url,
    }
    text = documented(
        "toml",
        {**addresses, "[ihm]": f"[ihm]\nport = {site.port}", "# ca_file": "ca_file", **changes},
    )
    (site.folder / "hubex.toml").write_text(
        text + "[broker]\nport = 1\n[http]\nport = 1\n[watch]\nport = 1\n"
    )
    with (
        running(site.folder / f"{picture}.out", *HUBEX, "ihm", "--config", "hubex.toml"),
        window(browser, "status of 40", "status of 50", ignore_https_errors=True) as context,
    ):
        wait_until("the pages answer", lambda: pages.page(site.port, "/")[0] == 200, 120.0)
        ARTEFACTS.mkdir(parents=True, exist_ok=True)
        page = context.new_page()
        page.goto(site.url)
        page.get_by_role("button", name="Se connecter").click()
        page.locator("#username").fill(name)
        page.locator("#password").fill("p")
        page.screenshot(path=ARTEFACTS / "keycloak-form.png")
        page.keyboard.press("Enter")
        yield page
        page.screenshot(path=ARTEFACTS / f"keycloak-{picture}.png")


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {'"hubex"': '"signed"', '# acr_values = ["2"]': 'acr_values = ["1"]'},
        {'"hubex"': '"fixed"', '# acr_values = ["2"]': 'acr_values = ["eidas2"]'},
    ],
)
def test_an_operator_logs_in_and_out_through_keycloak(
    browser: Browser, site: Site, changes: dict[str, str]
) -> None:
    with logged_in(browser, site, "marie", changes, "left") as page:
        leave = page.get_by_role("button", name="Se déconnecter (marie)")
        expect(leave).to_be_visible()
        expect(page.get_by_role("heading").first).to_be_visible()
        page.screenshot(path=ARTEFACTS / "keycloak-entered.png")
        assert [(each["name"], each["secure"]) for each in page.context.cookies(site.url)] == [
            ("hubex", True)
        ]
        leave.click()
        expect(page.get_by_role("button", name="Se connecter")).to_be_visible()
        assert page.request.get(f"{site.url}/api/operations").status == 401


@pytest.mark.parametrize(
    ("reason", "name", "changes", "words"),
    [
        ("group", "paul", {}, "pas dans un groupe"),
        ("level", "marie", {"# acr_values": "acr_values"}, "niveau d'authentification"),
        (
            "level",
            "marie",
            {'# acr_values = ["2"]': 'acr_values = ["eidas2"]'},
            "niveau d'authentification",
        ),
    ],
)
def test_the_page_and_the_log_give_the_reason_for_a_refused_keycloak_login(
    browser: Browser, site: Site, reason: str, name: str, changes: dict[str, str], words: str
) -> None:
    with logged_in(browser, site, name, changes, reason) as page:
        expect(page.get_by_role("alert")).to_contain_text(words)
        assert page.request.get(f"{site.url}/api/operations").status == 401
    log = (site.folder / f"{reason}.out").read_text()
    assert f"login refused ({reason})" in log and "'preferred_username'" in log and name not in log
