"""Lock a file against other processes. The kernel releases the lock if its holder exits."""

import fcntl


def try_lock(descriptor: int) -> bool:
    """Lock a file exclusively without waiting. Return False if another descriptor holds a lock on it."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
