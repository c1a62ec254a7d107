"""The sections about observing the hub: its metrics, its log, the watch and their exports."""

import re
from pathlib import Path
from typing import Annotated, Final

from msgspec import Meta

from router.settings.sections.base import (
    IS_FILE,
    PROXY,
    ConfigError,
    Section,
    read_secret,
    read_token,
)
from router.settings.strict import SettingsFault

TRACE_DAYS: Final = 30


class HttpConfig(Section, frozen=True):
    """`[http]`: where a router serves /metrics, /health and the probes."""

    # Loopback: the pages have no login.
    host: Annotated[
        str,
        Meta(
            min_length=1,
            description="Address of /metrics, /health and the probes; `hubex ihm` asks it.",
        ),
    ] = "127.0.0.1"
    # The default is unassigned in Prometheus' list of exporter ports.
    port: Annotated[int, Meta(ge=1, le=65_535, description="Its port.")] = 9419


class LogConfig(Section, frozen=True):
    """`[log]`: where the log and the copy of the audit log are written."""

    # Standard output: the platform collects it.
    target: Annotated[
        str,
        Meta(
            min_length=1,
            description="`-` is standard output; else a file to append to.",
            extra=IS_FILE,
        ),
    ] = "-"
    # This is separate from `target`, because commands run as other users than the hub, and their
    # standard output is a terminal.
    audit_target: Annotated[
        str,
        Meta(
            description=(
                "A file for a copy of each audit line, to ship; in a container `/proc/1/fd/1`."
            ),
            extra=IS_FILE,
        ),
    ] = ""


class WatchConfig(Section, frozen=True):
    """`[watch]`: the broker login, the SQLite file and the HTTP API of `hubex watch`."""

    # This user reads the events, and cannot read the clients' messages.
    user: Annotated[
        str, Meta(min_length=1, description="The broker's user that `hubex watch` logs in as.")
    ] = "hubex-watch"
    # There is no default secret.
    password_file: Annotated[
        str, Meta(description="A file that holds its password.", extra=IS_FILE)
    ] = ""

    # A broker with TLS accepts only certificates, not passwords.
    certificate_file: Annotated[
        str, Meta(description="TLS: its certificate with its key, PEM.", extra=IS_FILE)
    ] = ""
    # Beside the configuration file.
    file: Annotated[
        Path, Meta(description="Where `hubex watch` keeps its data, 14 GiB at most.")
    ] = Path("watch.sqlite")
    # As long as the logs keep them (docs/concepts/data-protection.md).
    trace_days: Annotated[
        int,
        Meta(ge=1, le=400, description="Days for which it keeps traces; those of positions, one."),
    ] = TRACE_DAYS
    # The default is loopback, because the API is plain HTTP and reveals who wrote to whom.
    host: Annotated[
        str,
        Meta(
            min_length=1,
            description="Address of the pages of `hubex watch`, where `trace` and `ihm` ask it.",
        ),
    ] = "127.0.0.1"
    # The default is near the router's `http.port`.
    port: Annotated[int, Meta(ge=1, le=65_535, description="Their port.")] = 9439
    # There is no default secret. Without one, only /metrics and the probes answer.
    token_file: Annotated[
        str, Meta(description="A file that holds the token of its pages.", extra=IS_FILE)
    ] = ""

    def pages_secret(self) -> str:
        """Read the token of the watch's API. Raises ConfigError if it is missing or unusable."""
        token = read_token("watch.token_file", self.token_file)
        if not re.fullmatch(r"[!-~]{16,}", token):
            unusable = "holds no usable token, which is 16 or more signs of ASCII without a blank"
            problem = unusable if token else "is not set"
            raise ConfigError(
                SettingsFault("watch.token_file", problem, "a file made by `openssl rand -hex 24`")
            )
        return token

    def secret(self) -> str:
        """Read the password, or return "" if no file is set. Raises ConfigError."""
        return read_secret("watch.password_file", self.password_file)


class ElasticsearchConfig(Section, frozen=True):
    """`[elasticsearch]`: where the health check verifies that the log is being shipped."""

    # Off by default: nothing then checks whether the log is shipped.
    url: Annotated[
        str,
        Meta(
            pattern=r"^(https?://[^/\s@]+(/[^\s?#]*)?)?$",
            description=(
                "Where the log is shipped to; the hub checks that it arrives. Without credentials."
            ),
        ),
    ] = ""
    # The daily indices that deploy/elk ships to.
    index: Annotated[str, Meta(pattern=r"^[a-z0-9][a-z0-9*,._-]*$", description="The indices.")] = (
        "hubex-logs-*"
    )
    api_key_file: Annotated[
        str, Meta(description="A file that holds an API key that may read.", extra=IS_FILE)
    ] = ""
    # Elasticsearch installs itself with an authority of its own, `http_ca.crt`.
    ca_file: Annotated[
        str,
        Meta(
            description="TLS: the authorities of its server, PEM; without, the system's.",
            extra=IS_FILE,
        ),
    ] = ""
    # No proxy by default, because requests carry an API key.
    proxy: Annotated[str, PROXY] = ""

    def secret(self) -> str:
        """Read the API key, or "". Raises ConfigError."""
        path = "elasticsearch.api_key_file"
        key = read_token(path, self.api_key_file)
        if not key.isascii():
            allowed = "the key's `encoded` form, as Elasticsearch gives it"
            raise ConfigError(SettingsFault(path, "has a sign that is not ASCII", allowed))
        return key


class OtlpConfig(Section, frozen=True):
    """`[otlp]`: the OpenTelemetry collector to which the watch exports spans."""

    # Off by default, because the export needs the optional dependency `otel`.
    url: Annotated[
        str,
        Meta(
            pattern=r"^(https?://[^/\s@]+(/[^\s?#]*)?)?$",
            description=(
                "Where `hubex watch` sends spans, "
                "by OTLP over HTTP (http://collector:4318/v1/traces)."
            ),
        ),
    ] = ""
    # The SDK's default is the public authorities, which a site's own collector rarely has.
    ca_file: Annotated[
        str,
        Meta(
            description="TLS: the authorities of the collector, PEM; without, the public ones.",
            extra=IS_FILE,
        ),
    ] = ""
