"""Asks Elasticsearch for the newest log line that it has from this machine (see deploy/elk)."""

import json
import urllib.error
import urllib.request
from datetime import datetime
from http.client import HTTPException
from typing import Final

from router.settings.http_client import opener
from router.settings.sections import ElasticsearchConfig

TIMEOUT_SECONDS: Final = 5.0


class ElasticsearchError(Exception):
    """Elasticsearch gave no usable answer. The text is one line."""


def newest_shipped(
    settings: ElasticsearchConfig, host: str, timeout_seconds: float = TIMEOUT_SECONDS
) -> datetime | None:
    """Return the time of a machine's newest line in Elasticsearch, or None if there is none.

    Raises ElasticsearchError, SettingsError.
    """
    query = {"size": 1, "sort": [{"@timestamp": "desc"}], "query": {"terms": {"host.name": [host]}}}
    headers = {"Content-Type": "application/json"}
    if key := settings.secret():
        headers["Authorization"] = f"ApiKey {key}"
    url = f"{settings.url.rstrip('/')}/{settings.index}/_search"
    request = urllib.request.Request(url, json.dumps(query).encode(), headers)
    try:
        with opener(proxy=settings.proxy).open(request, timeout=timeout_seconds) as answer:
            hits = json.load(answer)["hits"]["hits"]
        return datetime.fromisoformat(hits[0]["_source"]["@timestamp"]) if hits else None
    except urllib.error.HTTPError as error:
        with error:
            raise ElasticsearchError(f"elasticsearch answers {error.code}") from None
    except (OSError, HTTPException, ValueError, KeyError, TypeError) as error:
        raise ElasticsearchError(
            f"elasticsearch: no answer ({getattr(error, 'reason', error)})"
        ) from None
