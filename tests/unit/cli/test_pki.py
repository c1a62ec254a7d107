"""`hubex pki`: what it prints, and how it ends."""

import codecs
import json
import os
import re
import subprocess
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from cli import app as command_line
from demo.files import furnish
from deploy.local import LocalCluster
from deploy.local.layout import Layout
from deploy.local.ports import LOWEST
from deploy.pki.authority import Authority
from tests.support.audit import actions_in
from tests.support.hub import CHECKOUT
from tests.support.shell import NOWHERE

Run = Callable[..., tuple[int, list[str], str]]
A = "fr.health.hub.samu050"


@pytest.fixture
def run(tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Run:
    """Commands in a folder with a directory of one client, where no broker is."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "hubex.toml").write_text(NOWHERE)
    (tmp_path / "clients.toml").write_text(f'[[client]]\nid = "{A}"\n')

    def run(*arguments: str) -> tuple[int, list[str], str]:
        with pytest.raises(SystemExit) as ended:
            command_line.assemble(["pki", *arguments])(["pki", *arguments])
        out, err = capsys.readouterr()
        return int(ended.value.code or 0), out.splitlines(), err

    return run


@pytest.mark.parametrize("proxy", ["http://me:secret@proxy:3128", "me:secret@proxy:3128"])
def test_pki_fetch_refuses_a_proxy_with_credentials_and_does_not_quote_them(
    run: Run, proxy: str
) -> None:
    run("init")
    code, lines, err = run("fetch", "--ca", "pki/ca.pem", "--proxy", proxy)
    assert (code, lines) == (2, [])
    assert err == "hubex: --proxy takes no user or password: give http://HOST:PORT\n"


def test_certificate_commands_create_an_authority_then_issue_list_and_check_certificates(
    run: Run,
) -> None:
    told = (
        "hubex: there is no authority in pki: `hubex pki init` makes one, "
        "`--folder` names another\n"
    )
    assert run("issue", A)[2] == told
    assert run("init") == (0, ["pki: made; to be trusted: pki/ca.pem"], "")
    assert run("init")[1] == ["pki: is there already; to be trusted: pki/ca.pem"]
    assert run("issue", A) == (0, [f"pki/clients/{A}.pem"], "")
    assert run("issue", "broker", "--host", "localhost", "--host", "127.0.0.1")[1] == [
        "pki/servers/broker.pem"
    ]
    code, lines, err = run(
        "check", "--ca", "pki/ca.pem", f"pki/clients/{A}.pem", "pki/servers/broker.pem"
    )
    assert (code, err) == (0, "")
    assert [line.split(", until")[0] for line in lines] == [
        f"pki/clients/{A}.pem: {A}, judged as a client, by CN=hubex CA 1",
        "pki/servers/broker.pem: broker, judged as a server and not as a login, by CN=hubex CA 1",
    ]
    assert all(line.endswith(" 364 days left") or line.endswith(" 365 days left") for line in lines)
    code, listed, _ = run("list")
    assert code == 0 and [line.split()[:2] for line in listed] == [
        [A, "client"],
        ["broker", "server"],
    ]
    as_json = json.loads(run("list", "--json")[1][0])
    assert [[each["name"], each["use"]] for each in as_json] == [
        each.split()[:2] for each in listed
    ]


def test_the_certificate_check_command_lists_every_problem_and_fails(
    run: Run, tmp_path: Path
) -> None:
    run("init")
    authority = Authority(tmp_path / "pki")
    authority.issue("fr.health.stranger", lifetime=timedelta(days=-1))
    stranger, letter = "pki/clients/fr.health.stranger.pem", tmp_path / "letter"
    letter.write_text("no certificate")
    os.chmod(stranger, 0o640)
    code, lines, _ = run(
        "check", "--ca", "pki/ca.pem", stranger, str(letter), "missing.pem", "pki/ca.pem"
    )
    assert code == 1
    faults = [line for line in lines if "days left" not in line]
    assert [fault.split(":")[0] for fault in faults[:5]] == [
        stranger,
        stranger,
        stranger,
        str(letter),
        "missing.pem",
    ]
    words = (
        "expired on",
        "is no login of the directory",
        "others than its owner may read",
        "no certificate",
        "cannot",
    )
    assert all(word in fault for word, fault in zip(words, faults, strict=False))
    assert any("is an authority's certificate" in fault for fault in faults[5:])
    assert "PRIVATE" not in "".join(lines)


def test_the_certificate_check_command_accepts_every_certificate_of_a_local_cluster(
    run: Run, tmp_path: Path
) -> None:
    """Its own users' too, who are no clients."""
    cluster = LocalCluster(tmp_path, base_port=LOWEST, layout=Layout(tls=True), name="own")
    assert cluster.certificates
    cluster.certificates.make({"node": ("127.0.0.1",)})
    furnish(cluster)
    files = sorted(map(str, (cluster.folder / "pki").glob("*s/*.pem")))
    assert {"hubex-router", "hubex-admin", "hubex-watch", "node"} < {
        Path(file).stem for file in files
    }
    code, lines, err = run("check", "--config", str(cluster.folder / "hubex.toml"), *files)
    assert (code, len(lines), err) == (0, len(files), ""), lines


def test_certificate_commands_default_to_the_local_authority_that_the_broker_trusts(
    run: Run, tmp_path: Path
) -> None:
    trusted = Authority(tmp_path / "own" / "pki")
    config = tmp_path / "own" / "hubex.toml"
    config.parent.mkdir()
    config.write_text('[broker]\nca_file = "pki/ca.pem"\ncertificate_file = "router.pem"\n')
    # Without books there, the authority is somebody else's. A second one is made only on request.
    assert "`--folder` names" in " ".join(run("init", "--config", str(config))[2].split())
    assert run("init", "--config", str(config), "--folder", "pki")[1] == [
        "pki: made; to be trusted: pki/ca.pem"
    ]
    trusted.init()
    assert run("issue", A, "--config", str(config)) == (0, [str(trusted.file(A))], "")
    assert run("renew", A, "--config", str(config)) == (0, [str(trusted.file(A))], "")
    assert len(run("list", "--config", str(config))[1]) == 2 and run("list")[1] == []
    assert run("issue", A, "--config", str(config), "--folder", "pki") == (
        0,
        [f"pki/clients/{A}.pem"],
        "",
    )


def test_the_certificate_check_command_fails_without_a_certificate_authority_file(run: Run) -> None:
    code, _, err = run("check", "x.pem")
    assert code == 2 and "--ca FILE, or set broker.ca_file" in err


def test_the_help_on_renewing_certificates_gives_the_certificate_cache_time_of_the_broker(
    run: Run,
) -> None:
    told = " ".join(" ".join(run("renew", "--help")[1]).split())
    assert "the broker within five seconds" in told
    assert (
        "ssl_pem_cache_clean 5000" in (CHECKOUT / "deploy/rabbitmq/rabbitmq-env.conf").read_text()
    )


def test_the_old_certificate_authority_is_retired_only_after_all_certificates_are_renewed(
    run: Run,
) -> None:
    run("init")
    run("issue", A)
    assert run("renew", A) == (0, [f"pki/clients/{A}.pem"], "")
    assert run("renew", "--ca")[1] == ["hubex CA 2 signs from now on; give everybody pki/ca.pem"]
    assert run("revoke", "--ca")[0] == 2
    run("renew", A)
    assert run("revoke", "--ca")[1] == ["trusted no more: hubex CA 1; give everybody pki/ca.pem"]
    assert run("revoke", "--ca")[1] == ["trusted no more: none was left; give everybody pki/ca.pem"]
    for verb in ("renew", "revoke"):
        assert run(verb)[2] == run(verb, A, "--ca")[2]
        assert run(verb)[2].startswith("hubex: give either a client or --ca")


def audited(folder: Path) -> list[dict[str, object]]:
    """The audit log without who and when."""
    lines = actions_in(folder / "audit.log")
    assert {line.pop("outcome") for line in lines} == {"success"}
    return [
        {key: line[key] for key in line if key not in ("at", "user", "user_source", "account")}
        for line in lines
    ]


def test_certificate_commands_audit_every_change_and_no_refused_command(
    run: Run, tmp_path: Path
) -> None:
    refused = [run(verb, "fr.health.stranger")[0] for verb in ("issue", "renew", "revoke")]
    assert refused == [2, 2, 2] and not (tmp_path / "audit.log").exists()
    for arguments in (
        ("init",),
        ("init",),
        ("issue", A),
        ("issue", A),
        ("issue", "broker", "--host", "localhost"),
        ("renew", "--ca"),
        ("renew", A),
        ("renew", "broker"),
        ("revoke", "--ca"),
        ("revoke", A),
        ("list",),
    ):
        run(*arguments)
    serials = [each.serial for each in Authority(tmp_path / "pki").issued()]
    one, two = "hubex CA 1", "hubex CA 2"
    assert audited(tmp_path) == [
        {"action": "pki init", "authority": one},
        {"action": "pki issue", "client": A, "serial": serials[0], "authority": one, "hosts": []},
        {
            "action": "pki issue",
            "server": "broker",
            "serial": serials[1],
            "authority": one,
            "hosts": ["localhost"],
        },
        {"action": "pki renew", "authority": two},
        {"action": "pki renew", "client": A, "serial": serials[2], "authority": two, "hosts": []},
        {
            "action": "pki renew",
            "server": "broker",
            "serial": serials[3],
            "authority": two,
            "hosts": ["localhost"],
        },
        {"action": "pki revoke", "authorities": [one]},
        {"action": "pki revoke", "client": A, "serials": [serials[0], serials[2]]},
    ]


def test_certificate_commands_write_the_audit_log_next_to_the_given_configuration(
    run: Run, tmp_path: Path
) -> None:
    (tmp_path / "site").mkdir()
    (tmp_path / "site" / "hubex.toml").write_text("")
    run("init", "--config", "site/hubex.toml")
    assert audited(tmp_path / "site") == [{"action": "pki init", "authority": "hubex CA 1"}]


def test_certificate_commands_change_nothing_when_the_audit_log_is_unwritable(
    run: Run, tmp_path: Path
) -> None:
    run("init")
    run("issue", A)
    files = {file: file.read_bytes() for file in (tmp_path / "pki").rglob("*") if file.is_file()}
    (tmp_path / "audit.log").unlink()
    (tmp_path / "audit.log").mkdir()
    for arguments in (
        ("issue", "other"),
        ("renew", A),
        ("renew", "--ca"),
        ("revoke", "--ca"),
        ("revoke", A),
    ):
        code, _, err = run(*arguments)
        told = err.splitlines()
        assert code == 2 and "audit file" in told.pop()
        assert all("is not blocked" in line for line in told)  # no broker is there
    assert {
        file: file.read_bytes() for file in (tmp_path / "pki").rglob("*") if file.is_file()
    } == files
    code, _, err = run("init", "--folder", "second")
    assert code == 2 and "audit file" in err and not (tmp_path / "second" / "books.json").exists()


def test_revoking_a_certificate_updates_the_revocation_list_even_if_the_broker_is_down(
    run: Run,
) -> None:
    """And the command says that it is not done."""
    run("init")
    run("issue", A)
    code, lines, err = run("revoke", A)
    assert (
        code == 2
        and "cannot be reached" in err
        and lines[0] == f"{A}: 1 certificates revoked, pki/crl is new"
    )
    assert "revoked" in run("list")[1][0]
    assert run("revoke", A)[1][0] == f"{A}: no certificate was left to revoke, pki/crl is new"


def test_the_check_detects_a_revoked_certificate_a_wrong_key_and_a_missing_revocation_list(
    run: Run, tmp_path: Path
) -> None:
    """A revoked certificate, a key that is another's, and an authority whose list is not there."""
    run("init")
    run("issue", A)
    run("issue", "hubex-router")
    own, other = tmp_path / f"pki/clients/{A}.pem", tmp_path / "pki/clients/hubex-router.pem"
    kept, mixed = tmp_path / "kept.pem", tmp_path / "mixed.pem"
    for file, text in (
        (kept, own.read_text()),
        (
            mixed,
            other.read_text().partition("-----BEGIN PRIVATE")[0]
            + own.read_text()[own.read_text().index("-----BEGIN PRIVATE") :],
        ),
    ):
        file.touch(mode=0o600)
        file.write_text(text)
    check = ("check", "--ca", "pki/ca.pem")
    assert run(*check, str(kept))[0] == 0
    code, lines, _ = run(*check, str(mixed))
    assert code == 1 and "the key is another certificate's" in lines[-1]
    Authority(tmp_path / "pki").revoke(A)
    code, lines, _ = run(*check, str(kept))
    assert code == 1 and "certificate revoked" in lines[-1]
    for file in (tmp_path / "pki" / "crl").iterdir():
        file.unlink()
    code, lines, _ = run(*check, str(other))
    assert code == 1 and "unable to get certificate CRL" in lines[-1]


@pytest.fixture
def blocks(run: Run, tmp_path: Path) -> dict[str, bytes]:
    """The PEM blocks of a client's file and of its authority, and what can stand between them."""
    run("init")
    run("issue", A)
    own = (tmp_path / f"pki/clients/{A}.pem").read_bytes()
    key_begins = own.index(b"-----BEGIN PRIVATE")
    key = load_pem_private_key(own, None)
    return {
        "certificate": own[:key_begins],
        "key": own[key_begins:],
        "EC-key": key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()),
        "UTF-16-key": own[key_begins:].decode().encode("utf-16"),
        "root": (tmp_path / "pki/ca.pem").read_bytes(),
        "mark": codecs.BOM_UTF8,
        "comment": b"Bag Attributes\n",
    }


