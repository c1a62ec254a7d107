"""Tests when an invitation to the web UI, and the cookies made from it, stop working."""

from contextlib import closing
from pathlib import Path

import pytest

from tests.support.pages import expire_invitations
from web.shared import access as access_module
from web.shared.access import Access

A, S = "fr.health.samu050", "fr.fire.sdis50"
DAY_SECONDS = 86_400


def test_a_web_ui_invitation_and_its_cookies_expire_after_seven_days(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    access, now = Access(tmp_path / "access"), 1_791_000_000.0
    monkeypatch.setattr(access_module.time, "time", lambda: now)
    token = access.invite("essai", (S,), is_operator=False)
    cookie = access.enter(token)
    assert cookie is not None
    now += 7 * DAY_SECONDS - 1
    assert access.guest(cookie) is not None and access.enter(token) is not None
    now += 2
    assert access.guest(cookie) is None and access.enter(token) is None and access.guests() == []
    access.close()


@pytest.mark.parametrize("how", ["expired", "revoked"])
def test_an_old_cookie_is_not_valid_for_a_new_web_ui_user_of_the_same_name(
    tmp_path: Path, how: str
) -> None:
    with closing(Access(tmp_path / "access")) as access:
        cookie = access.enter(access.invite("essai", (S,), is_operator=False))
        assert cookie is not None
        if how == "expired":
            expire_invitations(tmp_path / "access")
        else:
            access.revoke("essai")
        assert access.guests() == []
        access.invite("essai", (A,), is_operator=True)
        assert access.guest(cookie) is None
