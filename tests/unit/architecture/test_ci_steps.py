"""The GitHub workflow, `.ci/run`, the Makefile and the package metadata agree."""

import re
import subprocess
import tomllib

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
    assert listed == {job: steps_of(job) for job in JOBS.keys() - {"containers"}}


def test_every_step_is_a_make_target() -> None:
    targets = re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(encoding="utf-8"), re.MULTILINE)
    assert steps_of("commit") | steps_of("nightly") <= set(targets)


def test_the_workflow_tests_every_supported_python_version() -> None:
    classifiers = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["classifiers"]
    supported = re.findall(r"Python :: (3\.\d+)", "\n".join(classifiers))
    assert JOBS["commit"]["strategy"]["matrix"]["python"] == supported
