"""What the demo suggests once it has played: links, and commands to copy into another terminal."""

import shutil
import sys
from pathlib import Path
from shlex import quote
from typing import Final

from clientlib.language import translate
from demo.files import ROBOTS
from demo.hub import DemoHub
from demo.play import SAMU, SDIS
from deploy.local import checkout
from router.settings.sections import host_and_port

COLUMNS: Final = 80
LOAD_TEST_GUIDE: Final = "docs/how-to/load-test-your-hub.md"


def advice_for(hub: DemoHub, invitation: str) -> list[str]:
    """Return the lines that say what to try on the demo's hub."""
    return [
        translate("Le hub reste en marche.", "The hub stays up."),
        translate("  Écrire et lire des messages :", "  Write and read messages:"),
        f"    {invitation}",
        translate("  Deux robots vous répondent :", "  Two robots answer you:"),
        f"    {ROBOTS[0].id} (SAMU), {ROBOTS[1].id} (SDIS)",
        translate("  Puis, ce qui passe :", "  Then, the overview:"),
        f"    {hub.config.ihm.address}/exploitation",
        "",
        *_naming(hub),
        translate(
            "  SDIS 50 envoie un dossier au SAMU 50 (éditez-le) :",
            "  SDIS 50 sends a case to SAMU 50 (edit it):",
        ),
        *_command("send", _path(hub.message_path), f"--as {SDIS}", "--fresh"),
        translate(
            "  SAMU 50 le lit et l'acquitte, si sa page ne le fait pas :",
            "  SAMU 50 reads and acknowledges it, unless its page does:",
        ),
        *_command("recv", f"--as {SAMU}", "--ack", "--timeout 5"),
        translate("  Ce qu'il est devenu :", "  What became of it:"),
        *_command("trace", f"--from {SDIS}"),
        translate(
            f"  Adresse du hub, pour un test de charge ({LOAD_TEST_GUIDE}) :",
            f"  The hub's address, for a load test ({LOAD_TEST_GUIDE}):",
        ),
        f"    {host_and_port(hub.config.broker.host, hub.config.broker.port)}",
        translate("  Journal du hub :", "  The hub's log:"),
        f"    {_path(hub.log_path)}",
        translate(
            "  Console du broker, et son mot de passe :",
            "  The broker's console, and its password:",
        ),
        f"    {hub.cluster.management_url} ({hub.cluster.admin_user})",
        f"    {_path(Path(hub.config.management.password_file))}",
    ]


def advice_for_mesh(fire: DemoHub, health: DemoHub) -> list[str]:
    """Return the lines that say how to reach each of two linked hubs."""
    return [
        translate("Les deux hubs restent en marche.", "Both hubs stay up."),
        *_naming(health),
        translate("  Le hub du SAMU, puis celui du SDIS :", "  The SAMU's hub, then the SDIS's:"),
        *_command("health"),
        *_command("health", f"--config {_path(fire.config_path)}"),
    ]


def _naming(hub: DemoHub) -> list[str]:
    """Return the lines that prepare another terminal for the short commands."""
    return [
        translate("Dans un autre terminal :", "In another terminal:"),
        f"    cd {quote(str(_working_folder()))}",
        f"    export HUBEX_CONFIG={quote(str(hub.config_path))}",
    ]


def _command(*parts: str) -> list[str]:
    """Return a command of hubex, continued on further lines if it is too long for one."""
    continuation = " \\"
    lines = [f"    {_program()}"]
    for part in parts:
        if len(f"{lines[-1]} {part}{continuation}") <= COLUMNS:
            lines[-1] += f" {part}"
        else:
            lines[-1] += continuation
            lines.append(f"      {part}")
    return lines


def _working_folder() -> Path:
    return checkout() or Path.cwd()


def _program() -> str:
    if (_working_folder() / "hubex").is_file():
        return "./hubex"
    return "hubex" if shutil.which("hubex") else quote(sys.argv[0])


def _path(path: Path) -> str:
    """Return a path for the shell, relative to the working folder if it lies inside."""
    folder = _working_folder()
    return quote(str(path.relative_to(folder) if path.is_relative_to(folder) else path))
