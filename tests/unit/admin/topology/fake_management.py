"""An in-memory fake of RabbitMQ's management API, into which tests can inject failures.

It answers enough requests to read the broker's state and to lock users out.
"""

from collections.abc import Callable
from typing import Any

from router.broker.management import Management, NotFound, Unreachable

GIB = 1 << 30


class FakeManagement(Management):
    """A fake management API that lists every request except GET in `calls`.

    The hook `on_request` may raise, or return True to make the fake ignore the request silently.
    """

    def __init__(self) -> None:
        super().__init__("http://fake", "hubex-admin", "")
        self.calls: list[str] = []
        self.on_request: Callable[[str], object] = lambda _: None
        self.vhosts: dict[str, dict[str, Any]] = {}
        self.users: dict[str, dict[str, Any]] = {
            "hubex-admin": {"name": "hubex-admin", "tags": ["administrator"]}
        }
        self.nodes = [
            {"name": "a", "running": True, "disk_free": 100 * GIB, "disk_free_limit": GIB}
        ]
        self.connections: list[dict[str, str]] = []

    def depth(self, vhost: str, queue: str, messages: int | None) -> None:
        self.vhosts[vhost]["queues"][queue]["messages"] = messages

    def rights(self, vhost: str, user: str) -> dict[str, str] | None:
        found = self.vhosts[vhost]["permissions"].get(user)
        return {key: found[key] for key in ("configure", "write", "read")} if found else None

    # ---- the verbs -----------------------------------------------------------------------------

    def get(self, *path: str, **query: str) -> Any:
        match path:
            case ("vhosts",):
                return [{"name": name} for name in self.vhosts]
            case ("users",):
                return list(self.users.values())
            case ("nodes",):
                return self.nodes
            case ("feature-flags",):
                return []
            case ("user-limits",):
                return []
            case ("permissions",):
                return [
                    right
                    for vhost in self.vhosts.values()
                    for right in vhost["permissions"].values()
                ]
            case ("vhosts", vhost, "permissions"):
                return list(self._vhost(vhost)["permissions"].values())
            case ("vhosts", vhost, "topic-permissions"):
                return list(self._vhost(vhost)["topic"].values())
            case ("parameters", "shovel", vhost):
                return self._vhost(vhost).get("shovels", [])
            case ("connections", "username", user):
                return [each for each in self.connections if each["user"] == user]
            case ("users", user, "permissions" | "topic-permissions" as kind):
                self._found(self.users, user)
                table = {"permissions": "permissions", "topic-permissions": "topic"}[kind]
                return [
                    right
                    for vhost in self.vhosts.values()
                    for right in vhost[table].values()
                    if right["user"] == user
                ]
            case ("connections",):
                return list(self.connections)
            case ("queues", vhost, queue):
                return self._found(self._vhost(vhost)["queues"], queue)
            case ("bindings", vhost):
                return [
                    {
                        "source": of,
                        "destination": to,
                        "destination_type": "queue",
                        "routing_key": key,
                    }
                    for of, to, key in (*self._vhost(vhost)["bindings"], ("", "default", "default"))
                ]
            case (kind, vhost):
                return list(self._vhost(vhost)[kind].values())
        raise AssertionError(path)

    def put(self, *path: str, body: Any) -> None:
        if self._skipped("PUT", path):
            return
        match path:
            case ("vhosts", vhost):
                kinds = (
                    "exchanges",
                    "queues",
                    "policies",
                    "operator-policies",
                    "permissions",
                    "topic",
                    "bindings",
                )
                self.vhosts.setdefault(vhost, {kind: {} for kind in kinds})
            case ("users", user):
                tags = [tag for tag in body.get("tags", "").split(",") if tag]
                self.users[user] = {"name": user, **body, "tags": tags}
            case ("permissions", vhost, user):
                self._found(self.users, user)
                self._vhost(vhost)["permissions"][user] = {"user": user, "vhost": vhost, **body}
            case ("topic-permissions", vhost, user):
                self._vhost(vhost)["topic"][user, body["exchange"]] = {
                    "user": user,
                    "vhost": vhost,
                    **body,
                }
            case _:
                raise AssertionError(path)

    def delete(self, *path: str) -> None:
        if self._skipped("DELETE", path):
            return
        match path:
            case ("connections", name):
                self.connections = [each for each in self.connections if each["name"] != name]
            case ("topic-permissions", vhost, user):
                topic = self._vhost(vhost)["topic"]
                self._vhost(vhost)["topic"] = {
                    key: value for key, value in topic.items() if key[0] != user
                }
            case ("permissions", vhost, user):
                self._found(self._vhost(vhost)["permissions"], user)
                del self._vhost(vhost)["permissions"][user]
            case _:
                raise AssertionError(path)

    def _skipped(self, verb: str, path: tuple[str, ...]) -> bool:
        call = " ".join((verb, *path))
        skip = self.on_request(call) is True
        self.calls.append(call)
        return skip

    def _vhost(self, name: str) -> dict[str, Any]:
        found: dict[str, Any] = self._found(self.vhosts, name)
        return found

    @staticmethod
    def _found(where: dict[str, Any], name: str) -> Any:
        if name not in where:
            raise NotFound(name)
        return where[name]


def failing_at(part: str, times: int = 1) -> Callable[[str], object]:
    """Return a request hook that raises Unreachable for the first requests that match."""
    left = [None] * times

    def check(call: str) -> None:
        if left and part in call:
            left.pop()
            raise Unreachable("gone")

    return check
