"""A local cluster refuses data of another RabbitMQ before it starts anything."""

from pathlib import Path

import pytest

from deploy.local import LocalCluster, cluster
from deploy.local.broker_command import Broker


@pytest.mark.parametrize(
    "mark, maker",
    [("3.10.8", "RabbitMQ 3.10.8"), ("4.3.0", "RabbitMQ 4.3.0"), ("", "an unknown RabbitMQ")],
)
def test_a_local_cluster_refuses_data_of_another_rabbitmq_version_and_suggests_a_wipe(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, mark: str, maker: str
) -> None:
    monkeypatch.setenv("HUBEX_RABBITMQ", "/nowhere/sbin")
    monkeypatch.setattr(Broker, "version", lambda _: "4.2.5")
    old = LocalCluster(tmp_path, base_port=20000, name="old")
    path = old.nodes[0].folder / "data" / "whole"
    path.parent.mkdir(parents=True)
    path.write_text(mark)
    with pytest.raises(
        cluster.DataOfAnotherVersion, match=f"{maker}, and this is 4.2.5: hubex local down --wipe"
    ):
        old.up()
    assert old.pids() == [] and old.nodes[0].whole
