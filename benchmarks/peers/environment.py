"""Install each compared system with Orderwright in its own virtual environment, independent of our lock files."""

import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parent.parent.parent
HOME = ROOT / ".venv" / "peers"  # `make clean` removes it


def python_with(package: str) -> Path:
    """Return the environment's Python. Rebuild it with the package's latest release if pyproject.toml has changed."""
    directory = HOME / package
    python, stamp, pyproject = (
        directory / "bin" / "python",
        directory / "made-for",
        (ROOT / "pyproject.toml").read_bytes(),
    )
    if not stamp.exists() or stamp.read_bytes() != pyproject:
        sys.stderr.write(f"installing {package} into {directory}\n")
        subprocess.run([sys.executable, "-m", "venv", "--clear", directory], check=True)
        install = [python, "-m", "pip", "install", "-qq", "--disable-pip-version-check", "--no-input"]
        subprocess.run([*install, "--editable", ROOT, package], check=True)
        stamp.write_bytes(pyproject)
    return python


def version_of(package: str) -> str:
    code = f"from importlib.metadata import version; print(version('{package}'))"
    return subprocess.run([python_with(package), "-c", code], check=True, capture_output=True, text=True).stdout.strip()
