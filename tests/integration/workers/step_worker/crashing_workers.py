"""Test subprocess that forks workers that crash or hang: `python -m tests.integration.workers.step_worker.crashing_workers DSN MODE`.

The workers run only the risk step. In mode `poison`, the order `poison` kills its worker; in mode `hang`, no call
returns. One worker is forked per line on stdin, each after the previous one has died.
"""

import os
import signal
import sys
import threading
from datetime import timedelta
from typing import Any

from orderwright.domain import outside
from orderwright.domain.outside import Answer, Request
from orderwright.domain.process.core.jobs import Step
from orderwright.infrastructure.postgres.store import PostgresStore
from orderwright.workers.step_worker.settings import WorkerSettings
from orderwright.workers.step_worker.worker import StepWorker


class CrashingGateway:
    """Approve every order except `poison`, which kills the process."""

    def call(self, request: Request, *, inquire_first: bool, act: bool = True, **kwargs: Any) -> Answer:
        assert isinstance(request, outside.AssessRisk)
        if request.order_id == "poison":
            os.kill(os.getpid(), signal.SIGKILL)
        return outside.RiskVerdict(decision="approve", score=1)


class HangingGateway:
    """Block forever on every call."""

    def call(self, request: Request, *, inquire_first: bool, act: bool = True, **kwargs: Any) -> Answer:
        threading.Event().wait()
        raise AssertionError


def work(dsn: str, gateway: CrashingGateway | HangingGateway) -> None:
    """Run a worker until it is killed."""
    settings = WorkerSettings(
        name=f"doomed {os.getpid()}",
        steps=frozenset({Step.RISK}),
        threads=4,
        sweep=timedelta(milliseconds=50),
        grace=timedelta(seconds=1),
    )
    worker = StepWorker(PostgresStore(dsn), gateway, lambda _pairs: None, settings)
    worker.run()


def main(dsn: str, mode: str) -> None:
    """Fork one worker per input line."""
    gateway: CrashingGateway | HangingGateway = HangingGateway() if mode == "hang" else CrashingGateway()
    for _ in sys.stdin:
        child = os.fork()
        if child == 0:
            work(dsn, gateway)
            os._exit(0)
        os.waitpid(child, 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
