"""A new installation with the settings that `orderwright init` writes, on PostgreSQL, with a movable clock.

    shop.init("--payment-service none ...", stripe_secret_key="...")  # the flags and the environment of `init`
    shop.configure('return_window_days = 14')  # lines that the manual tells this shop to add
    shop.start()
    shop.run("stock receive MAIN CUP 10 --delivery d1")
    shop.dashboard().submit("/orders/A-1", "/orders/A-1/hold")
    shop.wait(hours=1, every=timedelta(minutes=1))

The worker, the webhook inbox and the projector are those of `orderwright run`, with the real adapters, retries and
circuit breakers. They run in the test's thread, and only during `work`, which `run` and `wait` call.
"""

import json
import shlex
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import datetime, time, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any

from typer.testing import CliRunner

from orderwright.application.back_office.attention.source import AttentionItem
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.process.core.attention_item import Kind
from orderwright.entrypoints.bootstrap import Runtime, processes
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.app import Dashboard
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.workers.step_worker.mailbox import WakeUp
from orderwright.workers.step_worker.process import WorkerProcess
from tests.kit.web.browser import Browser
from tests.kit.web.users import PASSWORD, add_users
from tests.system.ordinary_shops.clock import Clock

if TYPE_CHECKING:
    from orderwright.workers.step_worker.worker import StepWorker

SINGLE_THREAD_SETTINGS = {"call_threads": 0, "lease_s": 86_400}
"""The worker makes its calls in the test's thread, and the clock extends its lease."""
MAX_ROUNDS = 200


