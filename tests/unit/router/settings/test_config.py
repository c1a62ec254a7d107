"""The configuration is read strictly, can be overridden, and leaks no secret in its errors."""

import json
import tomllib
from pathlib import Path

import pytest

from router.names import HUB_VHOST
from router.settings.config import Config, ConfigError, config_reference, find_config, load_config

SECRET = "pa55-Word"


def load(tmp_path: Path, text: str, **environ: str) -> Config:
    file = tmp_path / "hubex.toml"
    file.write_text(text, encoding="utf-8")
    return load_config(file, environ)


def refused(tmp_path: Path, text: str = "", **environ: str) -> ConfigError:
    with pytest.raises(ConfigError) as caught:
        load(tmp_path, text, **environ)
    assert "\n" not in str(caught.value)
    return caught.value


@pytest.mark.parametrize(
    ("section", "key"),
    [("delivery", "inbox_ttl_seconds"), ("login", "session_seconds"), ("otlp", "proxy")],
)
def test_a_key_that_is_no_setting_is_refused_in_the_file_and_in_the_environment(
    tmp_path: Path, section: str, key: str
) -> None:
    assert f"{section}.{key}" in str(refused(tmp_path, f"[{section}]\n{key} = 60"))
    variable = f"HUBEX_{section}__{key}".upper()
    assert variable in str(refused(tmp_path, **{variable: "60"}))


def test_loading_without_a_configuration_file_gives_the_defaults() -> None:
    config = load_config(None, {})
    assert (config.broker.port, config.hub.vhost, config.delivery.max_message_bytes) == (
        5672,
        HUB_VHOST,
        1 << 20,
    )
    assert config.directory.file == Path.cwd() / "clients.toml"


@pytest.mark.parametrize(
    "text, path, allowed",
    [
        (
            "[broker]\nprot = 1",
            "broker.prot",
            "host, port, public_address, user, password_file, ca_file, certificate_file, key_file",
        ),
        ("[brocker]\nport = 1", "brocker", "broker, management, monitor, packs"),
        ('[broker]\nport = "5672"', "broker.port", "a whole number from 1 to 65535"),
        ("[broker]\nport = 70000", "broker.port", "a whole number from 1 to 65535"),
        ("[broker]\nport = true", "broker.port", "a whole number from 1 to 65535"),
        ("[broker]\nport = 1.0e3", "broker.port", "a whole number from 1 to 65535"),
        ("[broker]\nhost = ''", "broker.host", "text that is not empty"),
        ("[workers]\nprefetch = 0", "workers.prefetch", "a whole number from 1 to 2000"),
        ("[workers]\ndrain_seconds = nan", "workers.drain_seconds", "a number from 0 to 3600"),
        ("[management]\nurl = 'http://u:p@h'", "management.url", "text like ^https?://"),
        (
            "[management]\nurl = 'http://10.0.0.9:15672'",
            "management.url",
            "https://, or http:// on loopback; management",
        ),
        (
            "[broker]\nhost = 'mq.example.org'",
            "broker.host",
            "TLS (broker.ca_file), or a host on loopback; broker.plain",
        ),
        (
            "[management]\nurl = 'http://localhost.example'",
            "management.url",
            "https://, or http:// on loopback",
        ),
        ("broker = 1", "broker", "a table with the keys host, port"),
        ("[directory]\nextra_ids = [1]", "directory.extra_ids", "a list of: text"),
        ("[directory]\nfile = ''", "directory.file", "the path of a file"),
        ("[broker]\nuser = 'hubex-admin'", "management.user", "an administrator apart"),
        ("[monitor]\nuser = 'hubex-router'", "monitor.user", "a monitoring user of its own"),
        ("[monitor]\nuser = 'hubex-admin'", "monitor.user", "a monitoring user of its own"),
        ("[broker]\nhost = '[::1]'", "broker.host", "without brackets or port"),
        ("[broker]\nhost = 'mq:5671'", "broker.host", "without brackets or port"),
        ("[broker]\npublic_address = '::1:5671'", "broker.public_address", "text like"),
        (
            "[login]\nissuer = 'http://id.example'\noperator_groups = ['a']",
            "login.issuer",
            "https://",
        ),
        ("[login]\nissuer = 'https://id.example'", "login.operator_groups", "groups"),
        (
            "ihm.host = '::'\n[login]\nissuer = 'https://id.example'\noperator_groups = ['a']",
            "ihm.url",
            "https://",
        ),
        ("[watch]\nuser = 'hubex-admin'", "watch.user", "a user that reads events only"),
        ("[watch]\nuser = 'hubex-router'", "watch.user", "a user that reads events only"),
        ("[broker]\npassword = 'a'", "broker.password", "password_file"),
        ("[topology]\nshard_max_bytes = 1024", "topology.shard_max_bytes", "disk_budget_bytes"),
        (
            "[workers]\nundecided_max_bytes=1048576\n[delivery]\nmax_message_bytes=2000000",
            "workers.undecided_max_bytes",
            "at least 2000000",
        ),
    ],
)
def test_an_invalid_setting_is_rejected_with_its_path_and_the_allowed_values(
    tmp_path: Path, text: str, path: str, allowed: str
) -> None:
    error = refused(tmp_path, text)
    assert (
        error.faults[0].path == path and allowed in error.faults[0].allowed and path in str(error)
    )


