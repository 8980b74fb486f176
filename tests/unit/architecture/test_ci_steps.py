"""The GitHub workflow, `.ci/run`, the Makefile and the package metadata agree."""

import os
import re
import shutil
import subprocess
import tomllib

import pytest
import yaml

from tests.kit.paths import ROOT

JOBS = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_text(encoding="utf-8"))["jobs"]


def steps_of(job: str) -> set[str]:
    matrix = JOBS[job]["strategy"]["matrix"]
    lines = matrix["steps"] + [entry["steps"] for entry in matrix.get("include", [])]
    return set(" ".join(lines).split())


def test_an_unknown_step_is_refused_with_the_steps_that_the_workflow_runs() -> None:
    command = ["bash", str(ROOT / ".ci/run"), "--help"]  # a source ZIP can lack the permission to execute
    result = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 2
    listed = {job: set(names.split()) for job, names in re.findall(r"(\w+) steps: (.*)", result.stderr)}
    assert listed == {job: steps_of(job) for job in JOBS.keys() - {"containers", "macos"}}


def run_ci(directory, steps, failing):
    """Run a copy of `.ci/run` whose `make` only records its target, and which finds that nothing needs installing."""
    shutil.copytree(ROOT / ".ci", directory / ".ci")
    stubs = {
        ".ci/like-container": 'exec "$@"',
        "bin/make": f'echo "$1 $(ulimit -n) $HTTP_PROXY" >>"{directory}/made"; [[ " {failing} " != *" $1 "* ]]',
        "bin/id": "echo 1000",  # the script then installs packages through the stub of sudo
        **{f"bin/{name}": "cat >/dev/null" for name in ("python", "sudo", "uv")},
    }
    (directory / "bin").mkdir()
    for name, script in stubs.items():
        (directory / name).write_text(f"#!/usr/bin/env bash\n{script}\n", encoding="utf-8")
        (directory / name).chmod(0o755)
    environment = {"PATH": f"{directory / 'bin'}:{os.environ['PATH']}", "PYTHON": "python"}
    command = ["bash", str(directory / ".ci/run"), *steps]
    result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    made = {name: rest for name, *rest in map(str.split, (directory / "made").read_text("utf-8").splitlines())}
    return result, made


@pytest.mark.slow  # the script needs the tools of Debian
@pytest.mark.parametrize("failing", ["", "check", "demo", "test", "test-slow", "chaos", "docs chaos bench-counts"])
def test_ci_runs_every_step_and_ends_with_those_that_failed(tmp_path, failing) -> None:
    result, made = run_ci(tmp_path, [], failing)
    assert steps_of("commit") <= made.keys(), result.stderr
    assert result.returncode == (1 if failing else 0)
    assert result.stdout.endswith(f"== failed: {failing}\n") is bool(failing)
    assert made["test"] == ["256", "http://127.0.0.1:9"]
    assert len(made["venv-test"]) == len(made["test-slow"]) == 1  # no proxy


@pytest.mark.slow
def test_a_named_step_runs_after_a_failed_one(tmp_path) -> None:
    result, made = run_ci(tmp_path, ["check", "docs"], "check")
    assert (result.returncode, list(made)) == (1, ["venv-dev", "check", "docs"])


def test_every_step_is_a_make_target() -> None:
    targets = re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(encoding="utf-8"), re.MULTILINE)
    assert steps_of("commit") | steps_of("nightly") <= set(targets)


def test_the_workflow_tests_every_supported_python_version() -> None:
    classifiers = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["classifiers"]
    supported = re.findall(r"Python :: (3\.\d+)", "\n".join(classifiers))
    assert JOBS["commit"]["strategy"]["matrix"]["python"] == supported
