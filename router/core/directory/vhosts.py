"""The hub's vhosts, the perimeter of each, and their links to partner hubs
(docs/protocol.md#perimeters)."""

from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase
from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

PACK_NAME: Final = r"^[a-z0-9][a-z0-9._-]*$"
HEALTH: Final = "15-15"
FIRE: Final = "15-18"
CROSSINGS: Final[Mapping[str, str]] = {HEALTH: FIRE, FIRE: HEALTH}
"""A message changes its perimeter only in these directions."""
IN_ALL_PERIMETERS: Final = ("RC-REF", "RS-ERROR")


class Perimeter(Struct, frozen=True, forbid_unknown_fields=True):
    """A kind of exchange, and the use cases that it carries. `*` in a use case stands for any
    text."""

    name: Annotated[str, Meta(pattern=r"^[A-Za-z0-9-]{1,64}$")]
    use_cases: tuple[str, ...]

    def carries(self, use_case: str) -> bool:
        return use_case in IN_ALL_PERIMETERS or any(
            fnmatchcase(use_case, each) for each in self.use_cases
        )


_FREE_CONTENT: Final = ("customContent", "TECHNICAL*")
SHIPPED_PERIMETERS: Final = (
    Perimeter(HEALTH, ("RS-*", "RPIS", "RC-*", "EMSI", "GEO-*", *_FREE_CONTENT)),
    Perimeter(FIRE, ("RC-*", "RS-DR", "RS-RR", "RS-INFO", "EMSI", "GEO-*", *_FREE_CONTENT)),
    Perimeter(
        "15-SMUR",
        ("RS-EDA", "RS-EDA-MAJ", "RS-RI", "RS-SR", "RS-ER", "RS-BPV", "RS-RPIS", "RS-URL", "GEO-*"),
    ),
    Perimeter("15-GPS", ("GEO-*",)),
    Perimeter("15-SAS", ("RS-SAS-RDV",)),
)


def perimeters_by_name(own: Iterable[Perimeter]) -> dict[str, Perimeter]:
    """Return the shipped perimeters and a site's own. One of its own replaces a shipped one of the
    same name."""
    return {perimeter.name: perimeter for perimeter in (*SHIPPED_PERIMETERS, *own)}


class Vhost(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One perimeter in one version of the models. A directory without `perimeter` is refused, with
    its other faults."""

    name: Annotated[str, Meta(min_length=1, max_length=255)]
    pack: Annotated[str, Meta(pattern=PACK_NAME)]
    perimeter: str = ""
    use_cases: tuple[str, ...] = ()
    """What it carries in place of its perimeter's use cases. Empty: those."""

    def carrying(self, perimeters: Mapping[str, Perimeter]) -> Perimeter:
        """Return its perimeter, with the use cases that this vhost carries."""
        return (
            Perimeter(self.perimeter, self.use_cases)
            if self.use_cases
            else perimeters[self.perimeter]
        )


class PartnerLink(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """This hub connects to the broker of the partner hub `client` (docs/how-to/link-hubs.md).

    The broker's nodes connect, so the files are theirs.
    """

    client: Annotated[str, Meta(min_length=1)]
    host: Annotated[str, Meta(pattern=r"^([^\s:/@?#\[\]]+|[0-9A-Fa-f:.]+)$")]
    vhost: Annotated[str, Meta(min_length=1)]
    ca_file: Annotated[str, Meta(pattern="^/")]
    certificate_file: Annotated[str, Meta(pattern="^/")]
    tls_name: str = ""
    """The name in the partner's certificate, if that is not `host`. The broker's TLS client matches
    no wildcard."""
    port: Annotated[int, Meta(ge=1, le=65_535)] = 5671
    key_file: Annotated[str, Meta(pattern="^(/.*)?$")] = ""
    way: Literal["both", "fetch", "send"] = "both"
    """What this hub does. The partner's own software does the other half."""
    far_vhost: Annotated[str, Meta(max_length=255)] = ""
    """The name of the partner's vhost, if that is not `vhost`."""
    far_queues: tuple[Annotated[str, Meta(min_length=1, max_length=255)], ...] = ()
    """The partner's queues to fetch from, if these are not this hub's three inboxes there."""
    far_key: Annotated[str, Meta(max_length=255)] = ""
    """The one routing key to publish with there, if not this hub's three keys."""

    @property
    def name(self) -> str:
        return f"{self.client} ({self.vhost})"

    @property
    def sends(self) -> bool:
        return self.way != "fetch"

    @property
    def fetches(self) -> bool:
        return self.way != "send"
