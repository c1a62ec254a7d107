"""Chooses the examples of the tests that use chance.

In an ordinary run, a test gets the same examples every time, whichever tests run with it: a rare
find must not refuse an unrelated change, and a failure must repeat when its test runs alone.
`--nightly` tries new examples, and more of them.
"""

import os
import secrets
from random import Random
from typing import Final

import hypothesis
import pytest
from hypothesis import core
from hypothesis.internal.conjecture import providers
from hypothesis.internal.constants_ast import Constants

EXAMPLES: Final = 50
NIGHTLY_FACTOR: Final = 20

_nightly_seed: str | None = None


def configure(config: pytest.Config) -> None:
    """Set up Hypothesis and `chance`. Call this before the first test module is imported."""
    global _nightly_seed
    is_nightly = config.getoption("--nightly")
    if is_nightly:
        _nightly_seed = os.environ.get("PYTHONHASHSEED") or secrets.token_hex()
        core.global_force_seed = chance("hypothesis").getrandbits(64)
    else:
        # Hypothesis also draws the literals of all our modules that are imported, so the examples
        # would depend on the other tests of the process. It has no setting for this.
        providers._get_local_constants = Constants

    # `./hubex test` fixes the order of sets for the processes that run tests. The routers that a
    # test starts must not inherit that: in production, `hash` differs from worker to worker.
    starts_xdist_workers = config.getoption("numprocesses", None)
    if not starts_xdist_workers:
        os.environ.pop("PYTHONHASHSEED", None)

    hypothesis.settings.register_profile(
        "hubex",
        max_examples=examples(EXAMPLES),
        derandomize=not is_nightly,
        # Limits on time would only measure how busy the machine is.
        deadline=None,
        suppress_health_check=[hypothesis.HealthCheck.too_slow],
        print_blob=True,
    )
    hypothesis.settings.load_profile("hubex")


def examples(count: int) -> int:
    """Return `max_examples` for a property test that tries `count` examples in an ordinary run."""
    return count if _nightly_seed is None else count * NIGHTLY_FACTOR


def chance(seed: int | str) -> Random:
    """Return `Random(seed)`, or in a nightly run a generator that also depends on the run's seed.

    Use it for the inputs of a test that does not use Hypothesis, and must pass for every seed.
    """
    return Random(seed if _nightly_seed is None else f"{_nightly_seed} {seed}")
