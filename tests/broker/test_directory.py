"""The clients directory of a running hub: a sharing policy in force, a client put on the hub and
taken off again."""

from collections.abc import Iterator

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client, Format
from tests.support.audit import actions_in
from tests.support.hub import A2, FENCE, A, B, Hub, S, removed_afterwards, wait_until
from tests.support.messages import inner
from tests.support.party import Party

pytestmark = pytest.mark.ci

CLIENTS = (
    Client(A, groups=("training",)),
    Client(A2),
    Client(B, format=Format.XML, groups=("training",)),
    Client(S, format=Format.JSON),
    Client(FENCE),
)
POLICY = f"""
[sharing]
exercise = ["group:training"]

[[sharing.rule]]
name = "cases-stay"
allow = false
from = ["{A2}"]
to = ["fr.fire.*"]
use_cases = ["RC-EDA"]
"""
NEW = "fr.health.hub.samu440"
VHOST = "directory"


@pytest.fixture(scope="module")
def hub(cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    with (
        Hub(
            cluster, tmp_path_factory.mktemp("hub"), CLIENTS, vhost=VHOST, workers={"count": 1}
        ) as made,
        removed_afterwards(made),
    ):
        with (made.folder / "clients.toml").open("a") as file:
            file.write(POLICY)
        made.apply()
        made.start()
        yield made


def test_a_message_denied_by_a_sharing_rule_is_refused_as_unroutable_and_logged_with_the_rule(
    hub: Hub,
) -> None:
    a2, s, a = hub.party(A2), hub.party(S), hub.party(A)
    case = a2.message(s)
    a2.send(case)
    a2.reported(
        501,
        case["distributionID"],
        "cases-stay",
        "RC-EDA",
        A2,
        S,
        "politique de partage",
        "sharing policy",
    )
    refused = hub.wait_event("refused", distribution_id=case["distributionID"])
    assert (refused["rule"], refused["status_code"]) == ("cases-stay", 501)
    s.receives(a2.send(a2.message(s, "Ack")), "ack")
    a.receives(a2.send(a2.message(a)))
    s.receives(a.send(a.message(s)))
    hub.quiet(a2, s, a)


def exercise(sender: Party, recipient: Party) -> dict[str, object]:
    body = sender.message(recipient)
    body["distributionStatus"] = inner(body)["status"] = "Exercise"
    return body


def test_messages_marked_as_a_drill_pass_only_between_the_clients_listed_for_drills(
    hub: Hub,
) -> None:
    a, a2, b = hub.party(A), hub.party(A2), hub.party(B)
    for sender, recipient in ((a, a2), (a2, a)):
        sent = exercise(sender, recipient)
        sender.send(sent)
        sender.reported(
            501, str(sent["distributionID"]), "Exercise", "exercice", sender.id, recipient.id
        )
    a.send(exercise(a, b))
    assert b"<distributionStatus>Exercise<" in b.take("message").body
    hub.quiet(a, a2, b)


def test_an_invalid_sharing_policy_is_rejected_and_the_previous_one_stays_in_force(
    hub: Hub,
) -> None:
    file = hub.folder / "clients.toml"
    text = file.read_text()
    a2, s = hub.party(A2), hub.party(S)
    try:
        file.write_text(text.replace('["RC-EDA"]', '["RC-EDDA"]'))
        refused = hub.hubex("topology", "apply", "--config", str(hub.config))
        assert refused.returncode == 2 and "'RC-EDDA' is in no model pack" in refused.stderr
        case = a2.message(s)
        a2.send(case)
        a2.reported(501, case["distributionID"], "cases-stay")
        file.write_text(text.replace('["RC-EDA"]', '["EMSI"]'))
        hub.apply()
        hub.wait_directory()
        s.receives(a2.send(a2.message(s)))
    finally:
        file.write_text(file.read_text().replace('["EMSI"]', '["RC-EDA"]'))
        hub.apply()
        hub.wait_directory()
    hub.quiet(a2, s)


# ---- one command to come, one to go --------------------------------------------------------------


def clients(hub: Hub, *arguments: str) -> str:
    done = hub.hubex("clients", *arguments, "--config", str(hub.config))
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_clients_add_and_clients_remove_change_a_running_hub_and_are_audited(hub: Hub) -> None:
    add = ("add", NEW, "--editor", "X", "--format", "json", "--naming", "in-out", "--vhost", VHOST)
    before = (hub.folder / "clients.toml").read_text()
    told = clients(hub, *add)
    hub.wait_directory()
    assert f"queue {NEW}.in.message" in told and f":{hub.cluster.amqp_port}\n" in told
    sample = next(line for line in told.splitlines() if line.startswith("{"))
    hub.clients = (*CLIENTS, Client(NEW))
    new, a = hub.party(NEW), hub.party(A)
    # The policy confines exercises, and the sample is one.
    new.send(sample.encode(), key=f"{NEW}.out.message")
    new.report(501, "Exercise")
    a.receives(new.send(new.message(a)))
    new.receives(a.send(a.message(new)))
    text = (hub.folder / "clients.toml").read_text()
    assert clients(hub, *add).startswith("nothing to change\n")
    assert (hub.folder / "clients.toml").read_text() == text

    def listed(client_id: str) -> str:
        return next(
            line for line in clients(hub, "list").splitlines() if line.startswith(client_id + " ")
        )

    line = wait_until(
        "the broker tells of the connection",
        lambda: None if "not connected" in (line := listed(NEW)) else line,
    )
    assert "127.0.0.1:" in line and "Pika Python" in line, "from where, and with which software"
    hub.disconnect()
    hub.quiet(hub.party(A))
    assert f"- user {NEW}" in clients(hub, "remove", NEW)
    hub.wait_directory()
    rest = (hub.folder / "clients.toml").read_text()
    assert rest.partition("\n")[2] == before.partition("\n")[2], "all but the version"
    assert NEW not in {user["name"] for user in hub.management.get("users")}
    written = actions_in(hub.folder / "audit.log")[-2:]
    assert [line["action"] for line in written] == ["clients add", "clients remove"]
    hub.clients = CLIENTS
    a, s = hub.party(A), hub.party(S)
    gone = a.message(NEW)
    a.send(gone)
    a.reported(501, gone["distributionID"], f"{NEW} has been removed")
    hub.quiet(a, s)
