"""Reads directories that release 2.0 wrote (docs/delivery.md#upgrade-from-20).

In 2.0, clients shared numbered dispatch queues (`shards`) and had a daily budget (`budget_bytes`).
Both keys may still be in a directory's file, and in the versions on the broker.
"""

from typing import Any, Final

from router.names import DISPATCH_PREFIX

REMOVED_KEY: Final = "shards"
REMOVED_CLIENT_KEY: Final = "budget_bytes"
DEFAULT_SHARDS: Final = 8
COUNT_DELAY_SECONDS: Final = 12.0
"""How long a shared queue must have been closed to new messages before a count of 0 is trusted.

The management API's message counts are up to 10 s old.
"""


def without_removed_keys(content: dict[str, Any]) -> dict[str, Any]:
    """Return the parsed content of a directory without the obsolete keys of release 2.0."""
    kept = {key: value for key, value in content.items() if key != REMOVED_KEY}
    if isinstance(kept.get("client"), list):
        kept["client"] = [_without_budget(client) for client in kept["client"]]
    return kept


def upgraded_version(version: dict[str, Any]) -> dict[str, Any]:
    """Convert a parsed version of the directory from the form of 2.0 to the current form.

    A version that is malformed, or already current, is returned unchanged.
    """
    if "has_client_queues" in version:
        return version
    try:
        content = version["content"]
        shards = range(content.get(REMOVED_KEY, DEFAULT_SHARDS))
        queues = [f"{DISPATCH_PREFIX}{number:02d}" for number in shards]
        return version | {
            "content": without_removed_keys(content),
            "former": [
                each | {"client": _without_budget(each["client"])}
                for each in version.get("former", ())
            ],
            "has_client_queues": False,
            "shared_queues": {vhost["name"]: queues for vhost in content.get("vhost", ())},
        }
    except (AttributeError, KeyError, TypeError):
        return version


def _without_budget(client: Any) -> Any:
    if not isinstance(client, dict):
        return client
    return {key: value for key, value in client.items() if key != REMOVED_CLIENT_KEY}
