"""`hubex demo`: runs a hub on this machine and plays two scenarios through it.

The hub then stays up, so that the user can send messages of their own.
"""

import asyncio
import signal
import time
from contextlib import closing
from pathlib import Path
from typing import Annotated

import typer

from cli.parts.fail import fail, failing, interrupt_when_terminated, tell
from cli.parts.local_broker import install_broker
from cli.parts.terminal import echo
from clientlib.compose import sample_case
from clientlib.connect import ClientError
from clientlib.language import translate
from demo.advice import advice_for, advice_for_mesh
from demo.files import CAST, EDITOR, VHOSTS
from demo.hub import DemoHub
from demo.log_tail import LogTail
from demo.mesh import linked_hubs
from demo.mesh import play as play_mesh
from demo.play import SAMU, SDIS, StepMissing, play
from demo.script import ControlRoom
from demo.story import Handled, play_demo_story
from deploy.local import BrokerNotFound, LocalClusterError, state_root
from router.broker.management import ManagementError
from router.settings.config import Config
from router.settings.packs import Packs
from router.settings.sections import host_and_port
from router.tls.contexts import PkiError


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
) -> None:
    """A SAMU is a medical emergency control room. The demo first follows one message and its
    acknowledgement, in ten steps. It then plays a whole rescue between control rooms that use
    different message models. The demo speaks French if the locale does.

    With --once, the exit code is 0 only if every message arrived.
    """
    _obey_signals()
    errors = (ClientError, ManagementError, LocalClusterError, BrokerNotFound, PkiError)
    if mesh and no_tls:
        fail("--mesh needs certificates: leave out --no-tls")
    install_broker()
    if mesh:
        with failing(*errors):
            _mesh(root or state_root(), once)
        return
    with failing(*errors), DemoHub(root or state_root(), echo, tls=not no_tls) as hub:
        if not once:
            hub.open_pages()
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
    _, pack = Packs(hub.config.packs.folder).load(VHOSTS[0].pack)
    steps = [
        Handled(client_id, VHOSTS[0].name, pack, received.publisher, received.body)
        for received in played
        for client_id in (SDIS, SAMU)
    ]
    return [*steps, *story]


def _show_on_pages(config: Config, played: list[Handled]) -> None:
    """Pass to the web pages the bodies that the demo's clients have sent and received."""
    from web.sandbox.messages.contents import message_of  # only a demo that stays up needs them
    from web.sandbox.messages.history import History

    with closing(History(config.ihm.file)) as history:
        for each in played:
            history.keep_body(
                message_of(each.body, each.pack, each.vhost, each.publisher),
                each.client_id,
                each.body,
            )


def _mesh(root: Path, once: bool) -> None:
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

    The link lets its holder act as the demo's clients and as an operator. The demo's earlier links
    are revoked.
    """
    from web.shared.access import Access  # only a demo that stays up needs it

    access = Access(config.ihm.file)
    access.revoke("demo")
    rescue = (
        CAST[role].id for role in (ControlRoom.SAMU, ControlRoom.FIRE, ControlRoom.SECOND_SAMU)
    )
    token = access.invite("demo", (*rescue, SDIS, SAMU, EDITOR.id), is_operator=True)
    access.close()
    return f"{config.ihm.address}/#{token}"


def _obey_signals() -> None:
    """Make every stop signal act as Ctrl-C.

    asyncio ends its tasks properly only under Python's own SIGINT handler.
    """
    signal.signal(signal.SIGINT, signal.default_int_handler)
    interrupt_when_terminated()
