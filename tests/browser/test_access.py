"""Who may enter the test interface, as whom, and what is noted of it."""

import asyncio
import json
import re
from pathlib import Path
from urllib.error import HTTPError

import pytest

from ihm import access as access_module
from ihm.access import VALID_SECONDS, Access
from ihm.parties import Parties
from router.settings.config import load_config
from tests.support.hub import A, B, S, wait_until
from tests.support.ihm import Site
from tests.support.messages import encoded
from tests.support.pages import Guest

DAY_SECONDS = 86_400


def test_an_invitation_ends_after_seven_days_in_every_browser(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    access, now = Access(tmp_path / "access"), 1_800_000_000.0
    monkeypatch.setattr(access_module.time, "time", lambda: now)
    token = access.invite("essai", (S,), is_operator=False)
    cookie = access.enter(token)
    assert cookie is not None
    now += 7 * DAY_SECONDS - 1
    assert access.guest(cookie) is not None and access.enter(token) is not None
    now += 2
    assert access.guest(cookie) is None and access.enter(token) is None and access.guests() == []
    access.close()


def test_no_script_and_no_other_site_gets_the_cookie(site: Site) -> None:
    cookie = Guest(site.invite(S)).cookie
    assert {"httponly", "samesite=strict", "path=/"} <= set(cookie.lower().split("; "))
    age = re.search(r"max-age=(\d+)", cookie.lower())
    assert age is not None and VALID_SECONDS - 60 <= int(age[1]) <= VALID_SECONDS


def test_who_entered_and_who_sent_is_in_the_audit_log(site: Site) -> None:
    guest = Guest(site.invite(S))
    sent = json.loads(guest.ask(f"/api/c/{S}/messages", encoded(site.hub.party(S).message(A))))["id"]
    lines = [json.loads(line) for line in (site.hub.folder / "audit.log").read_text().splitlines()]
    entered, send = lines[-2:]
    assert (entered["action"], entered["guest"], entered["clients"]) == ("ihm enter", "essai", [S])
    assert (send["action"], send["guest"], send["client"], send["id"]) == ("ihm send", "essai", S, sent)


def test_a_client_is_played_on_the_listed_vhosts_alone(site: Site) -> None:
    def played(**environment: str) -> list[bool]:
        parties = Parties(load_config(site.hub.config, environment))
        return [party.playable for party in asyncio.run(parties.of(S))]

    assert played() == [True]
    assert played(HUBEX_IHM__VHOSTS="[]") == [False]


def test_a_body_with_anothers_id_takes_nothing_over(site: Site) -> None:
    """Its owner still sees where it is; whoever copied the id sees that he was refused."""
    owner, copier = Guest(site.invite(S)), Guest(site.invite(A))
    body = encoded(site.hub.party(S).message(B))
    identifier = json.loads(owner.ask(f"/api/c/{S}/messages", body))["id"]

    def seen(guest: Guest, client: str) -> tuple[str, str]:
        message = json.loads(guest.ask(f"/api/c/{client}/messages/{identifier}"))["message"]
        return message["publisher"], message["state"]

    wait_until("it is delivered", lambda: seen(owner, S) == (S, "delivered"))
    with pytest.raises(HTTPError, match="404"):
        seen(copier, A)
    copier.ask(f"/api/c/{A}/messages", body)
    wait_until("the copy is refused", lambda: seen(copier, A) == (A, "refused"))
    assert seen(owner, S) == (S, "delivered")
