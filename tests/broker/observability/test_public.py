"""`hubex ihm` serves the annuaire and the national /health to anybody, on a hub without a watch or
played clients."""

import json
import signal
import urllib.error
from collections.abc import Callable, Iterator
from email.message import Message
from typing import Any
from urllib.request import Request

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client, Naming
from router.core.directory.listing import Listing
from router.core.directory.vhosts import FIRE
from router.directory.file import write_directory
from tests.support.http_client import opener
from tests.support.hub import Hub
from tests.support.ihm import Site
from tests.support.waiting import PATIENCE_SECONDS, wait_until

VHOST, FIRE_VHOST = "public", "public-fire"
SAMU, NEXSIS, TRIAL = "fr.health.samu76A", "fr.health.fire", "fr.health.trial"
PHONE, EDITOR = "02 35 00 00 15", "an-editor"
CLIENTS = (
    Client(SAMU, EDITOR, phone=PHONE, vhosts=(VHOST,)),
    Client(
        NEXSIS, naming=Naming.FLAT, force="fr.fire", speaks_for=("fr.fire",), vhosts=(FIRE_VHOST,)
    ),
    Client(TRIAL, test=True, vhosts=(VHOST,)),
)
LOGIN = {"issuer": "https://id.invalid", "operator_groups": ["operators"]}
ELSEWHERE = {"Origin": "https://editor.example"}


