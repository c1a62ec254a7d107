"""A hub with its watch and its test interface, and the steps of a guest in a browser."""

import os
import re
import select
import signal
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from playwright.sync_api import BrowserContext, Page, expect

from deploy.local import LocalCluster
from deploy.local.hubex_process import HUBEX, HubexProcess
from router.core.directory.clients import Client, Format
from router.settings.config import load_config
from tests.support.hub import FENCE, A, B, Hub, S
from tests.support.pages import Guest
from tests.support.shell import in_process
from tests.support.waiting import PATIENCE_SECONDS

REAL = "fr.health.samu001"
"""No test client: it has software of its own."""
NEW = "fr.health.samu051"
"""A test client that has done nothing yet."""
CLIENTS = (
    Client(S, format=Format.JSON, test=True),
    Client(A, format=Format.JSON, test=True),
    Client(B, format=Format.XML, test=True),
    Client(NEW, format=Format.JSON, test=True),
    Client(REAL),
    Client(FENCE, test=True),
)
HEALTH_ROBOT, FIRE_ROBOT = "fr.health.robot", "fr.fire.robot"
ROBOTS = (Client(HEALTH_ROBOT, test=True), Client(FIRE_ROBOT, format=Format.XML, test=True))


class Site:
    """`hubex run`, `hubex watch` and `hubex ihm` with one configuration."""

    def __init__(self, hub: Hub) -> None:
        self.hub = hub
        config = load_config(hub.config, {})
        self.url, self._ports = (
            config.ihm.address,
            {"watch": config.watch.port, "ihm": config.ihm.port},
        )
        self._processes: dict[str, HubexProcess] = {}

    def start(self, name: str) -> None:
        """`watch` or `ihm`; back when it answers."""
        command = (*HUBEX, name, "--config")
        self._processes[name] = HubexProcess(
            self.hub.config,
            self.hub.folder,
            self._ports[name],
            command,
            name=name,
            ready_page="/livez",
        )
        self._processes[name].wait_ready(60)

    def stop(self, name: str) -> None:
        self._processes.pop(name).stop()

    def end(self) -> None:
        for name in [*self._processes]:
            self.stop(name)

    def invite(self, *clients: str, operator: bool = False, name: str = "essai") -> str:
        """A link to enter by."""
        who = ("--for", name, *["--operator"] * operator)
        done = in_process("ihm", "invite", *clients, *who, "--config", str(self.hub.config))
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def connect(self) -> closing[HTTPConnection]:
        return closing(HTTPConnection(urlsplit(self.url).netloc, timeout=PATIENCE_SECONDS))

    def answers_before_the_last(self, requests: Sequence[tuple[Guest, str]]) -> int:
        """Send GET requests at once, and count the answers that come before that of the last one.

        The server is frozen while the requests are sent, and epoll lists sockets in the order in
        which they became readable. So the speed of the test's own process does not matter.
        """
        server = self._processes["ihm"].pid
        with ExitStack() as stack, select.epoll() as readable:
            connections = [stack.enter_context(self.connect()) for _ in requests]
            os.kill(server, signal.SIGSTOP)
            try:
                for (guest, path), connection in zip(requests, connections, strict=True):
                    cookie = guest.cookie.partition(";")[0]
                    connection.request("GET", path, headers={"Cookie": cookie})
                    readable.register(connection.sock, select.EPOLLIN | select.EPOLLONESHOT)
            finally:
                os.kill(server, signal.SIGCONT)
            last, order = connections[-1].sock.fileno(), list[int]()
            while len(order) < len(connections):
                events = readable.poll(PATIENCE_SECONDS)
                assert events, "the server does not answer"
                order += [descriptor for descriptor, _ in events]
            for connection in connections:
                with connection.getresponse() as answer:
                    assert answer.status == 200, answer.read()
        return order.index(last)

    def written(self) -> str:
        """All that its processes wrote, but for the messages' own store."""
        files = [
            self.hub.log,
            self.hub.output,
            *self.hub.folder.glob("*.stderr"),
            *self.hub.folder.glob("audit*"),
        ]
        return "\n".join(file.read_text(errors="replace") for file in files if file.exists())


@contextmanager
def running_site(
    cluster: LocalCluster,
    folder: Path,
    vhost: str,
    clients: Sequence[Client] = CLIENTS,
    **more: Any,
) -> Iterator[Site]:
    """A hub with its watch and its pages. `more` goes to `Hub`."""
    robots = [client.id for client in clients if client.id in (HEALTH_ROBOT, FIRE_ROBOT)]
    vhosts = [vhost, *(each["name"] for each in more.get("other_vhosts", ()))]
    with Hub(
        cluster, folder, clients, vhost=vhost, ihm={"vhosts": vhosts, "robots": robots}, **more
    ) as hub:
        hub.bench.apply()
        hub.start()
        made = Site(hub)
        try:
            made.start("watch")
            made.start("ihm")
            yield made
        finally:
            made.end()
        hub.remove()


ADDRESS = re.compile(r"/c/")


def accept(context: BrowserContext, link: str) -> Page:
    """Accept an invitation by keyboard, and stay on the first screen."""
    page = context.new_page()
    page.goto(link)
    expect(page.get_by_role("button", name="Entrer")).to_be_focused()
    page.keyboard.press("Enter")
    page.wait_for_url(ADDRESS)
    return page


def enter(context: BrowserContext, link: str) -> Page:
    """Accept an invitation, and go to the exchanges."""
    page = accept(context, link)
    if page.url.endswith("/demarrer"):
        go_to(page, "Échanges")
    expect(page.locator(".filters")).to_be_visible()
    return page


def go_to(page: Page, place: str) -> None:
    """Follow a link of the header."""
    page.locator("header").get_by_role("link", name=place, exact=True).click()


def play_by(page: Page, player: str) -> None:
    """Choose "la page" or "un logiciel" in the client's menu."""
    page.locator("header summary").click()
    page.get_by_role("radio", name=player).click()
    expect(page.locator("header summary")).to_contain_text(player)
    page.keyboard.press("Escape")


def press_until(page: Page, key: str, name: str) -> None:
    """Until the focus is on something that says `name`."""
    focused = "(document.activeElement.innerText || document.activeElement.ariaLabel || '').trim()"
    for _ in range(200):
        if str(page.evaluate(focused)).startswith(name):
            return
        page.keyboard.press(key)
    raise AssertionError(f"{key} never leads to {name!r}")


def follow(page: Page, name: str) -> None:
    """Through a link or a button, by keyboard."""
    expect(page.get_by_text(name).first).to_be_visible()
    press_until(page, "Tab", name)
    page.keyboard.press("Enter")


def send_story(page: Page, story: str = "L'alerte") -> str:
    """From a client's list, by keyboard; the id of what was sent."""
    follow(page, "Écrire")
    follow(page, story)
    expect(page.locator(".verdict")).to_contain_text("Valide")
    page.keyboard.press("Control+Enter")
    page.wait_for_url(re.compile(r"/m/"))
    return page.url.rpartition("/")[2]


def say(page: Page, client: str, to: str, story: str = "fire-call") -> str:
    """Sends a story by what the page itself asks of its server; the message's id."""
    of = f"{page.evaluate('location.origin')}/api/c/{client}"
    draft = page.request.get(f"{of}/draft?story={story}&to={to}").text()
    sent = page.request.post(f"{of}/messages", data=draft)
    assert sent.ok, sent.text()
    return str(sent.json()["id"])
