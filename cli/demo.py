"""`hubex demo`: runs a hub on this machine and plays two scenarios through it.

The hub then stays up, so that the user can send messages of their own. With --serve, nothing is
played, and a program is told how to reach the hub (docs/reference/throw-away-hub.md).
"""

import asyncio
import signal
import time
from collections.abc import Mapping
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Final

import typer

from cli.parts.fail import fail, failing, interrupt_when_terminated, tell
from cli.parts.local_broker import install_broker
from cli.parts.terminal import echo
from clientlib.compose import sample_case
from clientlib.connect import ClientError
from clientlib.language import translate
from demo.advice import advice_for, advice_for_mesh
from demo.description import described, remove_stale_description
from demo.files import CAST, EDITOR, VHOSTS
from demo.hub import DemoHub, Site
from demo.log_tail import LogTail
from demo.mesh import linked_hubs
from demo.mesh import play as play_mesh
from demo.play import SAMU, SDIS, StepMissing, play
from demo.readiness import wait_usable
from demo.script import ControlRoom
from demo.story import Handled, play_demo_story
from demo.throwaway import Listening, ThrowawayHub
from demo.vendor import DEFAULT_PACK, NAME, vendor_clients, vendor_site
from deploy.local import BrokerNotFound, LocalClusterError, state_root
from router.broker.management import ManagementError
from router.core.directory.clients import Format
from router.core.directory.version import completed, next_version
from router.directory.file import listed_content
from router.settings.config import Config
from router.settings.sections import host_and_port
from router.tls.contexts import PkiError

_ERRORS: Final = (ClientError, ManagementError, LocalClusterError, BrokerNotFound, PkiError)


def register(app: typer.Typer) -> None:
    app.command(name="demo")(demo)


def demo(
    once: Annotated[
        bool, typer.Option("--once", help="Exit after the demo has played, instead of staying up.")
    ] = False,
    no_tls: Annotated[
        bool,
        typer.Option("--no-tls", help="Use passwords instead of certificates, for experiments."),
    ] = False,
    mesh: Annotated[
        bool,
        typer.Option(
            "--mesh",
            help="Start two linked hubs: one for the fire service (SDIS 50), and one for the "
            "medical control room (SAMU 50).",
        ),
    ] = False,
    root: Annotated[
        Path | None, typer.Option(help="Where the demo keeps its folder; by default .hubex.")
    ] = None,
    serve: Annotated[
        bool,
        typer.Option(
            "--serve",
            help="Play nothing: start an empty hub for your tests, with new keys, and describe it "
            f"in {NAME}/hub.json under --root.",
        ),
    ] = False,
    client: Annotated[
        str | None,
        typer.Option(metavar="ID", help=f"With --serve: your client's id; by default {EDITOR.id}."),
    ] = None,
    format: Annotated[
        Format | None,
        typer.Option(
            help="With --serve: the format that your client receives; by default json for ids in "
            "fr.health, and xml for others."
        ),
    ] = None,
    pack: Annotated[
        str | None,
        typer.Option(
            metavar="NAME",
            help=f"With --serve: your client's version of the models; by default {DEFAULT_PACK}.",
        ),
    ] = None,
    amqp_port: Annotated[
        int | None,
        typer.Option(
            min=1, max=65_535, help="With --serve: the port for clients; by default a free one."
        ),
    ] = None,
    pages_port: Annotated[
        int | None,
        typer.Option(
            min=1, max=65_535, help="With --serve: the web pages' port; by default a free one."
        ),
    ] = None,
    expose: Annotated[
        str | None,
        typer.Option(
            metavar="NAME",
            help="With --serve: open those two ports to other machines, which reach this one by "
            "that name or address.",
        ),
    ] = None,
) -> None:
    """A SAMU is a medical emergency control room. The demo first follows one message and its
    acknowledgement, in ten steps. It then plays a whole rescue between control rooms that use
    different message models. The demo speaks French if the locale does.

    With --once, the exit code is 0 only if every message arrived.
    """
    _obey_signals()
    root = root or state_root()
    if mesh and no_tls:
        fail("--mesh needs certificates: leave out --no-tls")
    if serve and (once or mesh):
        fail(f"--serve plays nothing: leave out {'--once' if once else '--mesh'}")
    if not serve:
        _refuse_without_serve(
            {
                "--client": client,
                "--format": format,
                "--pack": pack,
                "--amqp-port": amqp_port,
                "--pages-port": pages_port,
                "--expose": expose,
            }
        )
    with failing(*_ERRORS):
        if serve:
            site = vendor_site(client, format, pack)
            _serve(root, site, Listening(amqp_port, pages_port, expose), tls=not no_tls)
        elif mesh:
            _mesh(root, once)
        else:
            _story(root, once, tls=not no_tls)


def _refuse_without_serve(options: Mapping[str, object]) -> None:
    for name, value in options.items():
        if value is not None:
            fail(f"{name} is for a throw-away hub: add --serve")