class Installation:
    """One shop's Orderwright, in the current directory.

    `roles` holds the functions that `work` calls in each round. Each returns whether it did something, and a test can
    add its own, such as a shop connector. `attention` collects every item that the needs-attention list has shown.
    """

    def __init__(self, database_url: str, clock: Clock, stack: ExitStack) -> None:
        self.database_url = database_url
        self.clock = clock
        self.first_day = clock.now().date() - timedelta(days=1)  # in any time zone
        self.roles: list[Callable[[], object]] = []
        self.attention: dict[tuple[str | None, str], AttentionItem] = {}
        self._processes = stack.enter_context(ExitStack())
        self._is_running = False
        self._should_kill: Callable[[], bool] | None = None
        self._projections_may_stop = False

    def init(self, flags: str, **environment: str) -> None:
        """Run `orderwright init`, and add one dashboard user per role. `environment` holds settings by name."""
        settings = {"database_url": self.database_url, **environment}
        self.run(f"init {flags}", env={f"ORDERWRIGHT_{name.upper()}": value for name, value in settings.items()})
        add_users(self.database_url, *Role)

    def configure(self, toml: str) -> None:
        """Append lines to the settings file. They apply from the next `start`."""
        with Path("orderwright.toml").open("a", encoding="utf-8") as file:
            file.write(f"{toml}\n")

    def start(self, *, workers: int = 1) -> None:
        """Start the background roles, or restart them with the current settings file."""
        self._processes.close()
        self.runtime = self._processes.enter_context(Runtime(load(SINGLE_THREAD_SETTINGS)[0]))
        self._store = self.runtime.storage.store()
        self.workers: list[StepWorker] = []
        process = self.start_worker(self.runtime)
        for _ in range(workers - 1):
            self.start_worker()
        self._inbox = process.inbox or self.runtime.webhooks.processor(self.runtime.messaging.wakeup_sender())
        projections = self.runtime.storage.projections()
        projections.install()
        self._projector = projections.projector_without_leases()
        self._processes.callback(self._projector.close)
        self._dashboard = Dashboard(self.runtime)
        self._is_running = True
        self.work()

    def start_worker(self, runtime: Runtime | None = None) -> WorkerProcess:
        """Add a worker. By default it has its own connections and caches, like a separate process."""
        runtime = runtime or self._processes.enter_context(Runtime(load(SINGLE_THREAD_SETTINGS)[0]))
        process = processes.step_worker(runtime)
        self.workers.append(process.worker)
        self._processes.callback(process.worker.calls.close)
        self._processes.callback(process.worker.lease.release)
        return process

    def kill_worker_when(self, condition: Callable[[], bool]) -> None:
        """Kill the worker whose iteration makes the condition true. It loses the responses that it has not stored."""
        self._should_kill = condition

    @contextmanager
    def tolerating_stopped_projections(self) -> Iterator[None]:
        """Let a projection stop without failing the test, as between a switch and the projector's restart."""
        self._projections_may_stop = True
        yield
        self._projections_may_stop = False

    # --- people ---

    def run(self, line: str, *, code: int = 0, **options: Any) -> str:
        """Run a CLI command, check its exit code, let the roles work, and return the command's standard output."""
        result = CliRunner().invoke(app, shlex.split(line), catch_exceptions=False, **options)
        assert result.exit_code == code, result.output
        if self._is_running:
            self.work()
        return result.stdout

    def rows(self, line: str) -> Any:
        """Run a CLI command with `--json`, and return its parsed output."""
        return json.loads(self.run(f"{line} --json"))

    def dashboard(self, role: Role = Role.OPERATE) -> Browser:
        """Sign in to the dashboard. A session ends overnight. Call `work` after a form."""
        browser = Browser(self._dashboard)
        assert browser.sign_in(role.value, PASSWORD).status_code == 303
        return browser

    def open_items(self) -> list[AttentionItem]:
        """Return the current needs-attention list, oldest first."""
        return list(reversed(self.runtime.queries.attention.page(limit=1000).items))

    # --- time ---

    def wait(self, *, every: timedelta | None = None, **duration: float) -> None:
        """Let time pass, and let the roles work at the end and at the interval `every`. Takes `timedelta` arguments."""
        remaining = timedelta(**duration)
        while remaining > timedelta(0):
            step = min(every or remaining, remaining)
            self.clock.advance(step)
            self.work()
            remaining -= step

    def wait_until(self, hour: int, minute: int = 0) -> None:
        """Wait until the shop's local clock next shows this time."""
        now = self.clock.now().astimezone(self.runtime.settings.zone)
        target = datetime.combine(now.date(), time(hour, minute), now.tzinfo)
        self.wait(seconds=(target - now).total_seconds() % 86_400)

    # --- the background roles ---

    def work(self) -> None:
        """Run the roles until none can do more without the passing of time."""
        for _ in range(MAX_ROUNDS):
            has_worked = [role() for role in (*self.roles, self._process_webhooks, self._run_jobs)]
            if not any(has_worked) and not self._project():
                break
        else:
            raise AssertionError(f"the roles never come to rest: {self._store.runs()}")
        for item in self.open_items():
            order_id = None if item.kind is Kind.BREAKER else item.order_id  # an outage can name any waiting order
            self.attention.setdefault((order_id, item.key), item)

    def _process_webhooks(self) -> bool:
        self._inbox._poll_provider()
        return self._inbox.process_batch() > 0

    def _run_jobs(self) -> bool:
        """Do the relay's work, and run one iteration of each worker. An open circuit breaker can leave due jobs."""
        self._store.requeue_orphans()
        now = self._store.now()
        due = sorted({job.key.order_id for job in self._store.runs() if job.state != "dead" and job.due_at <= now})
        shares = [(worker, due[index :: len(self.workers)]) for index, worker in enumerate(self.workers)]
        has_worked = [self._run_worker(worker, order_ids) for worker, order_ids in shares]
        return any(has_worked)

    def _run_worker(self, worker: "StepWorker", order_ids: list[str]) -> bool:
        if order_ids:
            worker.mailbox.put(WakeUp(order_ids, lambda: None))
        batches = worker.counters.batches
        worker._apply_settings()
        worker.loop.run_once()
        if self._should_kill and self._should_kill():
            self._should_kill = None
            self.workers.remove(worker)
            worker.lease._registry.abandon(worker.lease.current)  # closes the connection that shows it is alive
        return worker.counters.batches > batches or len(worker.loop.in_flight) > 0

    def _project(self) -> bool:
        result = self._projector.advance()
        assert self._projections_may_stop or not result.stopped, result.stopped
        return bool(result.more or result.held_back)
