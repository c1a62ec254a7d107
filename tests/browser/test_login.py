"""Operators log in by a real identity provider, in a browser. No broker is needed.

An honest provider makes no bad token. So a test may change its answer on the way to the hub, and
sign it anew.
"""

import json
import re
import sqlite3
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, Final

import pytest
from joserfc import jws, jwt
from joserfc.jwk import OctKey, RSAKey
from joserfc.util import urlsafe_b64encode
from msgspec.structs import replace
from playwright.sync_api import Browser, Page, expect

from router.settings.config import Config
from tests.support.browser import look, window
from tests.support.listening import closed_port, free_port
from tests.support.lone_site import Site, served
from tests.support.provider import CLIENT_SECRET, running_provider
from tests.support.secret_files import secret_file
from tests.support.web_server import config_without_hub
from web.shared import login
from web.shared.access import Access
from web.shared.provider import Provider

KEY: Final = RSAKey.generate_key(2048, {"kid": "one"})
HEADER: Final = {"alg": "RS256", "kid": "one"}
Forgery = Callable[[dict[str, Any]], str]


def configured(folder: Path, issuer: str) -> Config:
    settings = {
        "issuer": issuer,
        "client_secret_file": secret_file(folder, CLIENT_SECRET),
        "operator_groups": ["hub-operators"],
        "scopes": ["profile", "groups"],
    }
    return config_without_hub(folder, login=settings)


