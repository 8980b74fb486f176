"""A watchdog process that stops the embedded PostgreSQL server when no client process remains.

Normally, the last client stops the server. The watchdog is needed if that client is killed first.

The watchdog is a long-running process, so this module keeps its imports to a minimum to save memory.
"""

import fcntl
import os
import sys


def main() -> None:
    """Wait for the lock, then stop the server. Arguments: the data directory and a stop script for `python -c`."""
    directory, stop_script = sys.argv[1:]
    if os.fork():
        return  # daemonize, so the parent need not wait for or reap the watchdog
    users_lock = os.open(f"{directory}/users.lock", os.O_RDWR | os.O_CREAT, 0o600)
    fcntl.flock(users_lock, fcntl.LOCK_EX)
    if os.path.exists(f"{directory}/postgres/data/postmaster.pid"):  # noqa: PTH110 - pathlib is a large import
        os.set_inheritable(users_lock, True)  # noqa: FBT003 - block new users until the server has stopped
        os.execv(sys.executable, [sys.executable, "-c", stop_script, directory])  # noqa: S606 - no shell is wanted


if __name__ == "__main__":
    main()
