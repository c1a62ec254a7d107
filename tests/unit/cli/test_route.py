"""`hubex route` on a directory of three vhosts: the inbox and the conversion, or the refusal and
its rule."""

import io

import orjson
import pytest

from clientlib.compose import sample_case
from router.core.directory.clients import Client
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import Content, Version
from router.core.directory.vhosts import FIRE, HEALTH, Vhost
from router.settings.config import Config
from tests.support.messages import forms_of_the_sample
from tests.support.shell import Shell
from tests.unit.admin.topology.support import AT
from tests.unit.validators.support import case_of, pack

A, OLD, CONFINED, BLOCKED = (f"fr.health.{name}" for name in ("a", "old", "confined", "blocked"))
CONTENT = Content(
    (
        Client(A, vhosts=("v2", "v3"), receives=("v3",)),
        Client(OLD, vhosts=("v2",)),
        Client(CONFINED, vhosts=("v3",)),
        Client(BLOCKED, vhosts=("v3",), blocked=True),
        Client("fr.fire.hub", vhosts=("fire",), speaks_for=("fr.fire",)),
    ),
    SharingPolicy(
        rule=(SharingRule("no-cases", False, recipients=(CONFINED,), use_cases=("RC-EDA",)),)
    ),
    (Vhost("v2", "v2", HEALTH), Vhost("v3", "v3", HEALTH), Vhost("fire", "v3", FIRE)),
)


@pytest.fixture(autouse=True)
def _hub(shell: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    async def directory_in_force(_: Config) -> Version:
        return Version(number=1, by="me", at=AT, content=CONTENT)

    monkeypatch.setattr("cli.route.directory_in_force", directory_in_force)
    (shell.folder / "whole.json").write_bytes(sample_case())
    (shell.folder / "bare.json").write_bytes(
        orjson.dumps({"createCase": case_of(orjson.loads(sample_case()))})
    )


def route(shell: Shell, sender: str, recipient: str, *others: str) -> tuple[int, list[str]]:
    code, lines, err = shell("route", "--from", sender, "--to", recipient, *others)
    return code, [" ".join(line.split()) for line in (*lines, *err.splitlines())]


def test_hubex_route_shows_inbox_conversion_and_report_queue_for_each_vhost_of_the_sender(
    shell: Shell,
) -> None:
    code, lines = route(shell, A, OLD)
    inbox, reports = f"inbox {OLD}.in.message in v2, json", f"reports to {A}.in.info in v3"
    assert code == 0 and lines[:4] == ["sent on v2 (15-15, v2)", inbox, "conversion none", reports]
    assert (
        lines[4:6] == ["sent on v3 (15-15, v3)", inbox]
        and "v2" in lines[6]
        and lines[7:] == [reports]
    )


def test_hubex_route_names_the_sharing_rule_that_forbids_a_message(shell: Shell) -> None:
    assert "forbidden RC-EDA (rule no-cases)" in route(shell, OLD, CONFINED)[1]
    code, lines = route(shell, A, CONFINED, "whole.json", "--vhost", "v3")
    assert code == 1 and "rule no-cases" in lines


def test_hubex_route_says_that_a_refused_error_report_would_be_parked(shell: Shell) -> None:
    code = {"statusCode": 409, "statusString": "CONFLICT"}
    error = {"errorCode": code, "errorCause": "-", "referencedDistributionID": f"{OLD}_1"}
    (shell.folder / "error.json").write_bytes(orjson.dumps({"error": error}))
    ended, lines = route(shell, A, "fr.health.nobody", "error.json", "--vhost", "v3")
    assert ended == 1 and lines[1] == "refused 501 UNROUTABLE_MESSAGE"
    assert lines[3:] == ["parked nobody gets a report about an error report"]


@pytest.mark.parametrize("file", ("whole.json", "bare.json"))
def test_hubex_route_shows_the_conversion_of_an_emergency_case_sent_through_a_partner_hub(
    shell: Shell, file: str
) -> None:
    code, lines = route(shell, "fr.fire.sdis-50", A, file)
    assert code == 0 and lines[:2] == ["sent on fire (15-18, v3)", f"inbox {A}.in.message in v3"], (
        lines
    )
    assert lines[2].startswith("conversion ") and "none" not in lines[2]


@pytest.mark.parametrize(
    ("sender", "recipient", "code", "said"),
    [
        (OLD, "fr.health.nobody", 1, "refused 501"),
        ("fr.fire.sdis-50", "fr.fire.sdis-14", 1, "refused 501: neither"),
        (BLOCKED, A, 1, f"refused {BLOCKED} is blocked"),
        ("fr.health.nobody", A, 2, "hubex: fr.health.nobody cannot send on any vhost"),
    ],
)
def test_hubex_route_fails_with_the_reason_when_a_message_would_not_be_delivered(
    shell: Shell, sender: str, recipient: str, code: int, said: str
) -> None:
    ended, lines = route(shell, sender, recipient)
    assert ended == code and any(line.startswith(said) for line in lines), lines


def test_route_and_convert_take_each_form_that_validate_accepts_from_standard_input(
    shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, (body, options) in forms_of_the_sample(pack()).items():
        for command in ("validate", "convert --to xml", f"route --from fr.fire.sdis-50 --to {A}"):
            monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(body)))
            code, lines, err = shell(*command.split(), "-", *options)
            assert code == 0, (name, command, lines, err)


def test_hubex_route_does_not_pass_bare_xml_with_an_unknown_element(shell: Shell) -> None:
    body, _ = forms_of_the_sample(pack())["bare.xml"]
    (shell.folder / "bad.xml").write_bytes(body.replace(b"<caseId>", b"<odd/><caseId>"))
    code, lines = route(shell, "fr.fire.sdis-50", A, "bad.xml")
    assert code == 1 and "odd" in lines[1]


def test_hubex_route_does_not_hide_a_repeated_field_by_writing_the_message_anew(
    shell: Shell,
) -> None:
    (shell.folder / "twice.json").write_bytes(sample_case().replace(b"{", b'{"senderID":"x",', 1))
    code, lines = route(shell, A, OLD, "twice.json", "--vhost", "v3")
    assert code == 1 and "more than once" in " ".join(lines)


def test_hubex_route_takes_the_nesting_that_the_hub_takes(shell: Shell) -> None:
    deep = b'{"customContent":{"a":%b}}' % (b"[" * 400 + b"]" * 400)
    (shell.folder / "deep.json").write_bytes(deep)
    assert route(shell, A, A, "deep.json", "--vhost", "v3")[0] == 0
