"""Turns the JSON paths of faults into XPath, for clients that send XML."""

import re
from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from validators.faults import Fault
from validators.xml.tables import CONTENT, CONTENT_OBJECT, MESSAGE, XML_NAMES

_STEP: Final = re.compile(r"""\.([\w-]+)|\[([0-9]+)\]|\["(@?)(?:\{[^}]*\})?((?:[^"\\]|\\.)*)"\]""")


def in_elements(faults: Iterable[Fault], root: str = "") -> tuple[Fault, ...]:
    """Rewrite fault paths as XPath. `root` is the envelope's element, or "" for a use case."""
    return tuple(replace(fault, path=element_path(fault.path, root)) for fault in faults)


def element_path(path: str, root: str = "") -> str:
    """Convert a JSON path to the XPath of an element or attribute; "/" is the whole body."""
    steps = _STEP.findall(path)
    if not steps:
        return "/"
    way = [root] if root else []
    in_envelope = bool(root)
    for name, index, attribute, quoted in steps:
        if index:
            place = f"[{int(index) + 1}]"
            if in_envelope and way[-1] == CONTENT:
                way.append(CONTENT_OBJECT + place)
            else:
                way[-1] += place
        else:
            step = name or attribute + quoted
            way.append(XML_NAMES.get(step, step) if in_envelope else step)
            in_envelope = in_envelope and name != MESSAGE
    return "/" + "/".join(way)
