"""Run the manual's Compose commands, and tests through testcontainers, in real containers.

This needs root and Debian's docker.io, debootstrap and iproute2, but no registry. It builds the images from the last
commit, so commit your changes first.
"""

import argparse
import os
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from tools.containers import images
from tools.containers.engine import run_isolated
from tools.containers.scenarios import PREVIOUS_RELEASE, SCENARIOS


def main() -> int:
    """Download the inputs, then run the scenarios without a network."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cache", type=Path, help="directory that keeps the downloads and images for the next run")
    parser.add_argument("--only", nargs="+", choices=SCENARIOS, default=list(SCENARIOS), help="scenarios to run")
    options = parser.parse_args()
    if os.geteuid() != 0 or not all(map(shutil.which, ("dockerd", "debootstrap", "ip"))):
        parser.error("run this as root, after `apt install docker.io debootstrap iproute2`")
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)  # clean up as after Ctrl-C

    with tempfile.TemporaryDirectory(prefix="orderwright-containers-", dir="/var/tmp") as name:
        directory = Path(name)
        cache = (options.cache or directory / "cache").absolute()
        cache.mkdir(parents=True, exist_ok=True)
        print("== downloads", flush=True)
        images.download(cache, commits=[PREVIOUS_RELEASE, "HEAD"])
        plugins = directory / ".docker/cli-plugins"
        plugins.mkdir(parents=True)
        (plugins / "docker-compose").symlink_to(images.compose_program(cache))
        (directory / ".gitconfig").write_text("[safe]\ndirectory = *\n")  # under sudo, another user owns the repository
        command = [sys.executable, "-u", "-m", "tools.containers.scenarios", str(cache), *options.only]
        return run_isolated(command, directory=directory)


if __name__ == "__main__":
    sys.exit(main())