CHECK_OWN = ("check", "--ca", "pki/ca.pem", "own.pem")


def write_joined(blocks: dict[str, bytes], own: str, trusted: str) -> None:
    """Write the two files of `CHECK_OWN`, each from the blocks that its words name."""
    for file, names in ((Path("own.pem"), own), (Path("pki/ca.pem"), trusted)):
        file.write_bytes(b"".join(blocks[name] for name in names.split()))
        file.chmod(0o600)


@pytest.mark.parametrize(
    ("own", "trusted", "named"),
    [
        ("mark certificate key", "root", "own.pem"),
        ("certificate mark key", "root", "own.pem"),
        ("certificate key mark root", "root", "own.pem"),
        ("mark certificate", "root", "own.pem"),
        ("certificate key", "mark root", "pki/ca.pem"),
        ("certificate", "root mark root", "pki/ca.pem"),
    ],
)
def test_the_check_refuses_a_byte_order_mark_before_a_block_and_its_advice_mends_the_file(
    run: Run, blocks: dict[str, bytes], own: str, trusted: str, named: str
) -> None:
    write_joined(blocks, own, trusted)
    code, lines, _ = run(*CHECK_OWN)
    (said,) = (line for line in lines if "byte-order mark" in line)
    assert code == 1 and said.startswith(f"{named}: ")
    (command,) = re.findall("`(.*)`", said)
    subprocess.run(["sh", "-c", command.replace("FILE", named)], check=True)
    assert run(*CHECK_OWN)[0] == 0


