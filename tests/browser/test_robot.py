"""Tests that the robot answers software, obeys its page and API, and keeps guests separate."""

import json
import re
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from typing import Any
from urllib.error import HTTPError

import pytest
from msgspec.structs import replace
from playwright.sync_api import Browser, expect

from clientlib.messages import use_case_of
from deploy.local import LocalCluster
from router.settings.config import load_config
from tests.support.browser import look, window
from tests.support.hub import A, B, S
from tests.support.ihm import (
    CLIENTS,
    FIRE_ROBOT,
    HEALTH_ROBOT,
    NEW,
    REAL,
    ROBOTS,
    Site,
    enter,
    follow,
    running_site,
)
from tests.support.pages import Guest
from tests.support.party import Party
from tests.support.shell import in_process
from tests.support.waiting import wait_until
from validators.documents import judge
from web.sandbox import stories


@pytest.fixture(scope="module")
def site(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    robots = replace(ROBOTS[0], real_peers=(REAL,)), ROBOTS[1]
    with running_site(
        cluster, tmp_path_factory.mktemp("hub"), "robot", (*CLIENTS, *robots)
    ) as made:
        yield made


def next_of(site: Site, party: Party, kind: str) -> tuple[str, dict[str, Any], bool]:
    """Return the root and the body of the next valid use case, and whether it is marked as a
    possible duplicate."""
    arrived = party.take(kind)
    judged = judge(site.hub.pack, arrived.body)
    assert judged.faults == ()
    ((root, body),) = use_case_of(json.loads(judged.json or b"")).items()
    return root, body, arrived.headers.get("x-hub-possible-duplicate") is True


def tell(site: Site, party: Party, story: str, to: str) -> dict[str, Any]:
    body: dict[str, Any] = json.loads(stories.message(story, site.hub.pack, party.id, to) or b"")
    party.send(body)
    return body


@pytest.mark.ci
def test_the_robot_partner_acknowledges_a_request_accepts_it_and_sends_vehicle_statuses(
    site: Site,
) -> None:
    wanted = {
        (A, HEALTH_ROBOT): ["resourcesInfo", "resourcesStatus"],
        (B, FIRE_ROBOT): ["resourcesInfoCisu"] * 2,
        (S, HEALTH_ROBOT): ["resourcesInfoCisu"] * 2,
    }
    sent = {pair: tell(site, site.hub.party(pair[0]), "chest-request", pair[1]) for pair in wanted}
    for pair, roots in wanted.items():
        party, request = site.hub.party(pair[0]), use_case_of(sent[pair])["resourcesRequest"]
        assert next_of(site, party, "ack")[1] == {
            "distributionID": sent[pair]["distributionID"],
            "step": "RECU",
        }
        (_, answer, _), *vehicles = (next_of(site, party, "message") for _ in range(3))
        assert (answer["requestId"], answer["response"]["answer"]) == (
            request["request"]["requestId"],
            "ACCEPTEE",
        )
        assert [(root, body["caseId"]) for root, body, _ in vehicles] == [
            (root, request["caseId"]) for root in roots
        ]
        assert vehicles[0][1]["resource"][0]["requestId"] == answer["requestId"]


def test_the_robot_partner_only_acknowledges_a_cancellation_and_refuses_a_later_request(
    site: Site,
) -> None:
    party, case_id = site.hub.party(A), f"{A}.EXcancelled"
    for story, kind in (("chest-case", "Cancel"), ("chest-request", "Report")):
        content = stories.content(story, A, case_id)
        party.send(json.loads(stories.wrap(content, site.hub.pack, A, HEALTH_ROBOT, kind)))
        assert next_of(site, party, "ack")[1]["step"] == "RECU"
    root, answer, _ = next_of(site, party, "message")
    assert (root, answer["response"]["answer"]) == ("resourcesResponse", "REFUSEE")


def test_the_robot_partner_misbehaves_only_towards_the_client_that_asked_for_it(
    site: Site,
) -> None:
    """The robot's API also refuses invalid requests, and those for another guest's client."""
    guest, mine, other = Guest(site.invite(A)), site.hub.party(A), site.hub.party(S)
    address = f"/api/c/{A}/robot"
    guest.ask(address, b'{"behaviour": "silent"}')
    tell(site, mine, "technical", HEALTH_ROBOT)
    site.hub.quiet(mine)
    sent = tell(site, other, "technical", HEALTH_ROBOT)
    assert next_of(site, other, "ack")[1]["distributionID"] == sent["distributionID"]
    guest.ask(address, b'{"behaviour": "refuses"}')
    sent = tell(site, mine, "technical", HEALTH_ROBOT)
    assert next_of(site, mine, "ack")[1] == {
        "distributionID": sent["distributionID"],
        "refused": True,
        "step": "ERREUR",
    }
    guest.ask(address, b'{"behaviour": "twice"}')
    told = json.loads(guest.ask(f"{address}/send", b'{"story": "fire-call"}'))
    copies = [next_of(site, mine, "message") for _ in range(2)]
    assert [(body["caseId"], marked) for _, body, marked in copies] == [
        (told["case"], False),
        (told["case"], True),
    ]
    guest.ask(address, b'{"behaviour": "answers"}')

    for path, body, status in (
        (f"/api/c/{S}/robot", b'{"behaviour": "silent"}', 404),
        (address, b'{"behaviour": "rude"}', 400),
        (f"{address}/send", b'{"story": "../index"}', 404),
        (f"{address}/send", b'{"story": "chest-case", "from": "fr.fire.robot"}', 404),
        (f"{address}/send", b'{"story": "fire-call", "case": "a b"}', 400),
    ):
        with pytest.raises(HTTPError) as refused:
            guest.ask(path, body)
        with refused.value as error:
            assert (error.code, json.load(error)["error"].keys()) == (status, {"fr", "en"})


def test_successive_messages_requested_from_the_robot_partner_belong_to_the_same_case(
    site: Site, browser: Browser
) -> None:
    with window(browser, bypass_csp=True) as context:
        link = site.invite(B)
        Guest(link).ask(f"/api/c/{B}/player", b"software")
        page = enter(context, link)
        follow(page, "Robot")
        cases = []
        for story in ("L'alerte", "Trois engins partent"):
            follow(page, story)
            expect(page.locator(".outcome")).to_contain_text(story)
            cases.append(next_of(site, site.hub.party(B), "message")[1]["caseId"])
            page.reload()
        assert cases[0] == cases[1] and cases[0].startswith(FIRE_ROBOT)
        look(page, "robot", "light")


def shown(guest: Guest, client: str, identifier: str) -> Any:
    """Return what the page gets of a message; None if it is not this guest's, or not listed yet."""
    try:
        return json.loads(guest.ask(f"/api/c/{client}/messages/{identifier}"))
    except HTTPError as error:
        with error:
            assert error.code == 404
        return None


def exchange(site: Site, guest: Guest, client: str, robot: str) -> list[str]:
    """Let software and a robot send each other a case. Return both ids once the page lists them."""
    software = site.hub.party(client)
    sent = tell(site, software, "fire-call", robot)["distributionID"]
    software.take("ack")
    order = json.dumps({"story": "fire-call", "from": robot}).encode()
    both = [sent, json.loads(guest.ask(f"/api/c/{client}/robot/send", order))["id"]]
    wait_until("both are listed", lambda: all(shown(guest, client, each) for each in both))
    return both


@pytest.mark.ci
@pytest.mark.parametrize(
    ("client", "robot"), [(A, FIRE_ROBOT), (B, HEALTH_ROBOT)], ids=["json", "xml"]
)
def test_only_the_user_of_a_client_sees_the_contents_it_exchanged_with_the_robot_partner(
    site: Site, client: str, robot: str
) -> None:
    guest, stranger = Guest(site.invite(client)), Guest(site.invite(S, robot, operator=True))
    for identifier in exchange(site, guest, client, robot):
        found = shown(guest, client, identifier)
        assert found["message"]["title"]
        assert all(identifier in found["content"]["texts"][form] for form in ("json", "xml"))
        assert shown(stranger, client, identifier) is shown(stranger, S, identifier) is None
        as_robot = shown(stranger, robot, identifier)
        assert (as_robot["content"], as_robot["message"]["title"]) == (None, "")


@pytest.mark.ci
def test_the_robot_partner_stores_no_message_of_a_production_client(site: Site) -> None:
    tell(site, site.hub.party(REAL), "technical", HEALTH_ROBOT)
    site.hub.party(REAL).take("ack")
    with closing(sqlite3.connect(load_config(site.hub.config, {}).ihm.file)) as database:
        assert (
            database.execute("SELECT id FROM robot_copy WHERE client = ?", (REAL,)).fetchall() == []
        )


def test_the_compose_page_defaults_to_the_health_robot_as_recipient_and_lists_the_robots_by_name(
    site: Site, browser: Browser
) -> None:
    with window(browser) as context:
        page = enter(context, site.invite(A))
        page.goto(f"{site.url}/c/{A}/ecrire")
        expect(page.get_by_label("À qui")).to_have_value(HEALTH_ROBOT)
        expect(page.get_by_label("À qui").locator("option")).to_contain_text(
            ["Robot SAMU", "Robot SDIS"]
        )


@pytest.mark.ci
def test_two_successive_holders_of_a_client_id_cannot_see_each_others_messages(
    site: Site,
) -> None:
    former, of_two = Guest(site.invite(NEW)), Guest(site.invite(NEW, S))
    earlier = exchange(site, former, NEW, HEALTH_ROBOT)
    assert all(shown(former, NEW, each)["content"] for each in earlier)
    site.stop("ihm")  # so that it sees neither the removal nor the return
    earlier.append(tell(site, site.hub.party(NEW), "fire-call", HEALTH_ROBOT)["distributionID"])
    for words in (
        ("remove", "--force"),
        ("add", "--test", "--vhost", "robot"),
        ("add", "--editor", "Next"),
    ):
        done = in_process("clients", *words, NEW, "--config", str(site.hub.config))
        assert done.returncode == 0, done.stderr
    assert "work until they are revoked" in done.stdout
    link = site.invite(NEW)
    site.start("ihm")
    guest = Guest(link)
    later = json.loads(
        guest.ask(
            f"/api/c/{NEW}/messages", stories.message("fire-call", site.hub.pack, NEW, HEALTH_ROBOT)
        )
    )
    wait_until("the robot has read all", lambda: shown(guest, NEW, later["id"])["answers"])
    for found in (shown(guest, NEW, each) for each in earlier):
        assert (found["content"], found["message"]["title"]) == (None, "")
    assert former.ask("/api/me") == b"null" and shown(of_two, NEW, later["id"]) is None
    assert [each["id"] for each in json.loads(of_two.ask("/api/me"))["clients"]] == [S]


def test_the_web_ui_shows_no_message_content_on_a_hub_without_test_vhosts(site: Site) -> None:
    """This test must run last, because it leaves the web UI without a sandbox."""
    guest = Guest(site.invite(S))
    both = exchange(site, guest, S, HEALTH_ROBOT)
    site.stop("ihm")
    before, _, after = site.hub.config.read_text().partition("[ihm]")
    site.hub.config.write_text(
        f"{before}[ihm]{re.sub(r'vhosts = [^]]*]', 'vhosts = []', after, count=1)}"
    )
    site.start("ihm")
    for found in (shown(guest, S, each) for each in both):
        assert (found["content"], found["message"]["title"]) == (None, "")
