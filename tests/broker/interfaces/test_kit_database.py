"""The kit's three clients with a real PostgreSQL, put into them as a vendor would.

The rule is in docs/protocol.md#when-your-handler-fails. test_kit.py holds it without a database.
"""

import json
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path
from typing import Final, NamedTuple

import pytest

from deploy.local import LocalCluster
from router.core.directory.clients import Client
from tests.support.hub import FENCE, A, Hub, removed_afterwards
from tests.support.kit import (
    SECONDS,
    Program,
    before_storing,
    instead_of_storing,
    java,
    node,
    python,
    replace_once,
    running,
    wait_acknowledged,
    written,
)
from tests.support.messages import Body, inner, message
from tests.support.needs import in_node, in_python
from tests.support.party import error_of
from tests.support.postgres import DATABASE, HOST, USER, Postgres, private_postgres
from tests.support.waiting import wait_until

PLACE: Final = (
    'message.get("content/jsonContent/embeddedJsonContent/message/createCase/location/freetext")'
)
TABLE: Final = (
    "create table received (n serial, room text, sender text, id text, digest text,"
    " place varchar(255), unique (sender, id, digest))"
)
INSERT: Final = (
    "insert into received (room, sender, id, digest, place) values ({}, {}, {}, {}, {})"
    " on conflict (sender, id, digest) do nothing"
)
VALUES: Final = (
    f'CLIENT, message.get("senderID"), message.get("distributionID"), message.digest(), {PLACE}'
)
"""The values for `INSERT`, which read the same in all three languages."""
TIMEOUT_SECONDS: Final = 3
"""How long each driver waits for the database."""
PSYCOPG_SESSIONS: Final = "select count(*) from pg_stat_activity where application_name = 'psycopg'"
OUTAGE_LINE: Final = "reconnexion (lecture, kit-database) : stockage en panne"


def with_psycopg(folder: Path, port: int) -> list[str]:
    in_python(folder, "psycopg[binary]")
    address = f"postgresql://{USER}@{HOST}:{port}/{DATABASE}?connect_timeout={TIMEOUT_SECONDS}"
    address += "&application_name=psycopg"
    source = folder / "client.py"
    before_storing(source, f'if {PLACE} == "bug": None.strip()')
    replace_once(source, "import pika", "import pika, psycopg")
    instead_of_storing(
        source,
        f'with psycopg.connect("{address}") as database: '
        f'database.execute("{INSERT.replace("{}", "%s")}", ({VALUES}))',
    )
    return python(folder, False)


def with_pg(folder: Path, port: int) -> list[str]:
    in_node(folder, "pg")
    options = {
        "connectionString": f"postgresql://{USER}@{HOST}:{port}/{DATABASE}",
        "connectionTimeoutMillis": TIMEOUT_SECONDS * 1000,
        "query_timeout": TIMEOUT_SECONDS * 1000,
    }
    pool = f'const pool = new (require("pg").Pool)({json.dumps(options)}).on("error", () => {{}});'
    source = folder / "client.js"
    before_storing(source, f'if ({PLACE} === "bug") null.trim();')
    replace_once(source, "const HOST", f"{pool}\nconst HOST")
    instead_of_storing(
        source,
        f'await pool.query("{INSERT.format("$1", "$2", "$3", "$4", "$5")}", [{VALUES}])',
    )
    return node(folder, False)


def with_jdbc_template(folder: Path, port: int) -> list[str]:
    dependencies = "".join(
        f"<dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId>"
        f"<version>{version}</version></dependency>"
        for group, artifact, version in (
            ("org.postgresql", "postgresql", "42.7.15"),
            ("org.springframework", "spring-jdbc", "7.1.1"),
        )
    )
    replace_once(folder / "pom.xml", "<dependencies>", f"<dependencies>{dependencies}")
    address = (
        f"jdbc:postgresql://{HOST}:{port}/{DATABASE}?user={USER}&socketTimeout={TIMEOUT_SECONDS}"
    )
    data_source = f'new org.springframework.jdbc.datasource.DriverManagerDataSource("{address}")'
    source = folder / "Client.java"
    before_storing(source, f'if ({PLACE}.equals("bug")) ((String) null).trim();')
    instead_of_storing(
        source,
        f"new org.springframework.jdbc.core.JdbcTemplate({data_source})"
        f'.update("{INSERT.replace("{}", "?")}", {VALUES})',
    )
    return java(folder, False)


class Room(NamedTuple):
    """A control room that runs one of the clients."""

    id: str
    program: Program
    database: Postgres

    def case(self, place: str = "Marché couvert") -> Body:
        body = message(A, self.id)
        inner(body)["createCase"]["location"]["freetext"] = place
        return body

    def stored_once_it_has(self, cases: list[Body]) -> list[str]:
        """Wait for the last of these cases, and return the ids of those stored, in their order."""
        wanted = ids_of(cases)
        query = f"select id from received where room = '{self.id}' order by n"
        wait_until(
            f"{self.id} has stored the last case",
            lambda: wanted[-1] in self.database.query(query),
            SECONDS,
        )
        return [each for each in self.database.query(query) if each in wanted]


