"""Tests who may enter the web UI, as which client, and what the audit log says about it."""

import asyncio
import json
import re
from contextlib import closing
from http.client import HTTPResponse
from urllib.error import HTTPError

import pytest

from router.settings.config import load_config
from router.tasks import RestartedParts
from tests.support.audit import actions_in
from tests.support.hub import A, B, S, wait_until
from tests.support.ihm import REAL, Site
from tests.support.messages import encoded
from tests.support.pages import Guest, expire_invitations
from web.shared.access import VALID_SECONDS, Access
from web.shared.failures import log_failure
from web.shared.parties import Parties

pytestmark = pytest.mark.ci


def read_to_end(stream: HTTPResponse) -> bytes:
    """Read a stream to its end. Fail if it goes on, since pings would block a read for ever."""
    pieces: list[bytes] = []

    def has_ended() -> bool:
        pieces.append(stream.read1())
        return not pieces[-1]

    wait_until("the stream ends", has_ended)
    return b"".join(pieces)


@pytest.mark.parametrize("how", ["expired", "revoked", "withdrawn"])
def test_open_event_streams_of_the_web_ui_close_when_the_invitation_ends(
    site: Site, how: str
) -> None:
    config, cookie = (
        load_config(site.hub.config, {}),
        Guest(site.invite(A, operator=True)).cookie.partition(";")[0],
    )
    with site.connect() as first:
        first.request("GET", f"/api/c/{A}/stream", headers={"Cookie": cookie})
        messages = first.getresponse()
        assert messages.status == 200
        with closing(Access(config.ihm.file)) as access:
            if how == "expired":
                expire_invitations(config.ihm.file)
            elif how == "withdrawn":
                access.withdraw({A: float("inf")})
            else:
                access.revoke("essai")
            sender = Guest(f"{site.url}/#{access.invite('sender', (S,), is_operator=False)}")
        sent = json.loads(
            sender.ask(f"/api/c/{S}/messages", encoded(site.hub.party(S).message(A)))
        )["id"]
        assert sent.encode() not in read_to_end(messages)


@pytest.mark.parametrize("framing", ["announced", "chunked", "chunked with a false length"])
def test_the_web_ui_refuses_an_oversized_request_as_too_large_before_its_body_ends(
    site: Site, framing: str
) -> None:
    largest = load_config(site.hub.config, {}).delivery.max_message_bytes
    small = dict.fromkeys(("/api/enter", "/api/leave", "/livez", "/nowhere"), 512)
    large = dict.fromkeys(
        ("/api/check", "/api/convert", "/api/names", f"/api/c/{S}/messages"), largest
    )
    for path, limit in (small | large).items():
        with site.connect() as connection:
            if framing == "announced":
                connection.request("POST", path, headers={"Content-Length": str(limit + 1)})
            else:
                lie = {"Content-Length": "1"} if "false" in framing else {}
                connection.request("POST", path, headers={"Transfer-Encoding": "chunked", **lie})
                connection.send(b"%x\r\n%b\r\n1\r\na\r\n" % (limit, b"a" * limit))
            refused = connection.getresponse()
            assert refused.status == 413, path
            assert json.load(refused)["error"]["fr"] == f"Le message dépasse {limit} octets."


def test_the_web_ui_accepts_a_request_body_exactly_at_the_size_limit(site: Site) -> None:
    body = encoded(site.hub.party(S).message(A)).rjust(
        load_config(site.hub.config, {}).delivery.max_message_bytes
    )
    with site.connect() as connection:
        connection.request("POST", "/api/convert", iter((body[:-100], body[-100:])))
        converted = connection.getresponse()
        assert converted.status == 200 and S.encode() in converted.read()


def test_the_session_cookie_is_httponly_and_samesite_strict(site: Site) -> None:
    cookie = Guest(site.invite(S)).cookie
    assert {"httponly", "samesite=strict", "path=/"} <= set(cookie.lower().split("; "))
    age = re.search(r"max-age=(\d+)", cookie.lower())
    assert age is not None and VALID_SECONDS - 60 <= int(age[1]) <= VALID_SECONDS


def test_guest_logins_and_sent_messages_are_written_to_the_audit_log(site: Site) -> None:
    guest = Guest(site.invite(S))
    sent = json.loads(guest.ask(f"/api/c/{S}/messages", encoded(site.hub.party(S).message(A))))[
        "id"
    ]
    lines = actions_in(site.hub.folder / "audit.log")
    entered, send = lines[-2:]
    assert entered["outcome"] == send["outcome"] == "success"
    assert (entered["action"], entered["guest"], entered["clients"]) == ("ihm enter", "essai", [S])
    assert (send["action"], send["guest"], send["client"], send["id"]) == (
        "ihm send",
        "essai",
        S,
        sent,
    )


