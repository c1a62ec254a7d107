"""Tests the compose page's preview of what the hub would do with a message."""

import json

from msgspec.structs import replace

from router.conversions.convert import Side
from tests.support.decisions import RULES
from tests.support.messages import encoded, message
from tests.unit.router.core.making import SAMU, SDIS, rules_between
from web.sandbox import stories
from web.sandbox.api.preview import preview_of
from web.shared.requests import answer


def test_the_message_preview_shows_the_delivered_message_or_the_refusal_cause() -> None:
    sender = next(client for client in RULES.directory.clients if client.is_health)
    good, late = (
        message(sender.id, sender.id, expires_in_seconds=seconds) for seconds in (3600, -3600)
    )
    told = [
        json.loads(bytes(answer(preview_of(RULES, sender, encoded(each))).body))
        for each in (good, late)
    ]
    assert (told[0]["refused"], told[0]["messages"]) == ("", [good])
    assert "dateTimeExpires" in told[1]["refused"] and told[1]["messages"] == []
    assert "blocked" in preview_of(RULES, replace(sender, blocked=True), encoded(good)).refused


def test_a_refusal_that_depends_on_the_earlier_vehicles_is_not_stated_as_a_fact() -> None:
    rules = rules_between(Side("v3"), Side("v3", "15-18"), [SAMU], [SDIS])
    sender = rules.directory.by_id[SAMU.id]
    status, case = (
        preview_of(rules, sender, stories.message(story, rules.pack, SAMU.id, SDIS.id) or b"")
        for story in ("chest-arrived", "chest-case")
    )
    assert (status.refused, status.needs_case) == ("", True)
    assert "no current engagement" in status.refused_if_first
    assert (case.refused, case.needs_case) == ("", False)
