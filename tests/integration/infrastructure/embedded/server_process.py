"""Test subprocess that starts an embedded server, prints whether it is the owner, and runs until stdin closes."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.paths import ROOT


@contextmanager
def server_process(directory: Path) -> Iterator["subprocess.Popen[str]"]:
    """Run this module as a subprocess and kill it on exit."""
    command = [sys.executable, "-m", "tests.integration.infrastructure.embedded.server_process", str(directory)]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def read_ownership(process: "subprocess.Popen[str]") -> str:
    """Read the subprocess's first line: `owns` or `attached`."""
    assert process.stdout is not None
    return process.stdout.readline().strip()


def main() -> None:
    server = EmbeddedPostgres(Path(sys.argv[1]))
    server.start()
    print("owns" if server.owns else "attached", flush=True)  # noqa: T201 - the test reads it
    sys.stdin.read()
    server.stop()


if __name__ == "__main__":
    main()
