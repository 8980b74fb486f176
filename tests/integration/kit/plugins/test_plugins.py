"""Test this suite's pytest plugins by running pytest with each of them."""

import os
import subprocess
import sys

import pytest

from tests.kit.paths import ROOT

pytestmark = pytest.mark.night

TIMEOUT = """
import pytest
from tests.kit.waiting import await_that

@pytest.mark.process
@pytest.mark.xdist_group("servers")
def test_timeout():
    await_that(lambda: False, within_s=0)
"""
DRAWS = """
import random
from hypothesis import given, strategies

def test_random():
    print("drawn", random.random())

@given(strategies.integers())
def test_hypothesis(number):
    print("drawn", number)
"""


def run_pytest(folder, source, *arguments, seed="", file="test_sample.py"):
    (folder / file).parent.mkdir(parents=True, exist_ok=True)
    (folder / file).write_text(source)
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "--retry-list=retry", *arguments]
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "ORDERWRIGHT_TEST_SEED": seed}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False).stdout


def test_a_timeout_on_an_xdist_worker_is_listed_for_a_rerun(tmp_path):
    run_pytest(tmp_path, TIMEOUT, "-n1", "--dist=loadgroup")
    assert (tmp_path / "retry").read_text() == "test_sample.py::test_timeout\n"


@pytest.mark.parametrize("body", ["assert 1 == 2", "await_that(lambda: False, within_s=0)"])
def test_any_other_failure_prevents_all_reruns(tmp_path, body):
    assert "2 failed" in run_pytest(tmp_path, f"{TIMEOUT}\ndef test_other(): {body}")
    assert (tmp_path / "retry").read_text() == ""


def test_a_unit_test_cannot_get_a_database(tmp_path):
    output = run_pytest(tmp_path, "def test_it(database): pass", file="tests/unit/test_sample.py")
    assert "A unit test cannot use PostgreSQL" in output


def test_random_values_change_only_with_the_seed(tmp_path):
    def draws(seed):
        return [line for line in run_pytest(tmp_path, DRAWS, "-s", seed=seed).splitlines() if "drawn" in line]

    assert draws("") == draws("") != draws("7") == draws("7")
