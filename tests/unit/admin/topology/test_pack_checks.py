"""Tests when a pack on trial stops `topology apply`, and when it only gives a warning."""

from pathlib import Path

import pytest

from admin.topology.pack_checks import TRIAL_FORMAT, check_packs, new_trials, old_router_faults
from router.core.directory.version import Content
from router.core.directory.vhosts import HEALTH, Vhost
from router.directory.release import RouterRelease, own_release
from router.settings.pack_cache import PackCache, pack_digest
from tests.support.perimeter import with_new_model


def directory(trial_pack: str = "", pack: str = "v3") -> Content:
    return Content(vhosts=(Vhost("v", pack, HEALTH, trial_pack=trial_pack),))


def test_a_trial_pack_has_its_digest_stored_and_adds_no_model_to_the_hub(tmp_path: Path) -> None:
    with_new_model(tmp_path, [])
    packs = check_packs(PackCache(tmp_path), directory("next"), directory(), {})
    assert packs.digests["next"] == pack_digest(tmp_path / "next")
    assert (list(packs.manifests), packs.faults, packs.warnings) == (["v3"], (), ())


@pytest.mark.parametrize(
    ("stored", "wanted", "fault"),
    [
        (Content(), directory("absent"), "does not load on this machine: model pack 'absent'"),
        (directory("other"), directory("absent"), "does not load on this machine"),
        (directory(), directory("v2"), "'v2' is of the generation v2, and its pack 'v3' of v3"),
        (directory("v2", "v2"), directory("v2"), "'v2' is of the generation v2"),
    ],
)
def test_a_new_trial_is_refused_if_its_pack_is_missing_or_of_another_generation(
    tmp_path: Path, stored: Content, wanted: Content, fault: str
) -> None:
    (found,) = check_packs(PackCache(tmp_path), wanted, stored, {}).faults
    assert str(found).startswith(f"vhost v: its trial_pack {fault}")


def test_a_missing_trial_pack_that_is_in_force_is_a_warning_and_keeps_its_digest(
    tmp_path: Path,
) -> None:
    packs = check_packs(
        PackCache(tmp_path), directory("absent"), directory("absent"), {"absent": "1234"}
    )
    assert (packs.faults, packs.digests["absent"]) == ((), "1234")
    (warning,) = packs.warnings
    assert warning.startswith("warning: vhost v: its trial_pack does not load on this machine")


def test_a_trial_pack_that_has_become_the_pack_is_no_error(tmp_path: Path) -> None:
    packs = check_packs(PackCache(tmp_path), directory("v3"), directory(), {})
    assert (list(packs.digests), packs.faults, packs.warnings) == (["v3"], (), ())


def test_a_new_trial_pack_is_refused_while_a_router_runs_that_cannot_read_the_key() -> None:
    old = RouterRelease("modules", TRIAL_FORMAT - 1)
    trials = new_trials(directory("v3"), directory())
    (fault,) = old_router_faults(trials, {old, own_release()})
    assert fault.startswith("vhost v: a running router is too old")
    assert list(old_router_faults(trials, {own_release()})) == []
    assert new_trials(directory("v3"), directory("v3")) == []
