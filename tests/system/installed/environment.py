"""An empty virtual environment for installation tests. Third-party packages come from the test environment."""

import os
import subprocess
import sys
import sysconfig
import venv
import zipfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path

LAYERS = ("application", "domain", "entrypoints", "infrastructure", "migrations", "workers")


class Environment:
    """A virtual environment. `folder` is the default working directory for `run`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder / "empty"
        self.folder.mkdir(parents=True)
        self._root = folder / "venv"
        venv.create(self._root, symlinks=True)
        self._python = str(self._root / "bin" / "python")

    def install(self, package: str | Path) -> None:
        """Install a package offline, without its dependencies. The test environment provides the build backend."""
        options = ["--no-deps", "--no-index", "--no-build-isolation"]
        if find_spec("pip"):
            options.append("--ignore-installed")  # pip also sees the test environment's Orderwright
        self._pip("install", *options, str(package), variables=_variables(_test_site_packages()))

    def uninstall(self, name: str) -> None:
        self._pip("uninstall", *([] if find_spec("pip") is None else ["--yes"]), name)

    def run(self, program: str, *arguments: str, at: Path | None = None, within_s: float = 60) -> str:
        """Run a program with its working directory on the import path, assert success and return its stdout."""
        result = subprocess.run(
            [str(self._root / "bin" / program), *arguments],
            cwd=at or self.folder,
            env=_variables(".", _test_site_packages()),
            capture_output=True,
            text=True,
            timeout=within_s,
            check=False,
        )
        assert result.returncode == 0, result.stdout[-3000:] + result.stderr[-5000:]
        return result.stdout

    @contextmanager
    def running(self, program: str, *arguments: str, at: Path) -> Iterator[None]:
        """Run a program in the background for the duration of the block."""
        command = [str(self._root / "bin" / program), *arguments]
        with subprocess.Popen(command, cwd=at, env=_variables(_test_site_packages())) as process:
            try:
                yield
            finally:
                process.terminate()

    def _pip(self, command: str, *arguments: str, variables: Mapping[str, str] | None = None) -> None:
        pip = [sys.executable, "-m", "pip", "--python", self._python, "--disable-pip-version-check", command]
        uv = ["uv", "pip", command, "--python", self._python]
        installer = uv if find_spec("pip") is None else pip
        subprocess.run([*installer, "--quiet", *arguments], env=variables, check=True, timeout=120)


def write(folder: Path, files: Mapping[str, str]) -> Path:
    """Write a project's files, given as a mapping from path to content."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text, encoding="utf-8")
    return folder


def packaged_files(wheel: Path) -> dict[str, int]:
    """Return the checksum of each file of a wheel, except its metadata."""
    with zipfile.ZipFile(wheel) as archive:
        return {file.filename: file.CRC for file in archive.infolist() if ".dist-info/" not in file.filename}


def without_settings() -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if not name.startswith(("ORDERWRIGHT_", "DATABASE_URL"))}


def _variables(*import_path: str) -> dict[str, str]:
    return {**without_settings(), "PYTHONPATH": os.pathsep.join(import_path), "COLUMNS": "200"}


def _test_site_packages() -> str:
    """Return the test environment's site-packages. On PYTHONPATH it does not expose the editable install."""
    return sysconfig.get_path("purelib")
