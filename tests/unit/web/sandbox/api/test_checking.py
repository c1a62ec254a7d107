"""The server of "Vérifier", `hubex validate` and the router's decision give one verdict."""

import json
import time
from pathlib import Path

import pytest

from router import http_client
from router.core.routing.decide import decide
from router.core.routing.decisions import Forward
from tests.support.recette import envelope_of, header_of, story_content
from tests.support.saved_samples import errors_by_command, errors_by_page, saved_samples
from tests.support.web_server import config_without_hub, pages_served
from tests.unit.router.core.making import SAMU, SAMU2, delivery, rules
from web.sandbox import stories


@pytest.mark.parametrize("folder", ["stories", pytest.param(".", marks=pytest.mark.long)])
def test_every_sample_in_every_encoding_gets_one_verdict(tmp_path: Path, folder: str) -> None:
    samples = saved_samples(SAMU.id, SAMU2.id, folder)
    by_command = errors_by_command(samples, tmp_path)
    hub = rules(max_message_bytes=1024 * 1024)
    differing = []
    with pages_served(config_without_hub(tmp_path)) as url:
        for sample, errors in zip(samples, by_command, strict=True):
            key = f"{SAMU.id}.out.{sample.kind}"
            published = delivery(sample.body, key, content_type=sample.content_type)
            decision = decide(published, hub, time.time())
            if errors_by_page(sample, url) != errors or isinstance(decision, Forward) == bool(
                errors
            ):
                differing.append((sample.name, errors, repr(decision)[:300]))
    assert differing == []
    valid = by_command.count([])
    assert min(valid, len(samples) - valid) > 50


def test_a_content_without_its_root_key_is_told_that_key_and_a_faulty_message_is_not(
    tmp_path: Path,
) -> None:
    with pages_served(config_without_hub(tmp_path)) as url:

        def missing_root(body: object) -> str | None:
            text = json.dumps(body).encode()
            answer = http_client.request("POST", f"{url}/api/check", body=text, timeout_seconds=60)
            return json.loads(answer.body).get("missing_root")

        for name in sorted(stories.cards().keys() - {"free-content"}):
            ((root, body),) = story_content(name).items()
            assert missing_root(body) == root, name
        message = envelope_of("an id", story_content("chest-case"))
        for body in ({}, [], message | {"senderID": 1}, header_of(message)):
            assert missing_root(body) is None
