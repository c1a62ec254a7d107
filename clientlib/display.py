"""Turns a client's id, a body or other untrusted text into text to show to a person."""

import re
from typing import Final

_CONTROL: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069]")
"""Matches the characters that could move a terminal's cursor, or hide or forge a line."""
_REPLACEMENT: Final = "\N{REPLACEMENT CHARACTER}"


def printable(text: str) -> str:
    """Return untrusted text as one line, with its control characters replaced."""
    text = _CONTROL.sub(_REPLACEMENT, text.replace("\n", " ").replace("\t", " "))
    return text.encode("utf-8", "replace").decode()


def printable_body(body: bytes) -> str:
    """Return a body with its control characters replaced, except for newlines and tabs."""
    return _CONTROL.sub(_REPLACEMENT, body.decode("utf-8", "replace").replace("\r\n", "\n"))


def short_name(client_id: str) -> str:
    """Return a party's display name, derived from its id.

    For example, fr.health.samu010 is "SAMU 01", and fr.fire.sdis-50 is "SDIS 50". The code of a
    SAMU (an ambulance service's call centre) is the number of its département (a French district)
    and a third character, which is 0 if the département has only one SAMU. Only that 0 is dropped
    (docs/reference/national.md#names). A robot's name begins with "Robot". For an id of another
    form, the name is the id's last part.
    """
    last_part = client_id.rpartition(".")[2]
    robot = re.fullmatch(r"robot[-_]?(.*)", last_part, re.IGNORECASE)
    if robot:
        service = {"fr.health": "SAMU", "fr.fire": "SDIS"}.get(
            ".".join(client_id.split(".")[:2]), ""
        )
        return " ".join(filter(None, ("Robot", service, robot[1])))
    control_room = re.fullmatch(r"(sdis|samu|codis)[-_]?(\d\w*)", last_part, re.IGNORECASE)
    if control_room is None:
        return last_part
    service = control_room[1].upper()
    code = control_room[2]
    if service == "SAMU" and len(code) == 3:
        code = code.removesuffix("0")
    return f"{service} {code}"
