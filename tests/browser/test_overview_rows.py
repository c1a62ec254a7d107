"""A row of "Whom to call" opens the list that it counts. The test gives the watch's findings."""

from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

from playwright.sync_api import Browser, expect

from tests.support.browser import window
from tests.support.web_server import config_without_hub, pages_served

CLIENT = "fr.health.samu610"
DRAW = """async ([figures, counters]) => {
  await import("/pages/overview/texts.js");
  const { render } = await import("/vendor/lit-html.js");
  const { whomToCall } = await import("/pages/overview/calls.js");
  render(whomToCall(figures, counters), document.body.appendChild(document.createElement("div")));
}"""


def test_each_row_has_its_own_count_and_list(tmp_path: Path, browser: Browser) -> None:
    status = {"client": CLIENT, "reason": "not_connected", "messages": 1}
    figures = {
        "at": 9,
        "rooms": "listed",
        "idle": [],
        "recipient_calls": [{"status": status | {"vhosts": each}} for each in (["a", "b"], ["c"])],
        "sender_calls": [{"client": CLIENT, "reason": "over_quota", "count": 99, "last_at": 1}],
    }
    counter = {"state": "over_quota", "reason": "over_quota", "since": 60}
    counters = [
        counter | {"party": {"from": "fr.health.other"}, "count": 7},
        counter | {"party": {"from": CLIENT}, "count": 2},
    ]
    with pages_served(config_without_hub(tmp_path)) as address, window(browser) as context:
        tab = context.new_page()
        tab.goto(address)
        tab.evaluate(DRAW, [figures, counters])
        links = [each.get_attribute("href") or "" for each in tab.locator("#calls a").all()]
        assert [dict(parse_qsl(urlsplit(each).query))["vhost"] for each in links] == ["a, b", "c"]
        expect(tab.locator("#senders")).to_contain_text("2 refus en 24 h")
        tab.get_by_role("button", name="Voir les refus").click()
        tab.wait_for_url(f"{address}/exploitation/messages?from={CLIENT}&state=over_quota&since=60")
