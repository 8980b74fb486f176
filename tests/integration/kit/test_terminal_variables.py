"""The colors and width of the terminal that runs pytest do not affect the tests."""

import os
import subprocess
import sys

from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app
from tests.kit.paths import ROOT


def test_help_has_no_colors_and_is_not_narrow():
    output = CliRunner().invoke(app, ["submit", "--help"]).output
    assert "\x1b" not in output
    assert max(map(len, output.splitlines())) > 40


def test_the_help_test_passes_on_github_with_forced_colors_and_a_narrow_terminal():
    colors = dict.fromkeys(("GITHUB_ACTIONS", "FORCE_COLOR", "PY_COLORS", "TTY_COMPATIBLE"), "1")
    environment = os.environ | colors | {"TERM": "xterm", "COLUMNS": "40", "TERMINAL_WIDTH": "40"}
    command = [sys.executable, "-m", "pytest", "-n", "0", f"{__file__}::test_help_has_no_colors_and_is_not_narrow"]
    result = subprocess.run(
        command, cwd=ROOT, env=environment, capture_output=True, text=True, timeout=120, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