def status_of(
    site: Site, guest: Guest, path: str, body: bytes | None = None, **headers: str
) -> int:
    """Return the status of a GET, or of a POST of `body`."""
    headers["Cookie"] = guest.cookie.partition(";")[0]
    with site.connect() as connection:
        connection.request("GET" if body is None else "POST", path, body, headers)
        with connection.getresponse() as answer:
            return answer.status


def test_a_web_ui_user_gets_not_found_for_the_messages_of_other_clients(site: Site) -> None:
    owner, stranger, of_s = Guest(site.invite(S)), Guest(site.invite(B)), f"/api/c/{S}"
    draft = owner.ask(f"{of_s}/draft?story=fire-call&to={A}")
    identifier = json.loads(owner.ask(f"{of_s}/messages", draft))["id"]
    for path in ("messages", f"messages/{identifier}", "stream", "facts"):
        assert [status_of(site, each, f"{of_s}/{path}") for each in (owner, stranger)] == [200, 404]
    for path in (f"/api/c/{B}/messages/{identifier}", "/api/operations"):
        assert status_of(site, stranger, path) == 404, path
    site.hub.wait_event("forwarded", distribution_id=identifier)
    assert b"Intoxication" in draft and "Intoxication" not in site.written()


def test_a_web_ui_user_cannot_send_as_a_production_client(site: Site) -> None:
    assert status_of(site, Guest(site.invite(REAL)), f"/api/c/{REAL}/messages", b"{}") == 403


def test_the_web_ui_refuses_a_post_from_another_origin(site: Site) -> None:
    guest, path = Guest(site.invite(S)), f"/api/c/{S}/messages"
    body = encoded(site.hub.party(S).message(A))
    assert status_of(site, guest, path, body, Origin="https://elsewhere.example") == 403
    assert status_of(site, guest, path, body, Origin=site.url) == 200


def test_the_revoke_command_ends_the_access_of_a_web_ui_user(site: Site) -> None:
    guest, path = Guest(site.invite(S)), f"/api/c/{S}/messages"
    assert status_of(site, guest, path) == 200
    done = site.hub.hubex("ihm", "revoke", "essai", "--config", str(site.hub.config))
    assert done.returncode == 0 and "ended" in done.stdout
    assert status_of(site, guest, path) == 401


def test_the_web_ui_acts_as_a_client_only_on_the_configured_vhosts(site: Site) -> None:
    def played(**environment: str) -> list[bool]:
        parties = Parties(load_config(site.hub.config, environment), RestartedParts(log_failure))
        return [party.playable for party in asyncio.run(parties.of(S))]

    assert played() == [True]
    assert played(HUBEX_IHM__VHOSTS="[]") == [False]


def test_reusing_the_message_id_of_another_client_gives_no_access_to_that_message(
    site: Site,
) -> None:
    """The id's owner still sees its message's state; the other client sees only its refusal."""
    owner, copier = Guest(site.invite(S)), Guest(site.invite(A))
    body = encoded(site.hub.party(S).message(B))
    identifier = json.loads(owner.ask(f"/api/c/{S}/messages", body))["id"]

    def seen(guest: Guest, client: str) -> tuple[str, str]:
        message = json.loads(guest.ask(f"/api/c/{client}/messages/{identifier}"))["message"]
        return message["publisher"], message["state"]

    wait_until("it is delivered", lambda: seen(owner, S) == (S, "delivered"))
    with pytest.raises(HTTPError, match="404") as refused:
        seen(copier, A)
    refused.value.close()
    copier.ask(f"/api/c/{A}/messages", body)
    wait_until("the copy is refused", lambda: seen(copier, A) == (A, "refused"))
    assert seen(owner, S) == (S, "delivered")


@pytest.mark.parametrize("path", ["robot", "facts"], ids=["on the loop", "asks the broker"])
def test_a_web_ui_request_overtakes_some_of_the_hundred_earlier_requests_of_another_user(
    site: Site, path: str
) -> None:
    greedy, other = Guest(site.invite(S)), Guest(site.invite(A))
    requests = [(greedy, f"/api/c/{S}/{path}")] * 100 + [(other, f"/api/c/{A}/{path}")]
    assert site.answers_before_the_last(requests) < 80
