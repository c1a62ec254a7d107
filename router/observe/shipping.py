"""Asks Elasticsearch for the newest log line that it has from this machine (see deploy/elk)."""

import json
from datetime import datetime
from typing import Final

from router import http_client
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
    try:
        answer = http_client.request(
            "POST",
            url,
            headers=headers,
            body=json.dumps(query).encode(),
            proxy=settings.proxy,
            ca_file=settings.ca_file,
            timeout_seconds=timeout_seconds,
        )
        if not answer.is_success:
            raise ElasticsearchError(f"elasticsearch answers {answer.status}")
        hits = json.loads(answer.body)["hits"]["hits"]
        return datetime.fromisoformat(hits[0]["_source"]["@timestamp"]) if hits else None
    except http_client.UnusableCaFile as error:
        raise ElasticsearchError(f"elasticsearch.ca_file {error}") from None
    except (http_client.HttpError, ValueError, KeyError, TypeError) as error:
        raise ElasticsearchError(f"elasticsearch: no answer ({error})") from None
