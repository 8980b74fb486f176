"""Fork server: imports a copy of the product once, then forks a process for each `orderwright` command.

It reads JSON lines from standard input (`id`, `args`, `env`, `log`, `skew_s`). It writes `{"id", "pid"}` when a child
starts and `{"id", "code"}` when it exits. At the end of input it kills the remaining children. `skew_s` is added to the
child's `time.time()`.
"""

import gc
import importlib
import json
import os
import select
import signal
import sys
import time
from typing import Any

PRELOADED = (
    "entrypoints.cli.registry",
    "entrypoints.bootstrap.dependency_container",
    "entrypoints.bootstrap.processes",
    "application.intake.accept",
    "application.intake.submit_file",
    "infrastructure.messaging.pgmq_connection",
)
"""The CLI imports these lazily. A child that had to import them would spend part of a scenario's time limit on it."""


def main() -> None:
    for name in PRELOADED:
        importlib.import_module(f"orderwright.{name}")
    gc.freeze()
    running: dict[int, str] = {}
    buffer = b""
    while True:
        if select.select([0], [], [], 0.01)[0]:
            chunk = os.read(0, 1 << 20)
            if not chunk:
                _kill_all(running)
                return
            *lines, buffer = (buffer + chunk).split(b"\n")
            for line in lines:
                request = json.loads(line)
                pid = os.fork() or _run_child(request)
                running[pid] = request["id"]
                _reply({"id": request["id"], "pid": pid})
        _reap(running)


def _reap(running: dict[int, str]) -> None:
    while running:
        pid, status = os.waitpid(-1, os.WNOHANG)
        if not pid:
            return
        _reply({"id": running.pop(pid), "code": os.waitstatus_to_exitcode(status)})


def _kill_all(running: dict[int, str]) -> None:
    for pid in running:
        os.kill(pid, signal.SIGKILL)
        os.kill(pid, signal.SIGCONT)
    for pid in running:
        os.waitpid(pid, 0)


def _reply(line: dict[str, Any]) -> None:
    os.write(1, json.dumps(line).encode() + b"\n")


def _run_child(request: dict[str, Any]) -> int:
    log = os.open(request["log"], os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    for descriptor, source in ((0, os.open(os.devnull, os.O_RDONLY)), (1, log), (2, log)):
        os.dup2(source, descriptor)
    os.environ.clear()
    os.environ.update(request["env"])
    sys.argv = ["orderwright", *request["args"]]
    if skew_s := request.get("skew_s"):
        true_time = time.time
        time.time = lambda: true_time() + skew_s
    code = 1
    try:
        from orderwright.entrypoints.cli import main as command

        command()
        code = 0
    except SystemExit as exit_request:
        code = exit_request.code if isinstance(exit_request.code, int) else int(exit_request.code is not None)
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(code)


if __name__ == "__main__":
    main()
