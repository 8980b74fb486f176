"""Signal and stop a process of the copy of Orderwright that a mutation test runs."""

import signal
import subprocess

from tests.kit.fork_server import Child

STOP_TIMEOUT_S = 40.0


class Process:
    """A forked command whose timeouts are results and not errors, because a mutant may hang."""

    def __init__(self, child: Child) -> None:
        self._child = child
        self.pid = child.pid

    def signal(self, number: signal.Signals) -> None:
        self._child.send_signal(number)

    def wait(self, within_s: float) -> int | None:
        """Return the exit code, or None if the process is still running."""
        try:
            return self._child.wait(within_s)
        except subprocess.TimeoutExpired:
            return None

    def kill(self) -> None:
        """Send SIGKILL and wait for the process to exit."""
        self.signal(signal.SIGKILL)
        self.wait(STOP_TIMEOUT_S)

    def stop(self) -> None:
        """Request a graceful shutdown, and kill the process if that times out."""
        self.signal(signal.SIGTERM)
        if self.wait(STOP_TIMEOUT_S) is None:
            self.kill()
