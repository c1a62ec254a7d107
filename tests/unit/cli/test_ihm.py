"""What `hubex ihm revoke` says about the keys that a guest downloaded."""

import json
from contextlib import closing

import pytest

from admin.downloads import begin_download
from deploy.pki.authority import Authority
from router.observe.audit import Audit
from tests.support.audit import actions_in
from tests.support.shell import Shell
from tests.support.web_server import config_without_hub
from web.shared.access import Access

A, B = "fr.health.a", "fr.fire.b"


def test_revoking_a_web_ui_user_lists_the_certificates_it_downloaded_even_with_no_invitation(
    shell: Shell,
) -> None:
    audit, authority = Audit(shell.folder / "audit.log"), Authority(shell.folder / "pki")
    authority.init()
    identity = authority.issue(A).read_bytes()
    begin_download(audit, "marie", A, identity)
    begin_download(audit, "marie", A, identity)
    begin_download(audit, "marie", B, b"")
    begin_download(audit, "paul", B, authority.issue(B).read_bytes())
    serial = authority.issued()[0].serial

    code, lines, _ = shell("ihm", "revoke", "marie")
    assert code == 0 and lines.count(f"    serial {serial}") == 1 and B not in "".join(lines)
    commands = [line.strip() for line in lines if line.startswith("  hubex")]
    assert commands == [
        f"hubex pki revoke {A}",
        f"hubex pki issue {A}",
        f"hubex clients unblock {A}",
    ]

    authority.revoke(A)
    assert shell("ihm", "revoke", "marie")[1][-1] == f"    serial {serial} (revoked or expired)"


def test_revoking_a_web_ui_user_advises_blocking_a_client_with_an_external_certificate(
    shell: Shell,
) -> None:
    Audit(shell.folder / "audit.log").begin("ihm kit", guest="marie", client=A, serial="1f")
    _, lines, _ = shell("ihm", "revoke", "marie")
    assert {"    serial 1f", f"  hubex clients block {A}"} <= set(lines)
    assert max(map(len, lines)) <= 80


def test_revoking_a_web_ui_user_says_when_it_downloaded_no_private_key(shell: Shell) -> None:
    shell("ihm", "invite", A, "--for", "marie")
    assert shell("ihm", "revoke", "marie")[:2] == (
        0,
        ["1 invitation or login ended", "The audit log shows no key that this guest downloaded."],
    )
    assert shell("ihm", "revoke", "marie")[0] == 2
    outcomes = [line["outcome"] for line in actions_in(shell.folder / "audit.log")]
    assert outcomes == ["success", "success", "failure"]


def test_operator_invitations_are_refused_when_an_identity_provider_is_configured(
    shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HUBEX_LOGIN__ISSUER", "https://id.example.org")
    monkeypatch.setenv("HUBEX_LOGIN__OPERATOR_GROUPS", '["operators"]')
    code, _, error = shell("ihm", "invite", "--operator", "--for", "marie")
    assert code == 2 and "identity provider" in error
    assert shell("ihm", "invite", A, "--for", "marie")[0] == 0


def test_the_list_of_guests_has_only_the_rights_in_force(
    shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    with closing(Access(config_without_hub(shell.folder).ihm.file)) as access:
        access.invite("invited", (), is_operator=True)
        access.invite("both", (A,), is_operator=True)
        access.log_in("logged in", 60)

    def rights() -> dict[str, bool]:
        guests = json.loads(shell("ihm", "guests", "--json")[1][0])
        return {each["name"]: each["is_operator"] for each in guests}

    assert rights() == {"invited": True, "both": True}
    monkeypatch.setenv("HUBEX_LOGIN__ISSUER", "https://id.example.org")
    monkeypatch.setenv("HUBEX_LOGIN__OPERATOR_GROUPS", '["operators"]')
    assert rights() == {"logged in": True, "both": False}


def test_an_invitation_for_an_unknown_client_is_refused_and_nothing_is_stored(shell: Shell) -> None:
    config_without_hub(shell.folder)
    code, lines, error = shell("ihm", "invite", B, "fr.health.typo", "--for", "marie")
    assert (code, lines) == (2, []) and "no client 'fr.health.typo'" in error
    assert shell("ihm", "guests")[1] == []
    code, (link,), error = shell("ihm", "invite", A, B, "--for", "marie")
    assert (code, error) == (0, "") and "/#" in link
    (guest,) = json.loads(shell("ihm", "guests", "--json")[1][0])
    assert guest.pop("ends_at") and guest == {
        "name": "marie",
        "clients": [A, B],
        "is_operator": False,
    }


def test_a_machine_that_knows_no_client_invites_with_a_warning(shell: Shell) -> None:
    config_without_hub(shell.folder)
    shell.directory.unlink()
    code, (link,), error = shell("ihm", "invite", A, "--for", "marie")
    assert code == 0 and "/#" in link and "cannot be read to check" in error
