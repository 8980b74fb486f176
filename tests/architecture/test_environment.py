"""What the tests stand on: their groups, the locked packages, and one module for each file."""

import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


@pytest.mark.xdist_group("together")
def test_tests_of_one_group_are_given_to_one_process(request: pytest.FixtureRequest) -> None:
    """By their names: pytest-xdist adds the group, and some versions of pytest do not hear of it."""
    if not request.config.getoption("loadgroup", default=False):
        pytest.skip("not in one of several processes (--dist loadgroup)")
    assert request.node.nodeid.endswith("@together")


def test_the_locks_hold_whatever_their_packages_need() -> None:
    """They are installed without looking for dependencies."""
    check = [sys.executable, "-m", "pip", "check"]
    if find_spec("pip") is None:
        check = ["uv", "pip", "check", "--python", sys.executable]
    seen = subprocess.run(check, capture_output=True, text=True, check=False, timeout=60)
    assert seen.returncode == 0, seen.stdout + seen.stderr


def test_no_module_is_loaded_under_two_names() -> None:
    """The short names lead to the same modules, also where the folders themselves are on the import path."""
    program = """
import importlib, os, pkgutil, sys
import orderwright, domain.errors, infrastructure.intake, workers.intake, workers.producer
for found in pkgutil.walk_packages(orderwright.__path__, "orderwright."):
    importlib.import_module(found.name)
loaded = [one for name, one in list(sys.modules.items()) if name not in ("domain", "infrastructure", "workers")]
files = [os.path.realpath(one.__file__) for one in loaded if getattr(one, "__file__", None)]
ours = [file for file in files if file.startswith(os.getcwd() + os.sep) and ".venv" not in file]
ours = [file for file in ours if "former_names" not in file]  # aliases define nothing
print(len(ours), *{file for file in ours if ours.count(file) > 1})
"""
    seen = subprocess.run(
        [sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, timeout=60, check=True
    )
    number, *twice = seen.stdout.split()
    assert int(number) > 300
    assert twice == []
