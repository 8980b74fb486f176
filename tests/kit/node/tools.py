"""Install the npm packages that tests use, in the versions of `package-lock.json`."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

REQUIRE_NODE = "ORDERWRIGHT_TEST_REQUIRE_NODE"


def install_node_tools(directory: Path) -> Path:
    """Install the packages in `directory`, and return the directory of their programs. Skip the test without npm."""
    if not shutil.which("npm"):
        if os.environ.get(REQUIRE_NODE) == "1":
            pytest.fail(f"npm is not installed, but {REQUIRE_NODE}=1", pytrace=False)
        pytest.skip("npm is not installed (Debian: apt install npm)")
    for name in ("package.json", "package-lock.json"):
        shutil.copy(Path(__file__).with_name(name), directory)
    command = ["npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund", "--omit=optional"]
    result = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return directory / "node_modules" / ".bin"