@pytest.mark.parametrize(
    ("own", "advice"),
    [
        ("key certificate key", "holds 2 private keys, so a broker node takes none: keep"),
        ("certificate key EC-key", "holds 2 private keys, so a broker node takes none: keep"),
        ("certificate UTF-16-key", "save the block as ASCII"),
        ("UTF-16-key", "save the block as ASCII"),
    ],
)
def test_the_check_refuses_a_file_from_which_a_node_takes_no_key(
    run: Run, blocks: dict[str, bytes], own: str, advice: str
) -> None:
    write_joined(blocks, own, "root")
    code, lines, _ = run(*CHECK_OWN)
    assert code == 1 and advice in lines[-1]


def test_the_check_passes_a_byte_order_mark_that_hides_only_a_comment(
    run: Run, blocks: dict[str, bytes]
) -> None:
    write_joined(blocks, "mark comment certificate key", "mark comment root")
    assert run(*CHECK_OWN)[0] == 0


@pytest.mark.parametrize(
    ("keeper", "said"), (("mq1", "the machine mq1 keeps"), ("", "on the machine that does"))
)
@pytest.mark.parametrize("command", (("renew", A), ("issue", A), ("init",), ("list",)))
def test_certificate_commands_on_a_machine_without_the_authority_name_the_one_that_has_it(
    run: Run, tmp_path: Path, command: tuple[str, ...], keeper: str, said: str
) -> None:
    first = Authority(tmp_path / "first")
    first.init()
    (tmp_path / "tls").mkdir()
    (tmp_path / "tls" / "ca.pem").write_bytes(first.bundle.read_bytes())
    if keeper:
        (tmp_path / "tls" / "authority-machine").write_text(f"{keeper}\n")
    settings = (
        f'[broker]\nca_file = "tls/ca.pem"\ncertificate_file = "{first.issue("hubex-router")}"\n'
    )
    (tmp_path / "hubex.toml").write_text(settings)

    code, _, error = run(*command)
    assert code != 0 and said in " ".join(error.split()) and "pki init" not in error
    assert not (tmp_path / "pki").exists()


def test_renewing_revocation_lists_fails_when_the_learn_from_folder_has_no_list(
    run: Run, tmp_path: Path
) -> None:
    run("init")
    code, _, error = run("renew", "--lists", "--learn-from", str(tmp_path))
    assert code != 0 and "has no revocation list" in " ".join(error.split())


def test_the_certificate_check_command_fails_for_a_blocked_login_and_without_revocation_lists(
    run: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    run("init")
    file = str(Authority(tmp_path / "pki").issue(A))
    monkeypatch.setenv("HUBEX_BROKER__CA_FILE", str(tmp_path / "pki" / "ca.pem"))
    monkeypatch.setenv("HUBEX_BROKER__CERTIFICATE_FILE", file)
    assert run("check", file)[0] == 0
    (tmp_path / "pki" / "crl").rename(tmp_path / "elsewhere")
    code, lines, _ = run("check", file)
    assert code == 1 and "it may be revoked" in lines[-1]
    (tmp_path / "clients.toml").write_text(f'[[client]]\nid = "{A}"\nblocked = true\n')
    assert "its login is blocked" in run("check", file)[1][1]
