import pytest

from admin.parked.formatting import HEADING, details, history, moment, row
from admin.parked.message import Parked

PARKED = Parked(
    id="0123456789ab",
    vhost="v",
    client="fr.health.a",
    reason="inbox_full",
    reference="fr.health.a_1",
    history="1700000000000 nacked;",
    origin="client",
    parked_at_ms=1_700_000_000_000,
    first_seen_ms=1_699_999_999_000,
    attempt=3,
    expires_at_ms=0,
    content_type="application/json",
    body_bytes=3312,
    body_sha256="f" * 64,
)


def test_the_columns_of_the_parked_list_match_their_headings() -> None:
    cells = dict(zip(HEADING, row(PARKED), strict=True))
    assert (cells["ID"], cells["BYTES"], cells["PARKED (UTC)"]) == (
        "0123456789ab",
        "3312",
        "2023-11-14 22:13:20Z",
    )


def test_control_characters_in_a_parked_message_cannot_forge_output_lines() -> None:
    values = (getattr(PARKED, name) for name in PARKED.__struct_fields__[1:])  # the id is ours
    forged = Parked(
        PARKED.id, *("a\nb\x1b[2J" if isinstance(value, str) else value for value in values)
    )
    assert "".join(row(forged)).isprintable()
    assert len(details(forged).splitlines()) == len(details(PARKED).splitlines())


def test_parked_message_details_show_history_expiry_size_and_hash() -> None:
    text = details(PARKED)
    assert "history         2023-11-14 22:13:20Z nacked" in text
    assert "kept until      24 h after it was parked" in text
    assert "3312 bytes, SHA-256 fff" in text


@pytest.mark.parametrize(
    ("ms", "text"),
    [(0, "?"), (-1, "?"), (10**18, "?"), (1_700_000_000_000, "2023-11-14 22:13:20Z")],
)
def test_a_parked_timestamp_is_shown_as_a_utc_date_or_as_a_question_mark_if_out_of_range(
    ms: int, text: str
) -> None:
    assert moment(ms) == text


def test_malformed_history_entries_of_a_parked_message_are_shown_unchanged() -> None:
    assert history("") == ""
    assert history("broken 12;1700000000000 x;34") == "broken 12; 2023-11-14 22:13:20Z x; 34"
