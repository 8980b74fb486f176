"""End a finished command although threads of the shop's code are still running.

Python waits for such threads at exit, so a deploy or a supervisor would never see the command end. A signal interrupts
that wait, as Ctrl-C would. Python then treats the threads as daemon threads and exits as usual, whereas `os._exit` would
lose the shop's buffered writes. As with any daemon thread, Python aborts if one is printing at that moment.
"""

import atexit
import signal
import sys
import threading
from contextlib import suppress

EXIT_WAIT_S = 5.0


def limit_exit_wait() -> None:
    """Limit Python's wait for threads to `EXIT_WAIT_S` from now. Call this when the process is about to exit."""
    if not _awaited_thread_names():
        return
    previous_handler = signal.signal(signal.SIGALRM, _interrupt_wait)
    # The last exit handlers run first, so the shop's handlers have no time limit and report their errors.
    atexit.register(signal.signal, signal.SIGALRM, previous_handler or signal.SIG_DFL)
    atexit.register(signal.setitimer, signal.ITIMER_REAL, 0)
    atexit.register(setattr, sys, "unraisablehook", sys.unraisablehook)
    signal.setitimer(signal.ITIMER_REAL, EXIT_WAIT_S)


def _interrupt_wait(_number: int, _frame: object) -> None:
    names = ", ".join(_awaited_thread_names())
    with suppress(ValueError, OSError):  # the shop's code may have closed the stream
        print(f"orderwright: exiting with threads still running: {names}. Stop them in your code.", file=sys.stderr)
    sys.unraisablehook = lambda _error: None  # Python would print the following exception with a traceback
    raise TimeoutError


def _awaited_thread_names() -> list[str]:
    """Name the threads for which Python waits at exit. These include the daemon threads of a `ThreadPoolExecutor`."""
    pooled = getattr(sys.modules.get("concurrent.futures.thread"), "_threads_queues", ())
    others = [thread for thread in threading.enumerate() if thread is not threading.main_thread()]
    return [thread.name for thread in others if not thread.daemon or thread in pooled]
