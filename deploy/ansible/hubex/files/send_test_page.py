"""Sends a critical test alert, to check that alerts reach the operator on call.

Usage: `send_test_page.py RECEIVER,… URL…`, with the URLs of the Alertmanagers.

The script exits with 0 when each named receiver has accepted a notification, and otherwise says
which receiver has not.
"""

import json
import re
import sys
import time
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from urllib.parse import urlsplit

PATIENCE_SECONDS = 150.0
"""How long to wait: a new cluster takes seconds to settle, and the routes group alerts for 30 s."""
COUNTER = re.compile(
    r'alertmanager_notification_requests(_failed)?_total\{.*receiver_name="(\w+)".*\} (\S+)'
)


def ask(url: str, path: str, posted: object = None) -> str:
    connection = HTTPConnection(urlsplit(url).netloc, timeout=10)
    try:
        if posted is None:
            connection.request("GET", path)
        else:
            connection.request(
                "POST", path, json.dumps(posted), {"Content-Type": "application/json"}
            )
        answer = connection.getresponse()
        if answer.status != 200:
            sys.exit(f"{url}{path} answers {answer.status}")
        return answer.read().decode()
    finally:
        connection.close()


def taken(urls: list[str], receiver: str) -> float:
    """Return how many notifications a receiver has accepted from all Alertmanagers together."""
    counters = (found for url in urls for found in COUNTER.findall(ask(url, "/metrics")))
    return sum(
        -float(count) if failed else float(count)
        for failed, name, count in counters
        if name == receiver
    )


def send_test_page(receivers: list[str], urls: list[str]) -> list[str]:
    """Send the test alert, and return the receivers that accepted no notification in time."""
    before = {receiver: taken(urls, receiver) for receiver in receivers}
    now = datetime.now(UTC)
    alert = {
        # The time makes it a new alert, which no earlier test suppresses as a repeat.
        "labels": {
            "alertname": f"HubTestPage{now:%Y%m%d%H%M%S}",
            "severity": "critical",
            "team": "hub",
        },
        "annotations": {"summary": "This is a test by the playbook of hubex. Nothing is wrong."},
        "endsAt": (now + timedelta(seconds=PATIENCE_SECONDS)).isoformat(),
    }
    for url in urls:
        ask(url, "/api/v2/alerts", [alert])
    deadline = time.monotonic() + PATIENCE_SECONDS
    while receivers and time.monotonic() < deadline:
        time.sleep(2)
        receivers = [
            receiver for receiver in receivers if taken(urls, receiver) <= before[receiver]
        ]
    return receivers


if __name__ == "__main__":
    if silent := send_test_page(sys.argv[1].split(","), sys.argv[2:]):
        sys.exit(
            f"The test page did not reach: {', '.join(silent)}. "
            "`journalctl -u prometheus-alertmanager` says why."
        )
