"""When the operator hears that a block is not recorded yet."""

import pytest

from admin.topology import block_warning
from admin.topology.block_warning import BlockWarning
from router.core.directory.version import NotPossible
from tests.support.waiting import PATIENCE_SECONDS, wait_until


def test_a_slow_step_of_a_block_warns_while_it_still_runs_and_not_again_when_it_fails(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(block_warning, "WARN_AFTER_SECONDS", 0.01)
    said: list[str] = []
    with pytest.raises(TimeoutError), BlockWarning("a", said.append).shown_if_slow_or_failed():
        wait_until("the warning is shown", lambda: said)
        raise TimeoutError
    assert len(said) == 1


def test_a_block_of_a_client_that_the_directory_lacks_does_not_warn(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(block_warning, "WARN_AFTER_SECONDS", PATIENCE_SECONDS)
    said: list[str] = []
    with pytest.raises(NotPossible), BlockWarning("a", said.append).shown_if_slow_or_failed():
        raise NotPossible("no such client")
    assert said == []