@pytest.fixture(scope="module")
def pages(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder, port = tmp_path_factory.mktemp("login"), free_port()
    config = configured(folder, f"http://localhost:{port}")
    with (
        running_provider(folder, port, config.ihm.address + login.CALLBACK, KEY),
        served(config) as site,
    ):
        yield site


@pytest.fixture
def page(browser: Browser, pages: Site) -> Iterator[Page]:
    pages.audit.write_text("")
    with window(browser, "status of 40", "status of 50") as context:
        yield context.new_page()


def log_in(page: Page, site: Site, name: str = "marie") -> None:
    page.goto(f"{site.url}/login")
    tell_name(page, name)


def tell_name(page: Page, name: str) -> None:
    page.locator("input[name=name]").fill(name)
    page.keyboard.press("Enter")


def status_of_search(page: Page, site: Site) -> int:
    """Return the HTTP status of the operators' search: 502 for an operator, as no watch runs."""
    return page.request.get(f"{site.url}/api/operations").status


def expect_refusal(page: Page, site: Site, french: str, english: str) -> None:
    expect(page.get_by_role("alert")).to_contain_text(french)
    expect(page.locator("[lang=en]")).to_contain_text(english)
    assert status_of_search(page, site) == 401


def forge(monkeypatch: pytest.MonkeyPatch, forgery: Forgery) -> None:
    redeem = Provider._redeem

    def changed(*arguments: Any) -> Any:
        tokens = redeem(*arguments)
        return replace(
            tokens,
            id_token=forgery(json.loads(jws.extract_compact(tokens.id_token.encode()).payload)),
        )

    monkeypatch.setattr(Provider, "_redeem", changed)


def signed_with(**changes: Any) -> Forgery:
    return lambda claims: jwt.encode(HEADER, claims | changes, KEY)


@pytest.mark.ci
def test_an_operator_logs_in_and_out_through_an_openid_connect_provider(
    page: Page, pages: Site
) -> None:
    page.goto(f"{pages.url}/exploitation")
    page.get_by_role("button", name="Se connecter").click()
    page.wait_for_url(re.compile("//localhost:"))
    tell_name(page, "marie")
    leave = page.get_by_role("button", name="Se déconnecter (marie)")
    expect(leave).to_be_visible()
    assert page.url == f"{pages.url}/exploitation" and status_of_search(page, pages) == 502
    (cookie,) = page.context.cookies(pages.url)
    assert (cookie["name"], cookie["httpOnly"], cookie["sameSite"]) == ("hubex", True, "Strict")
    leave.click()
    expect(page.get_by_role("button", name="Se connecter")).to_be_visible()
    page.context.add_cookies([cookie])  # type: ignore[list-item]
    assert status_of_search(page, pages) == 401, "the server has ended it too"
    entered, left = pages.audited()
    assert (entered["action"], entered["subject"], left["action"]) == (
        "ihm login",
        "id-marie",
        "ihm leave",
    )
    assert {(line["user"], line["user_source"]) for line in (entered, left)} == {
        ("marie", "identity provider")
    }


def test_an_operator_session_lasts_eight_hours_and_can_be_revoked(page: Page, pages: Site) -> None:
    log_in(page, pages)
    expect(page.get_by_role("button", name="Se déconnecter")).to_be_visible()
    with closing(Access(pages.config.ihm.file)) as access:
        assert 8 * 3600 - 600 < access.guests()[0].ends_at - time.time() <= 8 * 3600
        assert access.revoke("marie") and status_of_search(page, pages) == 401
    # The open page notices it.
    expect(page.get_by_role("button", name="Se connecter")).to_be_visible()
    page.goto(f"{pages.url}/login")  # the provider still knows her
    expect(page.get_by_role("button", name="Se déconnecter")).to_be_visible()
    with closing(sqlite3.connect(pages.config.ihm.file, isolation_level=None)) as database:
        database.execute("UPDATE login SET ends_at = ?", (time.time(),))
    assert status_of_search(page, pages) == 401


@pytest.mark.ci
def test_login_without_the_operator_group_is_refused_and_another_account_can_be_tried(
    page: Page, pages: Site
) -> None:
    log_in(page, pages, "paul")
    expect_refusal(
        page, pages, "pas dans un groupe d'exploitants", "no group of the hub's operators"
    )
    page.get_by_role("link", name="Se connecter à nouveau").click()
    expect(page.locator("input[name=name]")).to_be_visible()
    page.context.clear_cookies()
    log_in(page, pages, "lea")
    expect_refusal(
        page,
        pages,
        "pas transmis vos groupes",
        "did not tell the hub your groups. Tell the hub's admin",
    )
    told = [(line["action"], line["user"], line["reason"]) for line in pages.audited()]
    assert told == [
        ("ihm login refused", "paul", "group"),
        ("ihm login refused", "lea", "no_groups_claim"),
    ]


def unsigned(claims: dict[str, Any]) -> str:
    parts = ({"alg": "none", "kid": "one"}, claims)
    return "".join(f"{urlsafe_b64encode(json.dumps(part).encode()).decode()}." for part in parts)


FORGERIES: Final[list[tuple[Forgery, str, str, str]]] = [
    (signed_with(aud="another"), "audience", "une autre application", "another application"),
    (
        signed_with(aud=["hubex", "another"], azp="another"),
        "audience",
        "une autre application",
        "another application",
    ),
    (signed_with(exp=int(time.time()) - 60), "expired", "a expiré", "has expired"),
    (
        signed_with(iss="http://localhost:1"),
        "issuer",
        "un autre fournisseur",
        "another identity provider",
    ),
    (signed_with(nonce="another"), "nonce", "une autre connexion", "another login"),
    (signed_with(sub="id-marie"), "claims", "qui vous êtes", "who you are"),
    (
        lambda claims: jwt.encode(HEADER, claims, RSAKey.generate_key(2048)),
        "signature",
        "signature",
        "signature",
    ),
    (
        lambda claims: jwt.encode(
            HEADER | {"alg": "HS256"}, claims, OctKey.import_key(CLIENT_SECRET)
        ),
        "signature",
        "signature",
        "signature",
    ),
    (unsigned, "signature", "signature", "signature"),
]


@pytest.mark.ci
def test_a_forged_openid_connect_token_is_refused_and_audited(page: Page, pages: Site) -> None:
    log_in(page, pages, "paul")  # from now on the provider asks nothing
    expect(page.get_by_role("alert")).to_be_visible()
    for forgery, reason, french, english in FORGERIES:
        with pytest.MonkeyPatch.context() as patch:
            forge(patch, forgery)
            page.goto(f"{pages.url}/login")
            expect_refusal(page, pages, french, english)
        assert [pages.audited()[-1][key] for key in ("action", "user", "reason")] == [
            "ihm login refused",
            "unknown",
            reason,
        ]


def test_login_accepts_the_operator_group_from_the_id_token(
    page: Page, pages: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This test also shows that re-signing a token does not by itself cause a refusal."""
    forge(monkeypatch, signed_with(groups=["hub-operators"]))
    log_in(page, pages, "paul")
    expect(page.get_by_role("button", name="Se déconnecter (paul)")).to_be_visible()


@pytest.mark.ci
def test_single_sign_on_refuses_a_wrong_state_parameter_a_late_callback_and_a_replayed_code(
    page: Page, pages: Site
) -> None:
    page.goto(f"{pages.url}/login")
    (seed,) = page.context.cookies(pages.url)
    with page.expect_request(re.compile(login.CALLBACK)) as sent:
        tell_name(page, "marie")
    expect(page.get_by_role("button", name="Se déconnecter")).to_be_visible()
    answer, state = (
        sent.value.url,
        ("pas commencé dans ce navigateur", "did not begin in this browser"),
    )
    page.goto("about:blank")  # the overview would leave by itself without its cookie
    page.context.clear_cookies()
    page.goto(answer)
    expect_refusal(page, pages, *state)
    page.context.add_cookies([seed])  # type: ignore[list-item]
    for wrong in ("state=x", "state=%C3%A9", "other=x"):
        page.goto(re.sub(r"state=\w+", wrong, answer))
        expect_refusal(page, pages, *state)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(login, "ATTEMPT_SECONDS", -1)
        page.goto(answer)
        expect_refusal(page, pages, *state)
    page.goto(answer)
    expect_refusal(page, pages, "a déjà servi", "was used already")
    assert [line["action"] for line in pages.audited()] == ["ihm login"], (
        "a stranger cannot write to the audit log"
    )


def test_login_fails_when_the_provider_refuses_or_the_audit_log_is_unwritable(
    page: Page, pages: Site
) -> None:
    log_in(page, pages, "nobody")
    expect_refusal(page, pages, "a refusé la connexion", "refused the login")
    pages.audit.unlink()
    pages.audit.mkdir()
    try:
        log_in(page, pages)
        expect_refusal(page, pages, "ne peut pas enregistrer", "cannot record")
    finally:
        pages.audit.rmdir()


@pytest.mark.ci
def test_with_single_sign_on_an_invitation_grants_guest_access_but_not_operator_access(
    page: Page, pages: Site
) -> None:
    with closing(Access(pages.config.ihm.file)) as access:
        operator, both = (
            access.invite("old", clients, is_operator=True) for clients in ((), ("fr.health.a",))
        )
    assert page.request.post(f"{pages.url}/api/enter", data=operator).status == 401
    assert page.request.post(f"{pages.url}/api/enter", data=both).ok
    assert status_of_search(page, pages) == 404


def test_two_tabs_can_log_in_at_once_and_abandoned_attempts_do_not_pile_up(
    page: Page, pages: Site
) -> None:
    other = page.context.new_page()
    for _ in range(login.MOST_ATTEMPTS):
        other.goto(f"{pages.url}/login")
    page.goto(f"{pages.url}/login?next=/exploitation/messages")
    other.goto(f"{pages.url}/login")
    assert len(page.context.cookies(pages.url)) == login.MOST_ATTEMPTS
    for tab, address in ((page, "/exploitation/messages"), (other, "/exploitation")):
        tell_name(tab, "marie")
        expect(tab.get_by_role("button", name="Se déconnecter (marie)")).to_be_visible()
        assert tab.url == pages.url + address


def test_a_tester_who_opens_an_operators_page_is_offered_the_login(page: Page, pages: Site) -> None:
    tester = {"name": "paul", "is_operator": False, "clients": [], "names": {}}
    page.route("**/api/me", lambda route: route.fulfill(json=tester))
    page.goto(f"{pages.url}/exploitation")
    page.get_by_role("button", name="Se connecter").click()
    page.wait_for_url(re.compile("//localhost:"))


@pytest.mark.parametrize("url", ["https://hub.example", "https://Hub.Example:443"])
def test_behind_a_proxy_the_web_ui_accepts_posts_only_from_its_public_origin(
    page: Page, tmp_path: Path, url: str
) -> None:
    config = configured(tmp_path, f"http://127.0.0.1:{closed_port()}")
    others = "http://hub.example", "https://hub.example:8443", "https://hub.example.org", "null"
    with served(replace(config, ihm=replace(config.ihm, url=url))):
        for origin, status in {"https://hub.example": 200, **dict.fromkeys(others, 403)}.items():
            headers = {"Origin": origin, "X-Forwarded-Host": origin.rpartition("/")[2]}
            assert (
                page.request.post(f"{config.ihm.address}/api/leave", headers=headers).status
                == status
            ), origin


def test_the_login_page_says_when_the_identity_provider_is_down(
    browser: Browser, tmp_path: Path
) -> None:
    with (
        served(configured(tmp_path, f"http://127.0.0.1:{closed_port()}")) as site,
        window(browser, "502", bypass_csp=True) as context,
    ):
        page = context.new_page()
        page.goto(f"{site.url}/login")
        expect_refusal(page, site, "ne répond pas", "does not answer")
        look(page, "login-refused", "light")
