"""A custom step that forks child processes."""

import multiprocessing
import signal
import socket
from pathlib import Path

from orderwright import CustomStep, StepResult

FORK = multiprocessing.get_context("fork")


def terminate_children(_order, _key):
    with FORK.Pool(2) as pool:
        assert pool.map(abs, [-1, -2]) == [1, 2]
    for _ in range(10):
        child = FORK.Process(target=signal.pause)
        child.start()
        child.terminate()
        child.join()
        assert child.exitcode == -signal.SIGTERM
    return StepResult.done()


def leave_child(_order, _key):
    """Start a child that echoes the data on a socket of the step, and exits when the test closes that socket."""
    with socket.create_connection(("127.0.0.1", int(Path("test.port").read_text()))) as test:
        FORK.Process(target=_echo, args=[test]).start()
    return StepResult.done()


def _echo(test):
    while data := test.recv(1):
        test.sendall(data)


terminating = CustomStep("render", before="authorize", run=terminate_children)
leaving = CustomStep("render", before="authorize", run=leave_child)