def ids_of(bodies: list[Body]) -> list[str]:
    return [body["distributionID"] for body in bodies]


@pytest.fixture(scope="module")
def hub(tls_cluster: LocalCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hub]:
    clients = Client(A, test=True), Client(FENCE, test=True)
    made = Hub(tls_cluster, tmp_path_factory.mktemp("kit"), clients, vhost="kit-database")
    with made, removed_afterwards(made):
        made.apply()
        made.start()
        yield made
        assert made.stop() == 0, made.tail()


@pytest.fixture(scope="module")
def database() -> Iterator[Postgres]:
    with private_postgres() as server:
        server.query(TABLE)
        yield server


@pytest.fixture(scope="module")
def rooms(hub: Hub, database: Postgres) -> Iterator[list[Room]]:
    with ExitStack() as stack:
        made = []
        for install in with_psycopg, with_pg, with_jdbc_template:
            name = f"fr.health.{install.__name__.replace('_', '-')}"
            folder = written(hub, name, "--test")
            program = stack.enter_context(running(folder, *install(folder, database.port)))
            made.append(Room(name, program, database))
        for room in made:
            room.program.wait("reçu acquittement")  # It has stored its own sample, and the answer.
        hub.disconnect()
        yield made


@pytest.mark.parametrize(
    "outage", [Postgres.stopped, Postgres.read_only, Postgres.shutting_down, Postgres.frozen]
)
def test_each_example_client_stores_every_case_in_order_through_an_outage_of_its_database(
    hub: Hub,
    database: Postgres,
    rooms: list[Room],
    outage: Callable[[Postgres], AbstractContextManager[None]],
) -> None:
    sent: dict[str, list[Body]] = {room.id: [] for room in rooms}
    refusals_before = [room.program.said("message refusé") for room in rooms]

    def send_to_each(count: int) -> None:
        for _ in range(count):
            for room in rooms:
                sent[room.id].append(room.case())
                hub.party(A).send(sent[room.id][-1])

    def count_failures(room: Room) -> int:
        return len(room.program.said(OUTAGE_LINE) + room.program.said("message refusé"))

    send_to_each(10)
    if outage is Postgres.frozen:
        # psycopg has no timeout for a query that is under way, so its client would only wait.
        for room in rooms:
            room.stored_once_it_has(sent[room.id])
        wait_until("no session is left", lambda: database.query(PSYCOPG_SESSIONS) == ["0"])
    with outage(database):
        failures_before = list(map(count_failures, rooms))
        send_to_each(120)  # more than the prefetch
        for room, before in zip(rooms, failures_before, strict=True):
            wait_until(
                f"{room.id} meets the outage",
                lambda room=room, before=before: count_failures(room) > before,  # type: ignore[misc]
                SECONDS,
            )
    send_to_each(10)

    for room in rooms:
        assert room.stored_once_it_has(sent[room.id]) == ids_of(sent[room.id]), room.id
    assert [room.program.said("message refusé") for room in rooms] == refusals_before
    wait_acknowledged(hub.party(A), (each for cases in sent.values() for each in ids_of(cases)))


@pytest.mark.parametrize("place", ["x" * 300, "bug"], ids=["long text", "bug"])
def test_each_example_client_refuses_only_the_case_that_it_can_never_store(
    hub: Hub, rooms: list[Room], place: str
) -> None:
    sender = hub.party(A)
    hub.admin.call("queue_purge", queue=sender.inbox("info"))
    for room in rooms:
        cases = earlier, bad, later = [room.case(), room.case(place), room.case()]
        for body in cases:
            sender.send(body)
        assert room.stored_once_it_has(cases) == ids_of([earlier, later]), room.id
        error = error_of(json.loads(sender.take("info").body))
        assert error["referencedDistributionID"] == bad["distributionID"]


def test_each_example_client_acknowledges_a_case_again_that_its_database_already_has(
    hub: Hub, rooms: list[Room]
) -> None:
    for room in rooms:
        case = room.case()
        for _ in range(2):
            hub.party(A).send(case)
            wait_acknowledged(hub.party(A), ids_of([case]))
        assert room.stored_once_it_has([case]) == ids_of([case])


def test_each_example_client_inserts_a_new_case_with_a_used_id(hub: Hub, rooms: list[Room]) -> None:
    for room in rooms:
        first = room.case()
        second = room.case("Gare routière") | {"distributionID": first["distributionID"]}
        for case in (first, second):
            hub.party(A).send(case)
            wait_acknowledged(hub.party(A), ids_of([case]))
        assert room.stored_once_it_has([first]) == ids_of([first, second])
