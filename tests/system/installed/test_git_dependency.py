"""An application depends on Orderwright in the documented form, with the pip of the system's Python."""

import os
import subprocess
import sysconfig

import pytest

from tests.kit.docs.page import Page
from tests.kit.paths import ROOT

SYSTEM_PYTHON = "/usr/bin/python3"


@pytest.mark.night
@pytest.mark.skipif(
    not (ROOT / ".git").exists() and os.environ.get("CI") != "true", reason="this copy has no Git history"
)
def test_the_system_pip_installs_the_documented_requirement(tmp_path):
    """To stay offline, the build backend and the dependencies come from the test environment."""
    [requirement] = [text for text in Page("docs/how-to/python-client.md").blocks("text") if "git+" in text]
    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True).strip()
    url = ROOT.as_uri().replace("file://", "file://localhost")  # pip 23 refuses a URL without a host
    requirement = requirement.replace("https://YOUR-HOST/orderwright.git", url).replace("COMMIT", commit)
    (tmp_path / "requirements.txt").write_text(requirement)
    if subprocess.run([SYSTEM_PYTHON, "-m", "venv", "venv"], cwd=tmp_path, check=False).returncode:
        pytest.skip("the system's Python cannot create a virtual environment")
    [site_packages] = tmp_path.glob("venv/lib/*/site-packages")
    if not sysconfig.get_path("purelib").endswith(f"{site_packages.parent.name}/site-packages"):
        pytest.skip("the test environment's packages are for another Python version")
    (site_packages / "dependencies.pth").write_text(sysconfig.get_path("purelib"))

    def run(*command):
        return subprocess.check_output(command, cwd=tmp_path, env={"PATH": os.environ["PATH"]}, text=True, timeout=120)

    options = ["--no-index", "--no-deps", "--no-build-isolation", "--no-compile", "--ignore-installed"]
    run("venv/bin/pip", "install", *options, "--requirement", "requirements.txt")
    program = "import orderwright; from orderwright import Client; print(orderwright.__file__)"
    assert run("venv/bin/python", "-c", program).startswith(str(site_packages))