@pytest.fixture(scope="module")
def site(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    fire = [{"name": FIRE_VHOST, "pack": "v3", "perimeter": FIRE}]
    with Hub(
        cluster,
        tmp_path_factory.mktemp("hub"),
        CLIENTS,
        vhost=VHOST,
        other_vhosts=fire,
        login=LOGIN,
    ) as hub:
        made = Site(hub)
        try:
            made.start("ihm")
            yield made
        finally:
            made.end()
        hub.remove()


@pytest.fixture(scope="module")
def running(site: Site) -> Site:
    site.hub.apply()
    site.hub.start()
    return site


def ask(
    site: Site, path: str, headers: dict[str, str] = ELSEWHERE, method: str = "GET"
) -> tuple[int, str, Message]:
    """Ask as another site's script does, without a login. No answer may have anything that is not
    public."""
    try:
        answer = opener().open(
            Request(site.url + path, headers=headers, method=method), timeout=PATIENCE_SECONDS
        )
    except urllib.error.HTTPError as error:
        answer = error
    with answer:
        text = answer.read().decode()
    assert not [secret for secret in (PHONE, EDITOR, TRIAL, "127.0.0.1") if secret in text]
    return answer.status, text, answer.headers


def read(site: Site, path: str) -> Any:
    status, text, headers = ask(site, path)
    assert (status, headers["Access-Control-Allow-Origin"]) == (200, "*")
    return json.loads(text)


def leaves(node: dict[str, Any], path: str = "") -> dict[str, str]:
    """Return each status by its path. /health has no other value."""
    assert node.get("status", "UP") in ("UP", "DEGRADED", "DOWN", "UNKNOWN")
    below = (leaves(value, f"{path}/{key}") for key, value in node.items() if key != "status")
    return ({path or "/": node["status"]} if "status" in node else {}) | {
        k: v for d in below for k, v in d.items()
    }


def wait_health(site: Site, is_right: Callable[[dict[str, str]], bool]) -> dict[str, str]:
    found: dict[str, str] = {}

    def look() -> bool:
        found.clear()
        found.update(leaves(read(site, "/health")))
        return is_right(found)

    try:
        wait_until("/health says so", look)
    except AssertionError as error:
        raise AssertionError(f"{error}: {found}") from None
    return found


def test_the_public_client_list_is_unavailable_until_a_client_directory_is_applied(
    site: Site,
) -> None:
    assert [ask(site, path)[0] for path in ("/annuaire/api/clients", "/annuaire/health")] == [
        503,
        503,
    ]
    assert read(site, "/health")["status"] == "DOWN"


def test_the_public_client_list_follows_the_applied_directory_and_filters_by_perimeter(
    running: Site,
) -> None:
    def listed(perimeter: str = "") -> list[str]:
        return [each["client_id"] for each in read(running, f"/annuaire/api/clients{perimeter}")]

    wait_until("the directory is read", lambda: ask(running, "/annuaire/health")[0] == 200)
    assert read(running, "/annuaire/health") == {"status": "UP", "service": "SAMU Hub Annuaire"}
    assert (listed(), listed("/15-15"), listed("/15-nexsis")) == ([SAMU], [SAMU], [])
    listings = (
        Listing("fr.fire.sdis76", "SDIS 76", "SDIS", ("15-nexsis",)),
        Listing(TRIAL, perimeters=("15-15",)),
    )
    write_directory(running.hub.folder / "clients.toml", CLIENTS, listings=listings)
    running.hub.apply()
    wait_until("the listing is published", lambda: listed() == ["fr.fire.sdis76"])
    assert (listed("/15-15"), listed("/15-nexsis")) == ([], ["fr.fire.sdis76"])
    status, text, _ = ask(running, "/annuaire/api/clients/15-18")
    valid = ["15-15", "15-cap", "15-portail", "15-cnr114", "15-nexsis", "15-smur", "15-gps"]
    assert (status, json.loads(text)) == (
        400,
        {"error": "Invalid perimeter", "valid_perimeters": valid},
    )


def test_anonymous_access_covers_the_public_api_but_no_operator_or_internal_path(
    running: Site,
) -> None:
    page = ask(running, "/annuaire/api/specs")[2]["Location"]
    assert 'href="/annuaire/api/specs/openapi.json"' in ask(running, page)[1]
    assert "/annuaire/api/clients" in read(running, "/annuaire/api/specs/openapi.json")["paths"]
    preflight = ELSEWHERE | {
        "Access-Control-Request-Method": "GET",
        "Access-Control-Request-Headers": "x-own",
    }
    status, _, headers = ask(running, "/annuaire/api/clients", preflight, "OPTIONS")
    assert (status, headers["Access-Control-Allow-Headers"]) == (200, "x-own")
    assert [ask(running, path)[0] for path in ("/api/overview", "/annuaire/../api/overview")] == [
        403,
        404,
    ]
    assert [ask(running, path, {})[0] for path in ("/api/overview", "/internal/clients")] == [
        401,
        404,
    ]


def test_public_health_shows_if_the_fire_service_consumes_while_the_overall_status_stays_up(
    running: Site,
) -> None:
    def wait_ways(*expected: str) -> None:
        ways = [
            f"/perimeters/15-18/fire_connections/{way}"
            for way in ("fire_to_health", "health_to_fire")
        ]
        wait_health(running, lambda found: (found["/"], *map(found.get, ways)) == ("UP", *expected))

    wait_ways("DOWN", "DOWN")
    nexsis = running.hub.party(NEXSIS)
    nexsis.amqp.consume(f"{NEXSIS}.message")
    wait_ways("UP", "DEGRADED")
    nexsis.amqp.consume(f"{NEXSIS}.ack")
    wait_health(running, lambda found: {*found.values()} == {"UP"})
    nexsis.close()
    wait_ways("DOWN", "DOWN")


def test_public_health_is_down_without_router_or_broker_but_the_client_list_is_still_served(
    running: Site,
) -> None:
    before = read(running, "/annuaire/api/clients")
    running.hub.kill()
    found = wait_health(
        running, lambda found: found["/"] == found["/technical/dispatcher"] == "DOWN"
    )
    assert (found["/perimeters/15-15"], found["/technical/rabbitmq"]) == ("DOWN", "UP")
    (node,) = running.hub.cluster.nodes
    node.signal(signal.SIGSTOP)
    try:
        wait_health(running, lambda found: {*found.values()} == {"DOWN"})
        assert read(running, "/annuaire/api/clients") == before
    finally:
        node.signal(signal.SIGCONT)
