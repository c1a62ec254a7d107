"""Broker policies that a test sets and removes."""

from typing import Any

from tests.support.hub import Hub


class Policies:
    """Policies above the hub's own, for a while: each a copy of one of those for one queue, with
    more in it."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._made: list[str] = []

    def __enter__(self) -> Policies:
        return self

    def __exit__(self, *_: object) -> None:
        for name in self._made:
            self._hub.management.delete("policies", self._hub.vhost, name)

    def shorten_the_delays(self) -> None:
        """As it is, but in less than a second instead of 71."""
        for delay, ttl_ms in (("1s", 100), ("10s", 200), ("60s", 400)):
            self.change(f"hub.retry.{delay}", f"hub-rung-{delay}", **{"message-ttl": ttl_ms})

    def change(self, queue: str, policy: str, **more: Any) -> None:
        api, vhost = self._hub.management, self._hub.vhost
        definition = api.get("policies", vhost, policy)["definition"] | more
        body = {
            "pattern": f"^{queue.replace('.', '[.]')}$",
            "apply-to": "queues",
            "priority": 1000,
            "definition": definition,
        }
        api.put("policies", vhost, f"test-{queue}", body=body)
        self._made.append(f"test-{queue}")
