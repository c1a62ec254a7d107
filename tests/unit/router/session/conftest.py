import pytest

from tests.unit.router.session.stage import Stage


@pytest.fixture
def stage() -> Stage:
    """A flow with one pipeline."""
    made = Stage()
    made.pipeline()
    return made
