"""Sample messages for conversions between vhosts."""

import json
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from examples import MESSAGES
from router.settings.pack_folders import shipped_packs
from tests.support.messages import Body, inner
from tests.support.party import Party
from validators.code_maps import CODE_MAPS, Rows

SAMPLES: dict[str, Any] = json.loads((MESSAGES / "tests/conversions.json").read_text("utf-8"))
HEADER = ("messageId", "sender", "sentAt", "kind", "status", "recipient")


def holding(sender: Party, recipient: Party, use_case: Body, kind: str = "Report") -> Body:
    """A message with this use case."""
    body = sender.message(recipient, kind)
    message = inner(body)
    header = {name: message[name] for name in HEADER}
    message.clear()
    message.update(header | use_case)
    return body


def copy_with_maps(pack: str, folder: Path, maps: Mapping[str, Rows]) -> Path:
    """Copy a shipped pack to a new folder, and give it code maps."""
    shutil.copytree(shipped_packs() / pack, folder)
    (folder / CODE_MAPS).write_text(json.dumps(maps))
    return folder
