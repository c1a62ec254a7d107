"""A login returns only to a page of this site."""

import pytest

from web.shared.login import FIRST_PAGE, page_after_login


@pytest.mark.parametrize(
    "asked", ["/exploitation/messages?q=%C3%89vreux+a&state=refused", "/c/a%40v/m/a_1", "/verifier"]
)
def test_a_login_returns_to_the_page_that_was_asked_for(asked: str) -> None:
    assert page_after_login(asked) == asked


@pytest.mark.parametrize(
    "asked",
    [
        *("", "/", "/login", "/api/me", "/é", "/a\r\nSet-Cookie: a=b", "/" + "%" * 1001),
        *("https://a.invalid/", "//a.invalid", "/\\a.invalid", "/\t/a.invalid", "@a.invalid"),
        *(".a.invalid", "javascript:alert(1)"),
    ],
)
def test_a_login_returns_to_the_first_page_instead_of_any_other_address(asked: str) -> None:
    assert page_after_login(asked) == FIRST_PAGE
