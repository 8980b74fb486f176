"""End a finished command although threads of the shop's code are still running.

Python waits for such threads at exit, so a deploy or a supervisor would never see the command end. A signal interrupts
that wait, as Ctrl-C would. Python then treats the threads as daemon threads and exits as usual, whereas `os._exit` would
lose the shop's buffered writes. As with any daemon thread, Python aborts if one is printing at that moment.

This needs two private names of CPython, which `test_shared_process.py` checks.
"""

import atexit
import os
import signal
import sys
import threading
from contextlib import suppress

EXIT_WAIT_S = 5.0


def limit_exit_wait() -> None:
    """Limit Python's wait for threads to `EXIT_WAIT_S`."""
    if _is_main_program():
        # This hook runs before Python waits for the threads. Those of `atexit` run only afterwards.
        threading._register_atexit(_start_exit_timer)  # type: ignore[attr-defined]  # noqa: SLF001


def _is_main_program() -> bool:
    """Return whether Python runs our script or module. A program that calls `main` decides on its own exit."""
    program = vars(sys.modules["__main__"])
    package = (program.get("__package__") or "").partition(".")[0]
    return "orderwright" in (package, os.path.basename(program.get("__file__") or ""))  # noqa: PTH119 - a slow import


def _start_exit_timer() -> None:
    if not _awaited_thread_names():
        return
    previous_hook = sys.unraisablehook
    previous_handler = signal.signal(signal.SIGALRM, _interrupt_wait)

    def restore() -> None:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, previous_handler or signal.SIG_DFL)
        sys.unraisablehook = previous_hook

    atexit.register(restore)  # last, so that it runs before the other exit handlers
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
