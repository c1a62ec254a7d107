"""The sections about the web interface and its login."""

from pathlib import Path
from typing import Annotated

from msgspec import Meta

from router.settings.sections.base import IS_FILE, PROXY, Section, host_and_port, read_token


class IhmConfig(Section, frozen=True):
    """`[ihm]`: the web interface, `hubex ihm` (IHM is French for user interface)."""

    # The default is loopback: the server has no TLS, and belongs behind a proxy on this machine.
    host: Annotated[str, Meta(min_length=1, description="Address of the pages of `hubex ihm`.")] = (
        "127.0.0.1"
    )
    # The default is near the ports of the router and of the watch.
    port: Annotated[int, Meta(ge=1, le=65_535, description="Its port.")] = 9449
    url: Annotated[
        str,
        Meta(
            pattern=r"^(https?://[^/\s@]+)?$",
            description=(
                "Where people reach it (https://hub.example); needed behind a proxy. Without, "
                "host and port."
            ),
        ),
    ] = ""
    # Empty by default, because reading a client's inboxes takes its messages away from it.
    vhosts: Annotated[
        tuple[str, ...],
        Meta(description="Vhosts whose clients with `test = true` may be read and played there."),
    ] = ()
    # Empty by default, for the same reason.
    robots: Annotated[
        tuple[str, ...],
        Meta(description="Test clients that it plays itself, as partners that answer the guests."),
    ] = ()
    # Beside the configuration file.
    file: Annotated[
        Path, Meta(description="Where it keeps invitations, and messages for seven days.")
    ] = Path("ihm.sqlite")

    @property
    def address(self) -> str:
        """The base URL for links to the web pages."""
        return self.url or f"http://{host_and_port(self.host, self.port)}"


class LoginConfig(Section, frozen=True):
    """`[login]`: how operators log in to the web interface with OpenID Connect."""

    # Off by default: operators then log in by invitation. See docs/login.md.
    issuer: Annotated[
        str,
        Meta(
            pattern=r"^(https?://[^/\s@]+(/[^\s?#]*)?)?$",
            description=(
                "The OpenID Connect provider by which operators log in, as it names itself."
            ),
        ),
    ] = ""
    client_id: Annotated[str, Meta(min_length=1, description="The hub's name at the provider.")] = (
        "hubex"
    )
    # Without a secret, the hub is a public OAuth client, protected by PKCE alone.
    client_secret_file: Annotated[
        str, Meta(description="A file that holds its secret.", extra=IS_FILE)
    ] = ""
    # There is no default: a provider knows many more people than the operators.
    operator_groups: Annotated[
        tuple[Annotated[str, Meta(min_length=1)], ...],
        Meta(description="Whoever is in one of these is an operator."),
    ] = ()
    groups_claim: Annotated[
        str,
        Meta(
            min_length=1,
            description="The claim that has a person's groups; dots lead into a claim.",
        ),
    ] = "groups"
    name_claim: Annotated[
        str,
        Meta(
            min_length=1,
            description="The claim that names a person in the audit log; without it, `sub`.",
        ),
    ] = "preferred_username"
    # `groups` is no standard scope, and some providers refuse a scope that they do not know.
    scopes: Annotated[tuple[str, ...], Meta(description="Scopes to ask for, beside `openid`.")] = (
        "profile",
    )
    # Each provider has its own names for levels.
    acr_values: Annotated[
        tuple[Annotated[str, Meta(pattern=r"^\S+$")], ...],
        Meta(
            description=(
                "Levels of authentication to ask for; a login that has none of them is refused."
            )
        ),
    ] = ()
    ca_file: Annotated[
        str,
        Meta(
            description="TLS: the authorities of the provider, PEM; without, the system's.",
            extra=IS_FILE,
        ),
    ] = ""
    # No proxy by default, because requests carry the client secret.
    proxy: Annotated[str, PROXY] = ""

    def secret(self) -> str:
        """Read the client's secret, or "". Raises ConfigError."""
        return read_token("login.client_secret_file", self.client_secret_file)
