"""An operator's folder for a hub on a real broker: a configuration, a `clients.toml`, and
commands."""

from pathlib import Path

import pytest

from admin.topology.apply import version_in_force
from admin.topology.broker_notes import Notes
from deploy.local import LocalCluster
from router.broker.management import Management, management_of
from router.core.directory.clients import Client
from router.core.directory.version import Version
from router.core.directory.vhosts import HEALTH, Vhost
from router.directory.file import write_directory
from router.settings.config import Config, load_config
from tests.support.shell import Shell
from tests.support.waiting import PATIENCE_SECONDS

MIB = 1 << 20
SMALL = {"disk_budget_bytes": 2048 * MIB}


class Site(Shell):
    """Leave it by `close`: its vhosts go, and all users whose names begin as `prefix`."""

    def __init__(
        self,
        cluster: LocalCluster,
        folder: Path,
        capsys: pytest.CaptureFixture[str],
        prefix: str,
        *vhosts: str,
    ) -> None:
        super().__init__(folder, capsys)
        self.prefix, self.vhosts = prefix, vhosts
        self.own_vhost = f"{vhosts[0]}-hub"
        self.file = cluster.write_config(
            folder / "hubex.toml", hub={"vhost": self.own_vhost}, topology=SMALL
        )
        self.write()

    def write(self, *ids: str) -> None:
        """Write a directory that was never applied: these clients on all vhosts. They receive on
        the first."""
        self.directory.unlink(missing_ok=True)
        receives = self.vhosts[:1] if len(self.vhosts) > 1 else ()
        clients = [Client(each, vhosts=self.vhosts, receives=receives) for each in ids]
        vhosts = tuple(Vhost(vhost, "v3", HEALTH) for vhost in self.vhosts)
        write_directory(self.directory, clients, vhosts=vhosts)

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

    def version(self) -> Version:
        """What is in force."""
        version = version_in_force(self.config, self.api)
        assert version is not None
        return version

    def clients(self) -> list[str]:
        """Their ids, less the prefix."""
        return [client.id.removeprefix(self.prefix) for client in self.version().content.clients]

    def rights(self, client: str) -> dict[str, str]:
        """Of a client, by vhost: what it may read."""
        all_rights = self.api.get("permissions")
        return {
            right["vhost"]: right["read"]
            for right in all_rights
            if right["user"] == self.prefix + client
        }

    def queues(self) -> set[str]:
        """Those of its clients, less the prefix."""
        found = (queue["name"] for queue in self.api.get("queues", self.vhosts[0]))
        return {name.removeprefix(self.prefix) for name in found if name.startswith(self.prefix)}

    def close(self) -> None:
        api = self.api
        for vhost in {vhost["name"] for vhost in api.get("vhosts")} & {
            *self.vhosts,
            self.own_vhost,
        }:
            api.delete("vhosts", vhost)
        for notes in Notes:
            for name in notes.read(self.config, api):
                notes.discard(self.config, api, name)
        for user in api.get("users"):
            if user["name"].startswith(self.prefix):
                api.delete("users", user["name"])
