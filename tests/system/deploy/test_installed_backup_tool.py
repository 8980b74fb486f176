"""The backup tool is installed outside the releases, so it must check the keys with whichever release is current."""

import os
import re
import subprocess
import sys

import pytest

from orderwright.infrastructure.encryption.master_key import MasterKeys
from tests.kit.paths import ROOT
from tests.system.upgrade.releases import PREVIOUS_RELEASE, checkout_release

KEY = "0123456789abcdef" * 3
OTHER_KEY = "fedcba9876543210" * 3
TOOL = ROOT / "deploy/server"
CHECK_KEYS = """
import sys
from pathlib import Path
from orderwright_backup import keys

keys.SETTINGS = Path(sys.argv[1])
keys.RELEASE_PYTHON = sys.executable
keys.query = lambda *_: sys.stdin.read()
keys.check_master_key(Path())
"""


def row(*master_keys, owner="customer|1"):
    masters = MasterKeys(master_keys)
    return f"{masters.current}|{masters.wrap(os.urandom(32), 'customer|1').hex()}|{owner}\n"


def check_keys(tool, settings, rows):
    """Run the rehearsal's check of the master key with this checkout as the current release."""
    command = [sys.executable, "-B", "-c", CHECK_KEYS, settings]
    return subprocess.run(command, cwd=tool, input=rows, capture_output=True, text=True, check=False)


def install_tool(checkout, directory):
    """Run the last part of the checkout's `release.sh`, which installs the tool."""
    _, _, script = (checkout / "deploy/release.sh").read_text().partition("scripts=/usr/local/lib/orderwright\n")
    (directory / "sbin").mkdir(exist_ok=True)
    script = script.replace("/usr/local/", f"{directory}/")
    environment = {**os.environ, "scripts": str(directory / "lib")}
    subprocess.run(["sh", "-ec", script], cwd=checkout, env=environment, check=True)
    return directory / "lib"


def modules(tool):
    return {path.name: path.read_bytes() for path in tool.glob("orderwright_backup/*.py")}


def test_the_tool_imports_nothing_from_a_release():
    imports_release = re.compile(r"^ *(from|import) orderwright\b", re.MULTILINE)
    assert [path.name for path in TOOL.rglob("*.py") if imports_release.search(path.read_text())] == []


@pytest.mark.parametrize(
    ("ending", "encoding"), [("", "utf-8"), ("\n", "utf-8"), ("\r\n", "utf-8-sig"), ("\r\n", "utf-16")]
)
def test_the_tool_decrypts_what_the_product_encrypts(tmp_path, ending, encoding):
    (tmp_path / "master_key").write_bytes((KEY + ending).encode(encoding))
    (tmp_path / "previous_master_key").write_text(OTHER_KEY)
    result = check_keys(TOOL, tmp_path, row(KEY) + row(OTHER_KEY) + row())
    assert result.returncode == 0, result.stderr


@pytest.mark.parametrize(
    ("saved", "owner", "named"),
    [
        (OTHER_KEY.encode(), "customer|1", MasterKeys([KEY]).current),
        (KEY.encode(), "customer|2", "customer|2"),
        (f"{KEY}\n{KEY}".encode(), "customer|1", "master_key: "),
        (b"\xff" + KEY.encode(), "customer|1", "master_key: "),
    ],
    ids=["wrong key", "damaged row", "two lines", "not text"],
)
def test_the_tool_names_what_it_cannot_decrypt_and_prints_no_key(tmp_path, saved, owner, named):
    (tmp_path / "master_key").write_bytes(saved)
    result = check_keys(TOOL, tmp_path, row(KEY) + row(KEY, owner=owner))
    assert (result.returncode, result.stdout) == (1, "")
    assert named in result.stderr.splitlines()[0]
    assert KEY not in result.stderr
    assert OTHER_KEY not in result.stderr


@pytest.mark.skipif(sys.platform != "linux", reason="release.sh needs GNU coreutils")
def test_installing_this_release_replaces_the_tool_of_the_previous_one(tmp_path):
    """`upgrade.sh` runs `release.sh` before it switches the release."""
    old = checkout_release(PREVIOUS_RELEASE, tmp_path, {}).source
    tool = install_tool(old, tmp_path)
    (tmp_path / "master_key").write_text(KEY)
    install_tool(ROOT, tmp_path)
    assert modules(tool).items() >= modules(TOOL).items()
    assert check_keys(tool, tmp_path, row(KEY)).returncode == 0
    assert check_keys(tool, tmp_path, row(OTHER_KEY)).returncode == 1
