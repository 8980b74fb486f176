"""Run a private Docker daemon as root in a temporary directory.

It listens only on a socket in that directory and publishes ports only on 127.0.0.1. It uses the default bridge and
firewall rules, so no other Docker daemon may be running on the machine.
"""

import os
import resource
import shutil
import signal
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Self

START_TIMEOUT_S = 60.0
STOP_TIMEOUT_S = 60.0


class Engine:
    """Context manager that starts and stops the daemon."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def environment(self) -> Mapping[str, str]:
        """The environment that points `docker`, `docker-compose` and testcontainers at this daemon."""
        # BuildKit is the default only since Docker 23. Set DOCKER_BUILDKIT=0 to test the classic builder.
        return {"DOCKER_BUILDKIT": "1", **os.environ, "DOCKER_HOST": f"unix://{self._directory}/docker.sock"}

    def __enter__(self) -> Self:
        if os.geteuid() != 0 or not shutil.which("dockerd"):
            raise SystemExit(
                "containers: needs root and dockerd (Debian: apt install docker.io docker-compose debootstrap)"
            )
        if Path("/var/run/docker.sock").is_socket():
            raise SystemExit("containers: another dockerd seems to run on this machine (/var/run/docker.sock)")
        self._directory.mkdir(parents=True, exist_ok=True)
        directory = str(self._directory)
        command = [
            "dockerd",
            "--ip",
            "127.0.0.1",
            "-H",
            f"unix://{directory}/docker.sock",
            "--pidfile",
            f"{directory}/pid",
        ]
        command += ["--data-root", f"{directory}/data", "--exec-root", f"{directory}/exec"]
        with (self._directory / "dockerd.log").open("ab") as log:
            self._process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        self._wait_until_ready()
        return self

    def __exit__(self, *_: object) -> None:
        if self._process is not None:
            self._process.send_signal(signal.SIGTERM)
            self._process.wait(STOP_TIMEOUT_S)
            self._unmount()

    def _unmount(self) -> None:
        """Unmount the host network namespace, which dockerd 20.10 leaves behind and which blocks directory removal."""
        for line in Path("/proc/self/mounts").read_text().splitlines():
            mount_point = line.split()[1]
            if mount_point.startswith(f"{self._directory}/"):
                subprocess.run(["umount", mount_point], timeout=STOP_TIMEOUT_S, check=False)

    def _wait_until_ready(self) -> None:
        deadline = time.monotonic() + START_TIMEOUT_S
        while subprocess.run(
            ["docker", "version"], env=self.environment, capture_output=True, timeout=START_TIMEOUT_S, check=False
        ).returncode:
            if time.monotonic() > deadline or self._process is None or self._process.poll() is not None:
                raise SystemExit(f"containers: dockerd did not start; see {self._directory}/dockerd.log")
            time.sleep(0.2)


def files_limit() -> int:
    """Return the highest open-file limit that a container can have on this machine."""
    return min(65536, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
