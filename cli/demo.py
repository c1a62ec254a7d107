"""`hubex demo`: the whole hub on this machine, playing the ten steps, then open for one's own messages."""

import asyncio
import shutil
import signal
import sys
import time
from pathlib import Path
from shlex import quote
from typing import Annotated, Final, NoReturn

import typer

from admin.demo.files import VHOSTS
from admin.demo.hub import DemoHub
from admin.demo.log_tail import LogTail
from admin.demo.mesh import linked_hubs
from admin.demo.mesh import play as play_mesh
from admin.demo.play import LATE_SECONDS, SAMU, SDIS, StepMissing, play
from cli.parts.fail import fail, failing, tell, when_terminated
from client.connect import ClientError
from client.messages import sample_case
from deploy.local import BrokerNotFound, LocalClusterError, checkout, state_root
from router.broker.management import ManagementError
from router.settings.config import Config
from router.settings.sections import host_and_port
from router.settings.tls import PkiError

_END: Final = "Ctrl-C arrête tout / Ctrl-C stops everything."


def register(app: typer.Typer) -> None:
    app.command(name="demo")(demo)


def demo(
    once: Annotated[bool, typer.Option("--once", help="End after the ten steps instead of staying up.")] = False,
    no_tls: Annotated[
        bool, typer.Option("--no-tls", help="Passwords instead of certificates, for experiments.")
    ] = False,
    mesh: Annotated[
        bool, typer.Option("--mesh", help="Two linked hubs: SDIS 50 on that of the fire service, SAMU 50 on its own.")
    ] = False,
    root: Annotated[Path | None, typer.Option(help="Where the demo keeps its folder; as a rule .hubex.")] = None,
) -> None:
    """A private broker, a hub and two clients: SDIS 50 sends SAMU 50 an RC-EDA and gets its acknowledgement.

    With --once, exit code 0 after the ten steps; not 0 when one is missing or later than 10 s."""
    _obey_signals()
    errors = (ClientError, ManagementError, LocalClusterError, BrokerNotFound, PkiError)
    if mesh:
        if no_tls:
            fail("hubs are linked by certificates: --mesh or --no-tls")
        with failing(*errors):
            _mesh(root or state_root(), once)
        return
    with failing(*errors), DemoHub(root or state_root(), _say, tls=not no_tls) as hub:
        if not once:
            hub.open_pages()
        try:
            _play(hub)
        except StepMissing as missing:
            tell(str(missing))
            raise typer.Exit(1) from None
        if not once:
            _stay_up(_advice(hub, _invitation(hub.config)), hub)
        _say("Arrêt… / stopping…")


def _play(hub: DemoHub) -> None:
    broker = hub.config.broker
    vhost = VHOSTS[0].name
    _say(f"{SDIS} → {SAMU}, RC-EDA, vhost {vhost}, broker {host_and_port(broker.host, broker.port)}")
    _say("")
    started = time.monotonic()
    asyncio.run(play(hub.config, sample_case(), LogTail(hub.log_path), _say))
    seconds = time.monotonic() - started
    _say("")
    _say(f"Les dix étapes en {seconds:.1f} s (au plus {LATE_SECONDS:.0f} s chacune) / all ten steps in {seconds:.1f} s")


def _mesh(root: Path, once: bool) -> None:
    with linked_hubs(root, _say) as hubs:
        fire, health = hubs
        _say("")
        asyncio.run(play_mesh(fire.config, health.config, _say))
        _say("")
        if not once:
            configurations = (f"  --config {quote(str(hub.config_path))}" for hub in hubs)
            _stay_up(["Les deux hubs restent en marche / both hubs stay up:", *configurations, _END], *hubs)
        _say("Arrêt… / stopping…")


def _stay_up(advice: list[str], *hubs: DemoHub) -> None:
    try:
        for line in advice:
            _say(line)
        while True:
            time.sleep(0.5)
            for hub in hubs:
                hub.check()
    except KeyboardInterrupt:
        return


def _invitation(config: Config) -> str:
    """A link into the test interface, as both clients and as an operator."""
    from ihm.access import Access  # only a demo that stays up needs it

    access = Access(config.ihm.file)
    access.revoke("demo")
    token = access.invite("demo", (SDIS, SAMU), is_operator=True)
    access.close()
    return f"{config.ihm.address}/#{token}"


def _advice(hub: DemoHub, invitation: str) -> list[str]:
    http = hub.config.http
    hubex, config = _command(), f"--config {quote(str(hub.config_path))}"
    return [
        "",
        "Le hub reste en marche / the hub stays up.",
        "  Écrire et lire des messages / write and read messages:",
        f"    {invitation}",
        "  Ce qui passe, d'un coup d'œil / the overview:",
        f"    http://{host_and_port(http.host, http.port)}/",
        "",
        "Dans d'autres terminaux / in other terminals:",
        "  SAMU 50 lit et acquitte / reads and acknowledges:",
        f"    {hubex} recv --as {SAMU} --ack {config}",
        "  SDIS 50 lit / reads:",
        f"    {hubex} recv --as {SDIS} {config}",
        "  SDIS 50 envoie votre message (éditez-le) / sends a message of your own (edit it):",
        f"    {hubex} send {quote(str(hub.message_path))} --as {SDIS} --to {SAMU} --fresh {config}",
        f"  Journal du hub / the hub's log: {hub.log_path}",
        f"  Console du broker / the broker's console: {hub.cluster.management_url} ({hub.cluster.admin_user},"
        f" {hub.config.management.password_file})",
        "",
        _END,
    ]


def _command() -> str:
    """How a person calls hubex from here."""
    folder = checkout()
    if folder is not None and (folder / "hubex").is_file():
        return "./hubex" if folder == Path.cwd() else quote(str(folder / "hubex"))
    return "hubex" if shutil.which("hubex") else sys.argv[0]


def _say(text: str) -> None:
    # Flushed: a step is told as it happens, also into a pipe.
    print(text, flush=True)


def _obey_signals() -> None:
    """Every way of ending is Ctrl-C's way. (asyncio ends tasks properly only under Python's own handler.)"""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    when_terminated(_interrupt)


def _interrupt(_number: int, _frame: object) -> NoReturn:
    raise KeyboardInterrupt
