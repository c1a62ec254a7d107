"""Builds the contents of small messages about one case, one vehicle and one request."""

from datetime import UTC, datetime
from typing import Any

from clientlib.compose import date_time
from tests.support.recette import NOW

Content = dict[str, Any]


def at(seconds: float) -> str:
    return date_time(datetime.fromtimestamp(NOW + seconds, UTC))


def opening(**fields: Any) -> Content:
    return {"createCaseHealth": {"caseId": "D1"} | fields}


def update(**fields: Any) -> Content:
    return {"createCaseHealthUpdate": {"caseId": "D1"} | fields}


def state(name: str, seconds: float) -> Content:
    return {"status": name, "datetime": at(seconds)}


def status(name: str, seconds: float) -> Content:
    return {"resourcesStatus": {"caseId": "D1", "resourceId": "v1", "state": state(name, seconds)}}


def history(*states: Content) -> Content:
    return {
        "resourcesInfo": {"caseId": "D1", "resource": [{"resourceId": "v1", "state": list(states)}]}
    }


def answer(word: str) -> Content:
    return {"resourcesResponse": {"caseId": "D1", "requestId": "r1", "response": {"answer": word}}}
