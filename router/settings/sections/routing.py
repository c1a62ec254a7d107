"""The sections about routing: the hub, its packs and clients, its workers, and each message."""

from pathlib import Path
from typing import Annotated

from msgspec import Meta

from router.names import DEFAULT_HUB_ID, HUB_VHOST, RESERVED_HEADERS
from router.settings.sections.base import IS_FILE, KIB, MIB, Section, read_secret


class HubConfig(Section, frozen=True):
    """`[hub]`: the identity of this hub."""

    # The default is the hub of the health services. The first two words name the hub's force.
    id: Annotated[
        str,
        Meta(
            pattern=r"^[a-z0-9-]+(\.[a-z0-9-]+){2,}$",
            description=(
                "The hub's own name: the sender of its reports, and its client id on partner hubs."
            ),
        ),
    ] = DEFAULT_HUB_ID
    # Hubs that share a broker each need a vhost of their own.
    vhost: Annotated[
        str,
        Meta(
            min_length=1,
            max_length=255,
            description="The hub's own vhost, which holds its directory.",
        ),
    ] = HUB_VHOST


class PacksConfig(Section, frozen=True):
    """`[packs]`: where imported model packs (the schemas of messages) are stored."""

    # Beside the configuration file: a new release of the models needs no new release of the hub.
    folder: Annotated[
        Path, Meta(description="Where `schemas import` puts model packs, a folder each.")
    ] = Path("packs")


class DirectoryConfig(Section, frozen=True):
    """`[directory]`: the file that lists the clients, and how their users are created."""

    # Beside the configuration file.
    file: Annotated[Path, Meta(description="The directory, as `topology apply` reads it.")] = Path(
        "clients.toml"
    )
    # Ids with unusual characters must be allowed here one by one.
    extra_ids: Annotated[
        tuple[str, ...], Meta(description="Ids allowed though their characters are not.")
    ] = ()
    # Clients log in by certificate; one password for all is for a local broker only.
    clients_password_file: Annotated[
        str,
        Meta(
            description="Local broker only: a file with the one password of all clients.",
            extra=IS_FILE,
        ),
    ] = ""
    # This is for pilot installations. In production, only the client has its private key.
    clients_certificates: Annotated[
        str,
        Meta(
            description="Local broker only: a folder of `<login>.pem`, certificates with keys.",
            extra=IS_FILE,
        ),
    ] = ""

    def clients_password(self) -> str:
        """Return the password for new client users, or "" if they log in by certificate. Raises
        ConfigError."""
        return read_secret("directory.clients_password_file", self.clients_password_file)


class WorkersConfig(Section, frozen=True):
    """`[workers]`: the number, memory limits and timeouts of a router's worker processes."""

    # A worker is one event loop and keeps one core busy.
    count: Annotated[
        int,
        Meta(
            ge=0,
            le=256,
            description="Worker processes; 0: one a core, within the control group's CPU quota.",
        ),
    ] = 0
    # This many messages of the largest size must stay well below `undecided_max_bytes`, or one
    # client could make the worker stop reading.
    prefetch: Annotated[
        int,
        Meta(
            ge=1,
            le=2000,
            description="Unsettled messages of each client; 8 times as many of a shared queue.",
        ),
    ] = 32
    # See docs/delivery/workers.md#memory.
    undecided_max_bytes: Annotated[
        int,
        Meta(
            ge=MIB,
            description=(
                "Bytes read and not decided yet, in each vhost of a worker; it stops reading above."
            ),
        ),
    ] = 64 * MIB
    # The hub refuses to start if its other limits allow it to use more memory than this.
    memory_max_bytes: Annotated[
        int,
        Meta(
            ge=0,
            description=(
                "What all processes may need together; 0: "
                "what the control group or the machine has."
            ),
        ),
    ] = 0
    # The default is ten heartbeats, which is longer than any garbage collection.
    heartbeat_timeout_seconds: Annotated[
        float,
        Meta(ge=1, le=300, description="A worker silent for so long is killed and started again."),
    ] = 10
    # Below the 30 s that platforms usually give before they kill.
    drain_seconds: Annotated[
        float, Meta(ge=0, le=3600, description="Time to settle what is in hand at a stop.")
    ] = 20


class DeliveryConfig(Section, frozen=True):
    """`[delivery]`: the limits and timeouts that apply to each message."""

    # After the death of a queue's leader the broker confirms within 10 s.
    confirm_timeout_seconds: Annotated[
        float,
        Meta(ge=0.1, le=600, description="A confirm that has not come in this time is silence."),
    ] = 30
    # This must equal the broker's `max_message_size`.
    max_message_bytes: Annotated[int, Meta(ge=KIB, le=128 * MIB, description="Largest body.")] = MIB
    # Empty by default: a header that the recipient's library cannot read would block its inbox.
    forwarded_headers: Annotated[
        tuple[
            Annotated[str, Meta(pattern=rf"^(?!{RESERVED_HEADERS})[A-Za-z0-9_.-]{{1,64}}$")], ...
        ],
        Meta(
            description=(
                "Text headers of senders that reach recipients, "
                "beside `traceparent` and `tracestate`."
            )
        ),
    ] = ()
