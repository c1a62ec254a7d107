"""The operations of a plan, one class for each kind of change to the broker.

`str(operation)` is the line that the operator sees, and `operation.perform` makes the change.
"""

from typing import ClassVar

from msgspec import Struct

from admin.topology.answers import BindingKey
from admin.topology.lockout import lock_out, narrow, put_rights, put_topic_rights
from router.broker.management import Management, NotFound
from router.broker.objects import (
    Binding,
    Exchange,
    Policy,
    Queue,
    Rights,
    Shovel,
    TopicRights,
    UserLimits,
)
from router.settings.config import Config


class Operation(Struct, frozen=True):
    """One change to the broker. Its text begins with `+` (create), `~` (update) or `-` (delete)."""

    plural: ClassVar[str] = ""
    """The noun under which a long plan counts operations of this class; "" to list each one."""

    def perform(self, api: Management, config: Config) -> None:
        """Make the change through the management API. Repeating it is harmless.

        Raises ManagementError, and ConfigError if a secret cannot be read.
        """
        raise NotImplementedError


class CreateVhost(Operation, frozen=True):
    vhost: str

    def __str__(self) -> str:
        return f"+ [{self.vhost}] vhost"

    def perform(self, api: Management, config: Config) -> None:
        api.put("vhosts", self.vhost, body={})


class PutPolicy(Operation, frozen=True):
    """Creates or updates a policy. `before` is the policy that it replaces, if any."""

    plural = "policies"
    vhost: str
    policy: Policy
    before: Policy | None = None

    def __str__(self) -> str:
        if self.before is None:
            return f"+ [{self.vhost}] policy {self.policy.name} on {self.policy.pattern}"
        return (
            f"~ [{self.vhost}] policy {self.policy.name}: "
            f"{', '.join(_changes(self.before, self.policy))}"
        )

    def perform(self, api: Management, config: Config) -> None:
        policy = self.policy
        body = {"pattern": policy.pattern, "apply-to": policy.apply_to, "priority": policy.priority}
        api.put("policies", self.vhost, policy.name, body={**body, "definition": policy.definition})


def _changes(before: Policy, after: Policy) -> list[str]:
    changes = [
        f"{name} {getattr(before, name)} -> {getattr(after, name)}"
        for name in ("pattern", "apply_to", "priority")
        if getattr(before, name) != getattr(after, name)
    ]
    for key in sorted(before.definition.keys() | after.definition.keys()):
        old = before.definition.get(key)
        new = after.definition.get(key)
        if old != new:
            changes.append(f"{key} {'-' if old is None else old} -> {'-' if new is None else new}")
    return changes


class CreateExchange(Operation, frozen=True):
    plural = "exchanges"
    vhost: str
    exchange: Exchange

    def __str__(self) -> str:
        return f"+ [{self.vhost}] exchange {self.exchange.name} ({self.exchange.type})"

    def perform(self, api: Management, config: Config) -> None:
        api.put(
            "exchanges",
            self.vhost,
            self.exchange.name,
            body={"type": self.exchange.type, "durable": True},
        )


class CreateQueue(Operation, frozen=True):
    """Creates a queue. It needs AMQP, and so has no `perform`: see `DirectoryWriter.declare`."""

    plural = "queues"
    vhost: str
    queue: Queue

    def __str__(self) -> str:
        single = ", single active consumer" if self.queue.single_active else ""
        return (
            f"+ [{self.vhost}] queue {self.queue.name} "
            f"({self.queue.arguments['x-queue-type']}{single})"
        )


class _Delete(Operation, frozen=True):
    """Deletes a named object of a vhost. `kind` is its noun in a plan, `paths` its API paths."""

    kind: ClassVar[str]
    paths: ClassVar[tuple[str, ...]]
    vhost: str
    name: str

    def __str__(self) -> str:
        return f"- [{self.vhost}] {self.kind} {self.name}"

    def perform(self, api: Management, config: Config) -> None:
        for path in self.paths:
            api.delete_if_there(path, self.vhost, self.name)


class DeletePolicy(_Delete, frozen=True):
    kind = "policy"
    paths = ("policies",)


class DeleteQueue(_Delete, frozen=True):
    """Deletes a queue. Use it only for one that is empty and has no consumer."""

    kind = "queue"
    paths = ("queues",)


class Bind(Operation, frozen=True):
    plural = "bindings"
    vhost: str
    binding: Binding

    def __str__(self) -> str:
        return f"+ [{self.vhost}] binding {self.binding}"

    def perform(self, api: Management, config: Config) -> None:
        path = ("bindings", self.vhost, "e", self.binding.source, "q", self.binding.queue)
        api.post(*path, body={"routing_key": self.binding.key, "arguments": {}})


class Unbind(Operation, frozen=True):
    plural = "bindings"
    vhost: str
    binding: Binding

    def __str__(self) -> str:
        return f"- [{self.vhost}] binding {self.binding}"

    def perform(self, api: Management, config: Config) -> None:
        path = ("bindings", self.vhost, "e", self.binding.source, "q", self.binding.queue)
        try:
            there = api.read(list[BindingKey], *path)
        except NotFound:
            return
        for each in there:
            if each.routing_key == self.binding.key:
                api.delete_if_there(*path, each.properties_key)


