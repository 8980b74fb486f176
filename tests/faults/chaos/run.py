"""The context passed to each fault scenario: load generation, fault injection and progress queries.

`ORDERWRIGHT_TEST_CHAOS_LENGTH` multiplies the duration and order count of the long-running scenarios.
"""

import json
import os
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from random import Random
from subprocess import TimeoutExpired
from time import monotonic
from typing import TYPE_CHECKING, Any

from tests.faults.chaos.matrix import Row
from tests.kit.deployment.deployment import FAILPOINT_LOG, Deployment, fail_points
from tests.kit.deployment.fake_providers import FakeProviders
from tests.kit.deployment.load import Order, Submission, make_orders
from tests.kit.deployment.processes import Role, Supervisor
from tests.kit.faults import signals
from tests.kit.waiting import Condition, await_that, comes_true

if TYPE_CHECKING:
    from pathlib import Path

    from tests.kit.faults.clocks import ServerClock
    from tests.kit.faults.power import Disk
    from tests.kit.servers.etcd import EtcdCluster
    from tests.kit.servers.rabbitmq import RabbitNode

TIMEOUT_S = 90.0
SCALE = int(os.environ.get("ORDERWRIGHT_TEST_CHAOS_LENGTH", "1"))


class Run:
    """One execution of a row against a deployment."""

    def __init__(self, shop: Deployment, row: Row, seed: int, supervisor: Supervisor) -> None:
        self.shop = shop
        self.row = row
        self.seed = seed
        self.rng = Random(f"{seed} {row.number}")
        self.supervisor = supervisor
        self.node: RabbitNode | None = None
        self.clock: ServerClock | None = None
        self.etcd: EtcdCluster | None = None
        self.disk: Disk | None = None
        self.injected = 0
        self.notes: list[str] = []
        self.orders: list[Order] = []
        self._armed: list[Role] = []
        self._client_env: dict[str, str] = {}
        self._restarts = supervisor.restarts
        self._fired_before = len(self._fired())

    @property
    def services(self) -> FakeProviders:
        """The fake Stripe and SMTP servers. Only the `services` group has them."""
        assert self.shop.plan.services is not None
        return self.shop.plan.services

    # Load

    @contextmanager
    def load(self, orders: int = 40, *, seconds: float = 1.0) -> Iterator[list[Order]]:
        """Submit new orders over `seconds` while the block runs, then wait until all are accepted."""
        with self.load_orders(self.new_orders(orders), seconds=seconds) as batch:
            yield batch

    @contextmanager
    def load_orders(self, batch: list[Order], *, seconds: float = 1.0) -> Iterator[list[Order]]:
        """Like `load`, for existing orders."""
        shop = self.shop
        rate = len(batch) / seconds
        submission = Submission(shop.command_line, shop.history, batch, shop.folder, rate=rate, **self._client_env)
        try:
            yield batch
        finally:
            submission.finish()

    def new_orders(self, orders: int) -> list[Order]:
        """Generate orders for this row without submitting them."""
        prefix = f"{self.row.number}-{len(self.orders)}"
        batch = make_orders(orders, prefix=prefix, rng=self.rng)
        self.orders += batch
        return batch

    def submit(self, orders: int = 40, *, seconds: float = 1.0) -> list[Order]:
        """Submit new orders and wait until all are accepted."""
        with self.load(orders, seconds=seconds) as batch:
            pass
        return batch

    def submit_orders(self, batch: list[Order], *, seconds: float = 1.0) -> None:
        """Like `submit`, for existing orders."""
        with self.load_orders(batch, seconds=seconds):
            pass

    def await_closed(self, share: float, within_s: float = TIMEOUT_S) -> None:
        """Wait until the fraction `share` of this row's orders is closed."""
        target = int(len(self.orders) * share)
        await_that(lambda: self.closed() >= target, within_s=within_s)

    def await_started(self, orders: int = 5, within_s: float = TIMEOUT_S) -> None:
        """Wait until the given number of this row's orders have had their risk check."""
        await_that(lambda: self.count("RiskAssessed") >= orders, within_s=within_s)

    def closed(self) -> int:
        return self.count("OrderClosed")

    def query(self, query: str) -> list[tuple[Any, ...]]:
        """Return the query's rows, or an empty list if the database is unavailable."""
        return self.shop.observer.query(query) or []

    # Faults

    def record_fault(self, times: int = 1) -> None:
        self.injected += times

    def arm(self, plan: str, *roles: str, **settings: str) -> None:
        """Restart the roles (default: all workers) with a failpoint plan and extra settings."""
        names = roles or [role.name for role in self.shop.workers()]
        for role in map(self.shop.role, names):
            self._armed.append(role)
            role.restart(**self.fail_points(plan), **settings)

    def arm_clients(self, plan: str) -> None:
        """Apply a failpoint plan to the first attempt of every later submission."""
        self._client_env = self.fail_points(plan)

    def fail_points(self, plan: str) -> dict[str, str]:
        """Return the environment variables that enable a failpoint plan."""
        return fail_points(self.shop.folder, plan)

    def fired(self) -> int:
        """Count the failpoints that have fired during this row."""
        return len(self._fired()) - self._fired_before

    def await_fired(self, times: int, within_s: float = TIMEOUT_S) -> None:
        await_that(lambda: self.fired() >= times, within_s=within_s)

    def disarm_after(self, times: int) -> None:
        """Disable the failpoints once they have fired `times` times or all orders are closed."""
        await_that(lambda: self.fired() >= times or self.closed() >= len(self.orders), within_s=TIMEOUT_S)
        self.arm("none")

    def hold(self, seconds: float) -> None:
        """Keep the current fault state for `seconds`."""
        threading.Event().wait(seconds)

    def kill(self, name: str) -> None:
        """Send SIGKILL to a role. The supervisor restarts it."""
        signals.kill(self.shop.role(name).pid)
        self.record_fault()

    def measure_takeover_s(self, victim: str, inject: Any, within_s: float = 30.0) -> float:
        """Inject a fault into a busy worker and return the seconds until it no longer owns any runs."""
        name = f"worker@%:{self.shop.role(victim).pid}" if victim.startswith("run") else victim
        ids = f"SELECT id FROM holders WHERE name LIKE '{name}'"
        held = f"SELECT count(*) FROM step_runs WHERE state = 'running' AND holder IN ({ids})"
        self.keep_busy(lambda: bool((rows := self.query(held)) and rows[0][0] >= 3))
        owner_ids = ",".join(str(owner_id) for (owner_id,) in self.query(ids))
        still_owned = f"SELECT count(*) FROM step_runs WHERE state = 'running' AND holder IN ({owner_ids})"
        inject()
        since = monotonic()
        await_that(lambda: bool((rows := self.query(still_owned)) and rows[0][0] == 0), within_s=within_s)
        took = monotonic() - since
        self.notes.append(f"taken over after {took:.2f} s")
        return took

    def keep_busy(self, is_busy: Condition) -> None:
        """Submit orders until the condition holds, because other workers may claim a whole batch first."""
        deadline = monotonic() + TIMEOUT_S
        while not comes_true(is_busy, within_s=4):
            assert monotonic() < deadline, "the target worker never claimed enough runs"
            self.submit(20, seconds=0.5)

    def heal(self) -> None:
        """Remove all faults and record the time in the history."""
        self.injected += self.fired()
        shop = self.shop
        signals.thaw(shop.cluster.processes())
        for role in [*shop.roles, shop.simulator]:
            with suppress(AssertionError):
                signals.thaw([role.pid])
        for proxy in shop.proxies.values():
            proxy.heal()
        for role in self._armed:
            role.restart(**self.fail_points("none"))
        for role in [*shop.roles, shop.simulator]:
            role.ensure()
        shop.configure_simulator(**shop.behaviour)
        if shop.plan.services:
            shop.plan.services.heal()
        shop.history.mark("calm", datetime.now(UTC).isoformat())
        if restarts := self.supervisor.restarts - self._restarts:
            self.notes.append(f"{restarts} restarts")

    def command(self, *arguments: str, within_s: float = 60.0) -> int:
        """Run a CLI command and return its exit code, or -1 on timeout."""
        try:
            return self.shop.command_line.run(*arguments, within_s=within_s)
        except TimeoutExpired:
            return -1

    def doctor(self) -> list[dict[str, str]]:
        """Return the failures and warnings that `doctor` reports."""
        output = self.shop.command_line.read("doctor", "--json", within_s=TIMEOUT_S)
        start = re.search(r"^\[", output, re.MULTILINE)  # the output also has log lines
        assert start, f"doctor printed no findings: {output[-500:]}"
        findings, _ = json.JSONDecoder().raw_decode(output, start.start())
        return [finding for finding in findings if finding["state"] != "ok"]

    def assert_doctor_names(self, cause: str) -> dict[str, str]:
        """Require that exactly one finding matches the pattern, and that no other check fails. Return that finding."""
        problems = self.doctor()
        matching = [finding for finding in problems if re.search(cause, finding["why"])]
        other_failures = [finding for finding in problems if finding["state"] == "fail" and finding not in matching]
        assert len(matching) == 1, f"doctor must name {cause!r} once: {problems}"
        assert not other_failures, f"doctor reports further failures: {other_failures}"
        return matching[0]

    def await_finding(self, check: str, cause: str) -> None:
        """Wait until this check of `doctor` matches the pattern. Some checks report a fault only once it has lasted."""
        deadline = monotonic() + TIMEOUT_S
        while True:
            problems = self.doctor()
            if any(finding["check"] == check and re.search(cause, finding["why"]) for finding in problems):
                break
            assert monotonic() < deadline, f"doctor must report {cause!r} under {check!r}: {problems}"
        other_failures = [finding for finding in problems if finding["state"] == "fail" and finding["check"] != check]
        assert not other_failures, f"doctor reports further failures: {other_failures}"

    def count(self, event: str, category: str = "order") -> int:
        """Count this row's events of one type."""
        like = f"{category}-{self.row.number}-%"
        rows = self.query(f"SELECT count(*) FROM events WHERE type = '{event}' AND stream LIKE '{like}'")
        return int(rows[0][0]) if rows else 0

    def queued_runs(self, step: str) -> int:
        """Count this row's queued runs of a step."""
        like = f"{self.row.number}-%"
        rows = self.query(f"SELECT count(*) FROM step_runs WHERE step = '{step}' AND order_id LIKE '{like}'")
        return int(rows[0][0]) if rows else 0

    def _fired(self) -> list[str]:
        log: Path = self.shop.folder / FAILPOINT_LOG
        if not log.exists():
            return []
        return [line for line in log.read_text(encoding="utf-8").splitlines() if line.startswith("fired ")]