@pytest.mark.parametrize(
    "broker",
    [
        "host = 'localhost'",
        "host = '::1'",
        "host = 'mq.example.org'\nca_file = 'ca.pem'\ncertificate_file = 'own.pem'",
        "host = 'mq.example.org'\nplain_amqp = true",
    ],
)
def test_a_broker_host_is_accepted_if_it_is_loopback_uses_tls_or_is_allowed_plaintext(
    tmp_path: Path, broker: str
) -> None:
    assert load(tmp_path, f"[broker]\n{broker}").broker.host in broker


@pytest.mark.parametrize(
    "address", ["", "hub.example.org:5671", "192.0.2.1:5671", "[2001:db8::1]:5671"]
)
def test_the_public_broker_address_may_be_a_host_name_or_an_ipv4_or_ipv6_address(
    tmp_path: Path, address: str
) -> None:
    assert (
        load(tmp_path, f"[broker]\npublic_address = '{address}'").broker.public_address == address
    )


def test_all_configuration_errors_are_listed_at_once(tmp_path: Path) -> None:
    error = refused(
        tmp_path, "[broker]\nprot = 1\nport = 0\n[http]\nport = 'x'", HUBEX_LOG__TRAGET="-"
    )
    assert [str(fault).partition(":")[0] for fault in error.faults] == [
        "HUBEX_LOG__TRAGET",
        "broker.prot",
        "broker.port",
        "http.port",
    ]


def test_a_missing_non_toml_or_garbled_configuration_file_is_rejected(tmp_path: Path) -> None:
    assert "is not TOML" in str(refused(tmp_path, "[broker"))
    with pytest.raises(ConfigError, match="cannot be read"):
        load_config(tmp_path / "absent.toml", {})
    (tmp_path / "dos.toml").write_bytes("[broker]\nuser = 'santé'".encode("cp850"))
    with pytest.raises(ConfigError, match="as text in UTF-8"):
        load_config(tmp_path / "dos.toml", {})


def test_a_configuration_file_with_a_byte_order_mark_is_accepted(tmp_path: Path) -> None:
    assert load(tmp_path, "\ufeff[broker]\nport = 1").broker.port == 1


def test_environment_variables_override_the_configuration_file(tmp_path: Path) -> None:
    config = load(
        tmp_path,
        "[broker]\nport = 1\nuser = 'u'\n[workers]\ncount = 1",
        HUBEX_BROKER__PORT="5700",
        HUBEX_HUB__VHOST="0123",
        HUBEX_DELIVERY__CONFIRM_TIMEOUT_SECONDS="0.5",
        HUBEX_DIRECTORY__EXTRA_IDS='["A_b"]',
        HUBEX_WORKERS="7",
        HUBEX_CONFIG="x",
        HUBEX_SUPERVISOR_FD="3",
        HUBEX_RABBITMQ="y",
        HUBEX_PORT="tcp://10.0.0.1:80",
        OTHER__THING="z",
    )
    assert (config.broker.port, config.broker.user, config.hub.vhost) == (5700, "u", "0123")
    assert config.delivery.confirm_timeout_seconds == 0.5
    assert config.directory.extra_ids == ("A_b",) and config.workers.count == 1


