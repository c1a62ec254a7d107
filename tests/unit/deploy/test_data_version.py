"""A local cluster refuses data of another RabbitMQ before it starts anything."""

from pathlib import Path

import pytest

from deploy.local import LocalCluster, cluster
from deploy.local.broker_command import Broker


@pytest.mark.parametrize(
    "mark, log, maker",
    [
        ("3.10.8", "", "RabbitMQ 3.10.8"),
        ("4.3.0", "", "RabbitMQ 4.3.0"),
        ("", "Starting RabbitMQ 3.10.8 on Erlang 25\nStarting RabbitMQ 4.2.5 on Erlang 27", "RabbitMQ 3.10.8"),
        ("", "", "an unknown RabbitMQ"),
    ],
)
def test_the_error_names_both_versions_and_the_way_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, mark: str, log: str, maker: str
) -> None:
    monkeypatch.setenv("HUBEX_RABBITMQ", "/nowhere/sbin")
    monkeypatch.setattr(Broker, "version", lambda _: "4.2.5")
    old = LocalCluster(tmp_path, base_port=20000, name="old")
    for name, text in (("data/whole", mark), ("log/node.log", log)):
        path = old.nodes[0].folder / name
        path.parent.mkdir(parents=True)
        path.write_text(text)
    with pytest.raises(cluster.DataOfAnotherVersion, match=f"{maker}, and this is 4.2.5: hubex local down --wipe"):
        old.up()
    assert old.pids() == [] and old.nodes[0].whole
