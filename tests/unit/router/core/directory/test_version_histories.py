"""Tests on random histories of the directory that no change or former client is forgotten."""

from datetime import UTC, datetime, timedelta
from itertools import pairwise

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from router.core.directory.clients import Client, Naming, Ordering
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import Content, Version, changes, next_version
from router.core.directory.vhosts import HEALTH, Vhost
from tests.unit.admin.topology.support import LINK

NOW = datetime(2025, 6, 15, 15, 6, 40, tzinfo=UTC)
VHOSTS = ("v", "w")
NO, YES = SharingRule("no", False, senders=("fr.a",)), SharingRule("yes", True)


clients_of = st.builds(
    Client,
    st.sampled_from(("fr.a", "fr.b", "fr.c", "fr.d")),
    naming=st.sampled_from(Naming),
    ordering=st.sampled_from(Ordering),
    vhosts=st.sampled_from((("v",), ("w",), ("v", "w"))),
)
policies = st.sampled_from(
    (
        SharingPolicy(),
        SharingPolicy(rule=(NO,)),
        SharingPolicy(rule=(YES, NO)),
        SharingPolicy(exercise=("fr.*",)),
    )
)
contents = st.builds(
    Content,
    st.lists(clients_of, max_size=4, unique_by=lambda client: client.id).map(tuple),
    policies,
    st.tuples(
        st.just(Vhost("v", "v3", HEALTH)),
        st.sampled_from([Vhost("w", pack, "15-GPS") for pack in ("v2", "v3")]),
    ),
    links=st.sampled_from(((), (LINK,))),
)
histories = st.lists(contents, min_size=1, max_size=6)


def written(history: list[Content]) -> list[Version]:
    """Turn each content into the next version of the directory, starting at number 1."""
    made: list[Version] = []
    for minute, content in enumerate(history):
        at = NOW + timedelta(minutes=minute)
        made.append(next_version(made[-1] if made else None, content, by="me", at=at))
    return made


def names_in(*held: Content) -> set[str]:
    return {name for content in held for name in content.entries()}


# ---- what the next version says ------------------------------------------------------------------


@given(histories)
def test_each_directory_entry_records_the_last_version_that_changed_it(
    history: list[Content],
) -> None:
    expected: dict[str, int] = {}
    for number, (before, after) in enumerate(zip((Content(), *history), history, strict=False), 1):
        expected |= {
            name: number
            for name in names_in(before, after)
            if before.entries().get(name) != after.entries().get(name)
        }
    last = written(history)[-1]
    assert {change.name: change.number for change in last.changes} == expected
    removed = {
        name for before, after in pairwise(history) for name in names_in(before) - names_in(after)
    }
    assert last.removed_at.keys() == removed
    assert len(last.changes) == len(expected) + len(removed & names_in(last.content))


@given(histories)
def test_a_directory_version_with_any_history_survives_a_json_round_trip(
    history: list[Content],
) -> None:
    last = written(history)[-1]
    assert msgspec.json.decode(msgspec.json.encode(last), type=Version) == last


# ---- who was on the hub --------------------------------------------------------------------------


@given(histories)
def test_the_directory_remembers_every_client_removed_from_a_vhost_and_its_queues(
    history: list[Content],
) -> None:
    """A former client is kept until the caller passes it to `next_version` as `gone`."""
    last = written(history)[-1]
    for vhost in VHOSTS:
        ever = {
            client.id for content in history for client in content.clients if client.is_on(vhost)
        }
        here = [client for client in history[-1].clients if client.is_on(vhost)]
        directory = last.directories("fr.health.hub")[vhost]
        assert set(directory.clients) == set(here)
        assert directory.removed & ever == ever - {client.id for client in history[-1].clients}
        assert all(directory.owners.get(client_id) is not None for client_id in ever)
        known = [*here, *(former.client for former in last.former if former.client.is_on(vhost))]
        ever_known = [each for content in history for each in content.clients]
        ever_on_vhost = [each for each in ever_known if each.is_on(vhost)]
        queues = {inbox for each in ever_on_vhost for inbox in each.inboxes}
        assert queues == {inbox for client in known for inbox in client.inboxes}


# ---- changes for people --------------------------------------------------------------------------


def test_the_directory_diff_shows_reordered_rules_as_well_as_an_added_rule() -> None:
    """The order of the rules matters, because the first matching rule decides."""
    before, after = (
        Content((), SharingPolicy(rule=rules))
        for rules in ((NO, YES), (YES, NO, SharingRule("x", True)))
    )
    assert changes(before, after) == ("+ rule x", "~ order of the rules")
    assert changes(after, before) == ("- rule x", "~ order of the rules")


@given(contents, contents)
def test_the_directory_diff_is_empty_exactly_when_no_entry_changed(
    before: Content, after: Content
) -> None:
    """Reordering clients is not a change. Reordering rules is, because the first match decides."""
    same = before.entries() == after.entries()
    assert (changes(before, after) == ()) == same
