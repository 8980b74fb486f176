"""Disposable Linux sandbox for running the installation guide as root, on an in-memory overlay of the host's files.

It has its own processes, network and user accounts, so PostgreSQL's default port and directories are free and nothing
remains afterward. It does not run systemd: `systemctl` and `sudo` are fakes.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path
from types import TracebackType
from typing import Self

from tests.kit.paths import ROOT

FAKE_SYSTEMCTL = Path(__file__).parent / "fake_systemctl.py"
REQUIRED_PROGRAMS = (
    "setpriv",
    "unshare",
    "nsenter",
    "ip",
    "runuser",
    "pg_backupcluster",
    "systemd-analyze",
    "caddy",
    "rsync",
)
NAMESPACES = (
    *("setpriv", "--pdeathsig=KILL"),  # the sandbox exits with its parent
    *("unshare", "--mount", "--pid", "--net", "--ipc", "--fork", "--kill-child"),
)
SETUP_SCRIPT = """
umask 022
mount -t tmpfs -o mode=755 tmpfs "$1"
cd "$1"
mkdir changed work root checkout-changed checkout-work
mount -t overlay -o "lowerdir=/,upperdir=changed,workdir=work" overlay root
cd root
mount --rbind /dev dev
mount -t proc proc proc
mount -t tmpfs -o mode=755 tmpfs run
mkdir -p run/postgresql ".$2" var/lib/postgresql
chown postgres: run/postgresql
# The overlay of / omits a checkout on another file system. With a bind mount, chmod would change the host's files.
if [ ! -e ".$2/pyproject.toml" ]; then
    mount -t overlay -o "lowerdir=$2,upperdir=$1/checkout-changed,workdir=$1/checkout-work" overlay ".$2"
fi
ip link set lo up
echo ready
exec chroot . env --ignore-signal=CHLD sleep infinity
"""
SUDO = """#!/bin/sh
if [ "$1" = -u ] && [ "$3" = -g ]; then user=$2 group=$4; shift 4; exec runuser -u "$user" -g "$group" -- "$@"; fi
if [ "$1" = -u ]; then user=$2; shift 2; exec runuser -u "$user" -- "$@"; fi
exec "$@"
"""
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
ENVIRONMENT = {"PATH": PATH, "HOME": "/root", "LANG": "C.UTF-8", "NO_COLOR": "1"}


def unavailable_reason() -> str:
    """Return the reason why the sandbox cannot run here, or an empty string."""
    if os.geteuid() != 0:
        return "the sandbox requires root"
    missing = [name for name in REQUIRED_PROGRAMS if shutil.which(name, path=PATH) is None]
    if missing:
        return f"not installed: {', '.join(missing)} (Debian: apt install caddy postgresql rsync systemd)"
    probe = [*NAMESPACES, "mount", "-t", "tmpfs", "tmpfs", "/mnt"]
    if subprocess.run(probe, capture_output=True, check=False, timeout=10).returncode != 0:
        return "this system does not allow namespaces or mounts inside them"
    return ""


class Sandbox:
    """Context manager that runs a sandbox mounted at the given directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def __enter__(self) -> Self:
        build = ["sh", "-euc", SETUP_SCRIPT, "sh", str(self._directory), str(ROOT)]
        self._process = subprocess.Popen([*NAMESPACES, *build], stdout=subprocess.PIPE, text=True)
        try:
            self._set_up()
        except BaseException:
            self._close()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._close()

    def _close(self) -> None:
        self._process.kill()
        self._process.communicate(timeout=10)

    def _set_up(self) -> None:
        assert self._process.stdout is not None
        assert self._process.stdout.readline() == "ready\n", "the sandbox failed to start"
        (self._init_pid,) = Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text().split()
        for program in (ROOT, Path(sys.executable).resolve()):
            self.run_script(f"chmod o+x {' '.join(map(str, program.parents))}")  # let sandbox users run it
        # Only its owner may be able to read the checkout, as with mode 700. The overlay copies each file that changes.
        self.run_script(f"find {ROOT} -name .git -prune -o ! -perm -o=r -exec chmod o+rX {{}} +")
        self.write("/usr/local/bin/sudo", SUDO)
        self.write("/usr/bin/systemctl", f'#!/bin/sh\nexec {sys.executable} -I {FAKE_SYSTEMCTL} "$@"\n')

    @property
    def changed(self) -> Path:
        """The host path of the overlay directory with all files written in the sandbox, except those in /run."""
        return Path(f"/proc/{self._process.pid}/root{self._directory}/changed")

    def write(self, path: str, text: str) -> None:
        """Create an executable file."""
        self.run_script(f'cat >"{path}" && chmod 755 "{path}"', stdin=text)

    def command(self, script: str) -> list[str]:
        """Return the host's command that runs a shell script in the sandbox as root, with Debian's umask."""
        enter = ["nsenter", f"--target={self._init_pid}", "--all", "--root", "--wd"]
        return [*enter, "bash", "-euo", "pipefail", "-c", f"umask 022; {script}"]

    def run_script(self, script: str, *, stdin: str = "", within_s: float = 180, code: int = 0) -> str:
        """Run a shell script as root and return its output. Fail the test unless it exits with `code`."""
        result = subprocess.run(
            self.command(script),
            env=ENVIRONMENT,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=within_s,
            check=False,
        )
        assert result.returncode == code, f"{script}\n{result.stdout[-3000:]}{result.stderr[-6000:]}"
        assert "Traceback" not in result.stderr, result.stderr
        return result.stdout