class CreateUser(Operation, frozen=True):
    """Creates a broker user.

    Only the hub's own users, and the clients of a local broker, can have a `password`. The other
    users log in by certificate.
    """

    plural = "users"
    user: str
    password: bool
    tags: str = ""

    def __str__(self) -> str:
        shown = ", ".join(
            ("with a password" if self.password else "certificate only", *filter(None, [self.tags]))
        )
        return f"+ user {self.user} ({shown})"

    def perform(self, api: Management, config: Config) -> None:
        own = {user.user: user.secret for user in (config.watch, config.monitor, config.broker)}
        secret = own.get(self.user, config.directory.clients_password)() if self.password else ""
        # An empty hash allows no login by password, not even with an empty one.
        login = {"password": secret} if secret else {"password_hash": ""}
        api.put("users", self.user, body={**login, "tags": self.tags})


class SetPassword(CreateUser, frozen=True):
    """Gives one of the hub's own users the password in its file. Open connections stay."""

    plural = ""

    def __str__(self) -> str:
        return f"~ password of {self.user}"


class SetUserLimits(Operation, frozen=True):
    """Sets how many connections and channels a user may open."""

    plural = "limits of users"
    user: str
    limits: UserLimits
    before: UserLimits | None = None

    def __str__(self) -> str:
        sign = "+" if self.before is None else "~"
        return (
            f"{sign} limits of {self.user}: {self.limits.connections} connections, "
            f"{self.limits.channels} channels"
        )

    def perform(self, api: Management, config: Config) -> None:
        api.put(
            "user-limits", self.user, "max-connections", body={"value": self.limits.connections}
        )
        api.put("user-limits", self.user, "max-channels", body={"value": self.limits.channels})


class SetPermission(Operation, frozen=True):
    """Sets a permission, whose patterns can fill several screens."""

    @property
    def subject(self) -> str:
        """The operation's line without the patterns."""
        raise NotImplementedError


class SetTopicRights(SetPermission, frozen=True):
    """Sets a user's topic permission: the routing keys with which it may publish."""

    plural = "keys of users"
    vhost: str
    rights: TopicRights
    before: TopicRights | None = None

    @property
    def subject(self) -> str:
        return f"{'+' if self.before is None else '~'} [{self.vhost}] keys of {self.rights.user}"

    def __str__(self) -> str:
        return f"{self.subject}: {self.rights.write}"

    def perform(self, api: Management, config: Config) -> None:
        put_topic_rights(api, self.vhost, self.rights)


class SetRights(SetPermission, frozen=True):
    """Sets a user's configure, write and read permissions in a vhost."""

    plural = "rights of users"
    vhost: str
    rights: Rights
    before: Rights | None = None

    @property
    def subject(self) -> str:
        return f"{'+' if self.before is None else '~'} [{self.vhost}] rights of {self.rights.user}"

    def __str__(self) -> str:
        rights = self.rights
        patterns = f"configure {rights.configure} write {rights.write} read {rights.read}"
        return f"{self.subject}: {patterns}"

    def perform(self, api: Management, config: Config) -> None:
        put_rights(api, self.vhost, self.rights)


class PutShovel(Operation, frozen=True):
    """Creates or updates a shovel. It may have to wait, and so has no `perform`: see `put_shovel`.

    The certificate files and the remote permissions are checked only when the shovel connects.
    """

    plural = "shovels"
    vhost: str
    shovel: Shovel
    is_new: bool = True

    def __str__(self) -> str:
        return f"{'+' if self.is_new else '~'} [{self.vhost}] shovel {self.shovel.name}"


class DeleteShovel(Operation, frozen=True):
    vhost: str
    name: str

    def __str__(self) -> str:
        return f"- [{self.vhost}] shovel {self.name}"

    def perform(self, api: Management, config: Config) -> None:
        api.delete_if_there("parameters", "shovel", self.vhost, self.name)


class LockOut(Operation, frozen=True):
    """Revokes all of a login's permissions in a vhost, and closes its connections there.

    An empty `vhost` means every vhost.
    """

    user: str
    vhost: str = ""

    def __str__(self) -> str:
        return f"- {f'[{self.vhost}] ' if self.vhost else ''}rights and connections of {self.user}"

    def perform(self, api: Management, config: Config) -> None:
        lock_out(api, self.user, vhost=self.vhost)


class RevokeInboxes(Operation, frozen=True):
    """Revokes a login's access to the inboxes `lost`, and closes its connections.

    The login keeps `rights` and `topic`, the permissions for its other clients.
    """

    vhost: str
    rights: Rights
    topic: TopicRights
    lost: tuple[str, ...]

    def __str__(self) -> str:
        lost = ", ".join(self.lost[:3]) + " …" * (len(self.lost) > 3)
        return f"- [{self.vhost}] connections of {self.rights.user}, and its rights to {lost}"

    def perform(self, api: Management, config: Config) -> None:
        narrow(api, self.vhost, self.rights, self.topic, self.lost)


class DeleteUser(Operation, frozen=True):
    user: str

    def __str__(self) -> str:
        return f"- user {self.user}"

    def perform(self, api: Management, config: Config) -> None:
        api.delete_if_there("users", self.user)
