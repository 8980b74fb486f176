"""Extract and run an earlier release from the Git history."""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.kit.paths import ROOT
from tests.kit.program import ProcessResult, Program, assert_no_traceback

FIRST_RELEASE = "864e6a2"
SECOND_RELEASE = "8a9f0ee"
RELEASE_0_3_0 = "9ee25b51"
STORED_FORMATS = {
    1: FIRST_RELEASE,
    2: "dad5d8c",
    3: "72b402f",
    4: "22fd32a",
    5: "f28bbc5",
    6: "ecb2787d",
    7: "ca40add4",
    14: "a7be917a",
}
"""A commit that writes each released format in the table of CONTRIBUTING.md."""


def unpack(commit: str, folder: Path) -> None:
    """Extract a commit's files. Raise `LookupError` if this clone does not contain the commit."""
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode != 0:
        raise LookupError(f"commit {commit} is not in the history here: {archive.stderr.decode().strip()}")
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "--extract", "--directory", folder], input=archive.stdout, check=True)


def checkout_release(commit: str, folder: Path, environment: Mapping[str, str]) -> Program:
    """Return the release's CLI. If this clone does not contain the commit, skip the test, or fail in CI."""
    source, work = folder / "source", folder / "work"
    work.mkdir(parents=True)
    try:
        unpack(commit, source)
    except LookupError as error:
        if os.environ.get("CI") == "true":
            pytest.fail(f"{error}; run `git fetch --unshallow`")
        pytest.skip(str(error))
    path, package = (source, "workers") if commit == FIRST_RELEASE else (source / "src", "orderwright")
    return Program(work, {"PYTHONPATH": str(path), **environment}, command=[sys.executable, "-m", package])


@contextmanager
def command_server(release: Program) -> Iterator[Callable[..., ProcessResult]]:
    """Yield a faster `release.call` for 0.3.0, whose interpreter needs longer to start than most commands need to run."""
    script = Path(__file__).with_name("command_server.py")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, script], cwd=release.folder, env=release.environment, **pipes) as server:

        def call(*arguments: str) -> ProcessResult:
            print(json.dumps(arguments), file=server.stdin, flush=True)
            code = int(server.stdout.readline())
            out, err = ((release.folder / name).read_text(encoding="utf-8") for name in ("out", "err"))
            return assert_no_traceback(ProcessResult(code, out, err))

        yield call
