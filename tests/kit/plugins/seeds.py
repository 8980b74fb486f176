"""Set one random seed for the test order, the `random` module, Hypothesis and the simulation.

It is fixed by default.
"""

import os
import secrets

import pytest
from hypothesis import HealthCheck, settings

VARIABLE = "ORDERWRIGHT_TEST_SEED"
DEFAULT = 1


def run_seed() -> int:
    """A random seed is stored in the environment, so that all xdist workers use the same one."""
    value = os.environ.get(VARIABLE) or str(DEFAULT)
    if value == "random":
        value = os.environ[VARIABLE] = str(secrets.randbelow(10**9))
    if not value.isdecimal():
        raise pytest.UsageError(f"{VARIABLE} is {value!r}; use a non-negative integer or 'random'")
    return int(value)


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    seed = run_seed()
    if getattr(config.option, "randomly_seed", None) == "default":
        config.option.randomly_seed = seed
    if seed != DEFAULT and config.option.hypothesis_seed is None:
        config.option.hypothesis_seed = str(seed)
    for name, examples in (("quick", 30), ("thorough", 1000)):
        settings.register_profile(
            name,
            max_examples=examples,
            derandomize=config.option.hypothesis_seed is None,
            database=None,
            deadline=None,
            print_blob=True,
            suppress_health_check=[HealthCheck.too_slow],
        )
    settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "quick"))


def pytest_report_header() -> str:
    return f"seed: {run_seed()} (repeat with SEED={run_seed()})"
