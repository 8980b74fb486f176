"""A forked child releases the registered descriptors. Each test forks in a new, single-threaded interpreter."""

import subprocess
import sys

PRELUDE = """
import os, socket
from orderwright.application.support.concurrency.close_on_fork import close_on_fork, connect_unshared

def child_keeps(descriptor):
    before = os.fstat(descriptor)
    if os.fork() == 0:
        os._exit(os.path.samestat(before, os.fstat(descriptor)))
    return os.wait()[1] != 0
"""


def run(*lines):
    script = PRELUDE + "\n".join(lines)
    result = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=60, check=False)
    assert (result.returncode, result.stderr) == (0, "")


def test_a_child_releases_a_registered_socket_and_its_duplicate():
    run(
        "ours = close_on_fork(socket.socket())",
        "assert not child_keeps(ours.fileno())",
        "assert not child_keeps(os.dup(ours.fileno()))",
    )


def test_a_child_keeps_a_socket_that_reuses_the_number_of_a_closed_file():
    run(
        "with close_on_fork(open(os.devnull)) as ours: number = ours.fileno()",
        "theirs = socket.socket()",
        "assert theirs.fileno() == number and child_keeps(number)",
    )


def test_a_connection_is_replaced_if_a_fork_copied_it_before_its_registration():
    run(
        "opened = []",
        "def connect():",
        "    opened.append(socket.socket())",
        "    assert len(opened) > 1 or child_keeps(opened[0].fileno())",
        "    return opened[-1]",
        "assert connect_unshared(connect) is opened[1]",
        "assert opened[0].fileno() == -1",
    )