def _serve(root: Path, site: Site, listening: Listening, *, tls: bool) -> None:
    """Run a throw-away hub until a signal comes."""
    hub = ThrowawayHub(root, echo, tls=tls, site=site, listening=listening)
    # At once, because a job may be waiting for the file already, and a download takes long.
    remove_stale_description(hub.folder)
    install_broker()
    with hub:
        clients = tuple(client.id for client in vendor_clients(site))
        # The pages have no TLS, so no operator's token may cross a network.
        token = _invite(hub.config, clients, is_operator=not listening.is_exposed)
        kits = _write_kits(hub, site)
        hub.open_pages()
        # All the above needs no broker, and is done while that boots.
        hub.start()
        for reason in wait_usable(hub, site, token):
            tell(f"warning: the hub is DEGRADED: {reason}")
        with described(hub, site, kits, token) as file:
            _stay_up([translate(f"Le hub est prêt : {file}", f"The hub is ready: {file}")], hub)
        echo(translate("Arrêt…", "Stopping…"))


def _write_kits(hub: DemoHub, site: Site) -> dict[str, Path]:
    """Write the kits of the vendor's clients. Return, by id, the kit for a client's first vhost."""
    from cli.parts.kit import write_kit  # only --serve needs it

    # The version that the topology is about to store.
    content = completed(listed_content(hub.config), None)
    version = next_version(None, content, by="hubex demo", at=datetime.now(UTC))
    kits = {}
    for client in vendor_clients(site):
        folder = hub.folder / "kits" / client.id
        write_kit(hub.config, version, hub.packs, client.id, folder)
        kits[client.id] = folder if len(client.vhosts) == 1 else folder / client.vhosts[0]
    return kits


def _story(root: Path, once: bool, *, tls: bool) -> None:
    install_broker()
    with DemoHub(root, echo, tls=tls) as hub:
        hub.start()
        if not once:
            hub.start_watch()
            hub.open_pages()
        hub.wait_ready()
        try:
            played = _play(hub)
        except StepMissing as missing:
            tell(str(missing))
            raise typer.Exit(1) from None
        if not once:
            _show_on_pages(hub.config, played)
            _stay_up(advice_for(hub, _invitation(hub.config)), hub)
        echo(translate("Arrêt…", "Stopping…"))


def _play(hub: DemoHub) -> list[Handled]:
    """Play the demo's two scenarios, and return what their clients wrote and read.

    The first follows one message and its acknowledgement in ten steps. The second is a whole
    rescue.
    """
    broker = hub.config.broker
    echo("")
    echo(
        f"SDIS 50 → SAMU 50, vhost {VHOSTS[0].name}, "
        f"broker {host_and_port(broker.host, broker.port)}"
    )
    echo("")
    started = time.monotonic()
    played = asyncio.run(play(hub.config, sample_case(), LogTail(hub.log_path), echo))
    seconds = time.monotonic() - started
    echo("")
    echo(translate(f"Les dix étapes en {seconds:.1f} s.", f"All ten steps in {seconds:.1f} s."))
    echo("")
    story = asyncio.run(play_demo_story(hub.config, echo))
    echo("")
    _, pack = hub.packs.load(VHOSTS[0].pack)
    steps = [
        Handled(client_id, VHOSTS[0].name, pack, received.publisher, received.body)
        for received in played
        for client_id in (SDIS, SAMU)
    ]
    return [*steps, *story]


def _show_on_pages(config: Config, played: list[Handled]) -> None:
    """Pass to the web pages the bodies that the demo's clients have sent and received."""
    from web.sandbox.messages.contents import message_of  # only a demo that stays up needs them
    from web.sandbox.messages.store import MessageStore

    with closing(MessageStore(config.ihm.file)) as message_store:
        for each in played:
            message_store.keep_body(
                message_of(each.body, each.pack, each.vhost, each.publisher),
                each.client_id,
                each.body,
            )


def _mesh(root: Path, once: bool) -> None:
    install_broker()
    with linked_hubs(root, echo) as hubs:
        fire, health = hubs
        echo("")
        asyncio.run(play_mesh(fire.config, health.config, echo))
        echo("")
        if not once:
            _stay_up(advice_for_mesh(fire, health), *hubs)
        echo(translate("Arrêt…", "Stopping…"))


def _stay_up(advice: list[str], *hubs: DemoHub) -> None:
    try:
        for line in (*advice, "", translate("Ctrl-C arrête tout.", "Ctrl-C stops everything.")):
            echo(line)
        while True:
            time.sleep(0.5)
            for hub in hubs:
                hub.check()
    except KeyboardInterrupt:
        return


def _invitation(config: Config) -> str:
    """Return an invitation link to the web pages, which first show the demo's rescue scenario.

    The link lets its holder act as the demo's clients and as an operator.
    """
    rescue = (
        CAST[role].id for role in (ControlRoom.SAMU, ControlRoom.FIRE, ControlRoom.SECOND_SAMU)
    )
    token = _invite(config, (*rescue, SDIS, SAMU, EDITOR.id), is_operator=True)
    return f"{config.ihm.address}/#{token}"


def _invite(config: Config, clients: tuple[str, ...], *, is_operator: bool) -> str:
    """Revoke the demo's earlier invitations, and return the token of a new one."""
    from web.shared.access import Access  # only a demo that stays up needs it

    with closing(Access(config.ihm.file)) as access:
        access.revoke("demo")
        return access.invite("demo", clients, is_operator)


def _obey_signals() -> None:
    """Make every stop signal act as Ctrl-C.

    asyncio ends its tasks properly only under Python's own SIGINT handler.
    """
    signal.signal(signal.SIGINT, signal.default_int_handler)
    interrupt_when_terminated()
