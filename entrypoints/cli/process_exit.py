"""End a finished command although threads of the shop's code are still running.

Python waits for such threads at exit, so a deploy or a supervisor would never see the command end. It has no public way
to limit that wait, so this module uses three private names of CPython. `test_shared_process.py` checks them.
"""

import atexit
import os
import signal
import sys
import threading
from contextlib import suppress

EXIT_WAIT_S = 5.0


def limit_exit_wait(error: BaseException | None) -> None:
    """Limit Python's wait for threads. `error` is the exception that ends the command, which decides the exit code."""
    if not _is_main_program():
        return
    status = error.code if isinstance(error, SystemExit) else error
    code = status if isinstance(status, int) else int(status is not None)
    # This hook runs before Python waits for the threads. Those of `atexit` run only afterwards.
    threading._register_atexit(_start_exit_timer, code)  # type: ignore[attr-defined]  # noqa: SLF001


def _is_main_program() -> bool:
    """Return whether Python runs our script or module. A program that calls `main` decides on its own exit."""
    program = vars(sys.modules["__main__"])
    package = (program.get("__package__") or "").partition(".")[0]
    return "orderwright" in (package, os.path.basename(program.get("__file__") or ""))  # noqa: PTH119 - a slow import


def _start_exit_timer(code: int) -> None:
    """Exit after `EXIT_WAIT_S` if Python still waits for a thread, such as a `Timer` that the shop's code has started.

    A signal interrupts the wait, so that the exit handlers run on the main thread, as they do in any other exit.
    """

    def exit_now(_number: int, _frame: object) -> None:
        names = ", ".join(_awaited_thread_names())
        with suppress(ValueError):  # the shop's code may have closed the stream
            print(f"orderwright: exiting with threads still running: {names}. Stop them in your code.", file=sys.stderr)
        try:
            atexit._run_exitfuncs()  # noqa: SLF001 - `os._exit` skips them
            sys.stdout.flush()
        finally:
            os._exit(code)

    def cancel() -> None:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, previous_handler or signal.SIG_DFL)

    if _awaited_thread_names():
        previous_handler = signal.signal(signal.SIGALRM, exit_now)
        atexit.register(cancel)  # last, so that it runs before the other exit handlers
        signal.setitimer(signal.ITIMER_REAL, EXIT_WAIT_S)


def _awaited_thread_names() -> list[str]:
    """Name the threads for which Python waits at exit. These include the daemon threads of a `ThreadPoolExecutor`."""
    pooled = getattr(sys.modules.get("concurrent.futures.thread"), "_threads_queues", ())
    others = [thread for thread in threading.enumerate() if thread is not threading.main_thread()]
    return [thread.name for thread in others if not thread.daemon or thread in pooled]
