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


def run_pytest(folder, source, *arguments, seed="", file="test_sample.py", stderr=None):
    (folder / file).parent.mkdir(parents=True, exist_ok=True)
    (folder / file).write_text(source)
    command = [sys.executable, "-m", "pytest", "-p", "tests.conftest", "--retry-list=retry", *arguments]
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "ORDERWRIGHT_TEST_SEED": seed}
    streams = {"stdout": subprocess.PIPE, "stderr": stderr}
    return subprocess.run(command, cwd=folder, env=environment, text=True, check=False, **streams).stdout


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


@pytest.mark.parametrize("processes", ["-n0", "-n1"])
def test_a_failure_prints_before_the_next_test_runs(tmp_path, processes, monkeypatch):
    monkeypatch.delenv("PYTEST_XDIST_WORKER", raising=False)
    source = """
from pathlib import Path
from tests.kit.waiting import await_that

def test_first():
    assert 1 == 2

def test_second():
    await_that(lambda: "assert 1 == 2" in Path("errors").read_text())
"""
    with (tmp_path / "errors").open("w") as errors:
        assert "1 failed, 1 passed" in run_pytest(tmp_path, source, processes, "-pno:randomly", stderr=errors)
    assert (tmp_path / "errors").read_text().count("Failed: test_sample.py::test_first") == 1