@pytest.mark.parametrize(
    "variable, value, allowed",
    [
        ("HUBEX_BROKER__PROT", "1", "HUBEX_BROKER__HOST, HUBEX_BROKER__PORT"),
        ("HUBEX_BROCKER__PORT", "1", "HUBEX_HUB__<KEY>, HUBEX_BROKER__<KEY>"),
        ("HUBEX_BROCKER__PORT", "1", "HUBEX_WORKERS__<KEY>"),
        ("HUBEX_broker__port", "1", "HUBEX_BROKER__<KEY>"),
        ("HUBEX_BROKER__PORT", "many", "a whole number from 1 to 65535"),
        ("HUBEX_BROKER__PORT", "", "a whole number from 1 to 65535"),
        ("HUBEX_DIRECTORY__EXTRA_IDS", "a,b", "a list of: text (lists as JSON)"),
        ("HUBEX_BROKER", '{"port": 1}', "HUBEX_BROKER__PORT"),
    ],
)
def test_an_invalid_environment_variable_is_rejected_with_the_allowed_values(
    tmp_path: Path, variable: str, value: str, allowed: str
) -> None:
    error = refused(tmp_path, **{variable: value})
    assert (
        error.faults[0].path == variable
        and allowed in error.faults[0].allowed
        and len(error.faults) == 1
    )


def test_an_out_of_range_environment_variable_is_rejected_with_the_path_of_its_setting(
    tmp_path: Path,
) -> None:
    assert refused(tmp_path, HUBEX_HTTP__PORT="0").faults[0].path == "http.port"


@pytest.mark.parametrize(
    "text",
    [f"[broker]\npassword_file = ['{SECRET}']", f"[management]\nurl = 'http://u:{SECRET}@h'"],
)
def test_a_configuration_error_never_echoes_a_text_value(tmp_path: Path, text: str) -> None:
    assert SECRET not in str(refused(tmp_path, text))


def test_a_configuration_error_never_echoes_a_numeric_password(tmp_path: Path) -> None:
    error = refused(tmp_path, "[broker]\npassword_file = 123456")
    assert "123456" not in str(error) and "is a number" in str(error)


def test_secrets_come_from_files_beside_the_configuration(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text(f"{SECRET}\n")
    config = load(
        tmp_path,
        "[broker]\npassword_file='secret'\n[management]\npassword_file='./secret'\n"
        "[directory]\nclients_password_file='secret'",
    )
    assert (
        config.broker.secret()
        == config.management.secret()
        == config.directory.clients_password()
        == SECRET
    )


@pytest.mark.parametrize("content", [None, b"", b"\n", b"\xff"])
def test_an_empty_or_unreadable_password_file_is_a_configuration_error(
    tmp_path: Path, content: bytes | None
) -> None:
    if content is not None:
        (tmp_path / "secret").write_bytes(content)
    config = load(tmp_path, "[broker]\npassword_file='secret'")
    with pytest.raises(ConfigError, match=r"^broker\.password_file: "):
        config.broker.secret()


def test_relative_paths_are_resolved_from_the_folder_of_the_configuration_file(
    tmp_path: Path,
) -> None:
    config = load(
        tmp_path,
        "[directory]\nfile='a/clients.toml'\n[log]\ntarget='x.log'",
        HUBEX_PACKS__FOLDER="p",
    )
    assert config.directory.file == tmp_path / "a/clients.toml"
    assert config.packs.folder == tmp_path / "p"
    assert config.log.target == str(tmp_path / "x.log")
    assert config.broker.password_file == "" and load(tmp_path, "").log.target == "-"
    assert load(tmp_path, "[directory]\nfile='/etc/c.toml'").directory.file == Path("/etc/c.toml")


def test_the_configuration_file_is_chosen_by_option_then_environment_then_working_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert find_config(None, {}) is None
    (tmp_path / "hubex.toml").touch()
    assert find_config(None, {}) == Path("hubex.toml")
    assert find_config(None, {"HUBEX_CONFIG": "/x"}) == Path("/x")
    assert find_config(Path("y"), {"HUBEX_CONFIG": "/x"}) == Path("y")


def test_the_configuration_reference_lists_every_key_with_its_meaning_and_default() -> None:
    rows = config_reference()
    assert len(rows) == len({key for key, _, _ in rows}) > 30
    assert all(meaning.endswith(".") for _, _, meaning in rows)
    lines: dict[str, list[str]] = {}
    for key, default, _ in rows:
        section, _, name = key.rpartition(".")
        lines.setdefault(f"[{section}]", []).append(f"{name} = {default}")
    text = "\n".join(line for section, keys in lines.items() for line in (section, *keys))
    assert tomllib.loads(text)["broker"]["port"] == 5672
    assert (
        json.loads(next(default for key, default, _ in rows if key == "directory.file"))
        == "clients.toml"
    )
