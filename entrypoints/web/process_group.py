"""Run several web processes on one socket.

With `--workers N`, further server processes accept connections on the first process's socket. The first process serves
requests itself, restarts the others if they exit, and stops them with itself.
"""

import os
import sys

from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.entrypoints.supervisor import Child, Supervisor
from orderwright.entrypoints.web.web_process import WebProcess

log = get_logger()

STARTUP_KEY_VARIABLE = "ORDERWRIGHT_INHERITED_STARTUP_KEY"
EXIT_S = 3.0  # for a child to exit after its requests have finished


class WebProcessGroup:
    """Runs `first` and `size - 1` copies of this command. All accept the dashboard's `startup_key`."""

    def __init__(self, first: WebProcess, size: int, *, startup_key: str, grace_s: float) -> None:
        self._first, self._size, self._socket = first, size, first.share_socket()
        environment = {**os.environ, STARTUP_KEY_VARIABLE: startup_key}
        self._children = Supervisor(environment, notify=log.warning, grace_s=grace_s + EXIT_S)
        self._children_finished = False
        self._closing = OwnThread(target=self._close_children, name="web-children", daemon=True)

    def run(self) -> bool:
        for number in range(2, self._size + 1):
            arguments = [*sys.argv[1:], "--child", str(number), str(self._socket)]
            self._children.start(Child(name=f"web-{number}", arguments=arguments, descriptors=[self._socket]))
        self._closing.start()
        try:
            finished = self._first.run()
        finally:
            self.stop()
            self._closing.join()
        return finished and self._children_finished

    def stop(self) -> None:
        self._first.stop()

    def _close_children(self) -> None:
        """Drain the children together with the first process. New connections fail once all have closed the socket."""
        self._first.stopping.wait()
        self._children.stop_restarting()
        os.close(self._socket)
        self._children_finished = self._children.close()
