"""An operator's folder for a hub on a real broker: a configuration, perhaps a `clients.toml`, and commands."""

from pathlib import Path
from typing import Any

import pytest

from admin.topology.writer import Writer
from deploy.local import LocalCluster
from router.broker.management import Management, management_of
from router.core.version import Version
from router.settings.config import Config, load_config
from tests.support.shell import Shell
from tests.support.waiting import PATIENCE_SECONDS

MIB = 1 << 20
SMALL = {"shards": 4, "shard_max_bytes": 32 * MIB, "rung_max_bytes": 16 * MIB, "parked_max_bytes": 32 * MIB}


class Site(Shell):
    """Leave it by `close`: its vhosts go, and all users whose names begin as `prefix`."""

    def __init__(
        self, cluster: LocalCluster, folder: Path, capsys: pytest.CaptureFixture[str], prefix: str, *vhosts: str
    ) -> None:
        super().__init__(folder, capsys)
        self.prefix, self.vhosts = prefix, vhosts
        tables: Any = [{"name": vhost, "pack": "v3"} for vhost in vhosts]
        self.file = cluster.write_config(folder / "hubex.toml", vhosts=tables, topology=SMALL)

    @property
    def config(self) -> Config:
        """As the file is now."""
        return load_config(self.file, {})

    @property
    def api(self) -> Management:
        return management_of(self.config, PATIENCE_SECONDS)

    def __call__(self, *arguments: str) -> tuple[int, list[str], str]:
        return super().__call__(*arguments, "--config", str(self.file))

    def done(self, *arguments: str) -> list[str]:
        """What a command that succeeds says."""
        code, out, err = self(*arguments)
        assert (code, err) == (0, ""), err
        return out

    def refused(self, *arguments: str) -> str:
        """The one line of a command that ends with exit code 2."""
        code, _, err = self(*arguments)
        assert code == 2 and err.startswith("hubex: ") and err.count("\n") == 1, (code, err)
        return err.removeprefix("hubex: ").rstrip("\n")

    def version(self, vhost: str = "") -> Version:
        """What is in force."""
        vhost = vhost or self.vhosts[0]
        with Writer(self.config, print, alone=False) as writer:
            writer.join(vhost)
            return writer.read([vhost])[vhost]

    def clients(self) -> list[str]:
        """Their ids, less the prefix."""
        return [client.id.removeprefix(self.prefix) for client in self.version().clients]

    def rights(self, client: str) -> dict[str, str]:
        """Of a client, by vhost: what it may read."""
        all_rights = self.api.get("permissions")
        return {right["vhost"]: right["read"] for right in all_rights if right["user"] == self.prefix + client}

    def queues(self) -> set[str]:
        """Those of its clients, less the prefix."""
        found = (queue["name"] for queue in self.api.get("queues", self.vhosts[0]))
        return {name.removeprefix(self.prefix) for name in found if name.startswith(self.prefix)}

    def close(self) -> None:
        api = self.api
        for vhost in {vhost["name"] for vhost in api.get("vhosts")} & set(self.vhosts):
            api.delete("vhosts", vhost)
        for user in api.get("users"):
            if user["name"].startswith(self.prefix):
                api.delete("users", user["name"])
