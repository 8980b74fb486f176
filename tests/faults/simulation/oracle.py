"""Test oracle that checks invariants after every commit, independently of the production logic.

It checks that versions and positions have no gaps, events follow `order_model`, fencing tokens are respected, jobs are
dead-lettered only with cause, and stock allocations match their parcels. See `final_checks` for the final state.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import timedelta

from orderwright.application.pipeline.ports.store import AppendRequest, AppendResult, RecordedEvent
from orderwright.domain.errors import Poison, Unavailable
from orderwright.domain.process.core.jobs import Job, JobKey
from tests.faults.simulation import order_model, stock_model
from tests.faults.simulation.database import Database
from tests.faults.simulation.order_model import InvariantViolation, Order
from tests.faults.simulation.stock_model import Stock

MAX_FINDINGS = 50


class Oracle:
    """Collects violations in `findings` as (subject, message). Customers add confirmed orders to `acknowledged`."""

    def __init__(self, database: Database, *, attempts: int) -> None:
        self.findings: list[tuple[str, str]] = []
        self.orders: dict[str, Order] = defaultdict(Order)
        self.stocks: dict[str, Stock] = defaultdict(Stock)
        self.types: Counter[str] = Counter()
        self.acknowledged: set[str] = set()
        self.attempted: set[str] = set()
        self.expected_dead: set[JobKey] = set()
        self.failed_attempts: Counter[JobKey] = Counter()
        self.epochs: dict[JobKey, int] = {}
        self.on_commit: Callable[[Sequence[RecordedEvent]], None] = lambda _: None
        self._database = database
        self._attempts = attempts
        self._versions: Counter[str] = Counter()
        self._position = 0

    def report(self, subject: str, description: str) -> None:
        """Record a violation."""
        self._database.trace.note(subject, f"VIOLATION: {description}")
        if len(self.findings) < MAX_FINDINGS:
            self.findings.append((subject, description))

    @contextmanager
    def reporting_errors(self) -> Iterator[None]:
        """Record a check's own error as a violation. A worker would otherwise treat it as a failed call and continue."""
        try:
            yield
        except Exception as error:  # noqa: BLE001 - any error fails the run
            self.report("oracle", f"a check raised {error!r}")

    def claimed(self, runs: Sequence[Job]) -> None:
        """Check the fencing tokens and attempt counts of newly claimed runs."""
        for run in runs:
            self._grant(run.key, run.epoch)
            if run.attempts > self._attempts + 1:
                self.report(str(run.key), f"attempt {run.attempts} of {self._attempts}")

    def claim_response_lost(self, runs: Sequence[Job]) -> None:
        """Record claims whose response was lost. Each still uses up an attempt."""
        self.failed_attempts.update(run.key for run in runs)

    def failed(self, key: JobKey, error: Exception) -> None:
        """Record a failed call to an external service."""
        if isinstance(error, Poison):
            self.expected_dead.add(key)
        elif not isinstance(error, Unavailable):
            self.failed_attempts[key] += 1

    def check_commits(self) -> None:
        """Check everything committed since the previous check."""
        with self.reporting_errors():
            self._check_commits()

    def _check_commits(self) -> None:
        store = self._database.store
        if store.appends:
            appends, store.appends = store.appends, []
            for request, result in appends:
                self._check_append(request, result)
        last = store._log.last_position()
        if last == self._position:
            return
        touched: dict[str, None] = {}
        events = store.read_all(after=self._position, limit=last - self._position)
        for recorded in events:
            self._check_event(recorded)
            if recorded.stream.startswith("stock-"):
                touched[recorded.stream] = None
        self._position = last
        for stream in touched:
            self._check_allocations(stream)
        self.on_commit(events)

    def _check_event(self, recorded: RecordedEvent) -> None:
        stream, event = recorded.stream, recorded.event
        self._position += 1
        self._versions[stream] += 1
        if (recorded.position, recorded.version) != (self._position, self._versions[stream]):
            self.report(stream, f"version {recorded.version} at {recorded.position}, a gap or a duplicate")
        name = type(event).__name__
        self.types[name] += 1
        self._database.trace.note("log", f"{recorded.position} {stream} {recorded.version} {name}")
        category, _, identity = stream.partition("-")
        try:
            if category == "stock":
                stock_model.apply_stock(self.stocks[stream], event)
            else:
                order_model.apply(self.orders[identity.partition("+")[0]], stream, event)
        except InvariantViolation as violation:
            self.report(stream, f"{name} (version {recorded.version}): {violation}")
        if name == "AttentionDismissed":
            self._check_dismissal(identity, event.item)
        if name in ("UnitsRestored", "UnitsAdded"):
            warehouse = self.orders[identity.partition("+")[0]].parcels[identity].warehouse
            for units in event.units:
                self.stocks[f"stock-{warehouse}+{units.sku}"].restored[identity] += units.quantity

    def _check_dismissal(self, order_id: str, item: str) -> None:
        """Check a stock check that the pipeline dismissed itself. Simulated staff dismiss nothing."""
        _, number, ordinal = item.split("-")
        parcel = self.orders[order_id].parcels[f"{order_id}+{number}"]
        check = parcel.checks[int(ordinal) - 1]
        stocks = [self.stocks[f"stock-{parcel.warehouse}+{units.sku}"] for units in check.units]
        if check.cause != "removal" or all(any(at >= check.at for at in stock.write_offs) for stock in stocks):
            self.report(order_id, f"{item} was dismissed although a count may have missed its units")

    def _check_append(self, request: AppendRequest, result: AppendResult) -> None:
        """Check that an accepted append came from the latest claimant of its runs."""
        if result.outcome != "appended":
            return
        for settled in request.settled:
            granted = self.epochs.get(settled.key)
            if granted is not None and granted != settled.epoch:
                self.report(str(settled.key), f"written under epoch {settled.epoch}, but {granted} was issued since")
            if any(type(event).__name__ == "RefundRefused" for _, event in request.events):
                self.expected_dead.add(settled.key)
            if settled.state == "dead":
                self._check_dead_letter(settled.key, settled.error)
        for desired in request.new_jobs:
            if desired.key in request.carried:
                self.epochs.pop(desired.key, None)

    def may_repeat_refund(self, key: JobKey) -> bool:
        """Return whether the job sends a refund that an operator must confirm."""
        return key.step == "refund" and key.ordinal in self.orders[key.order_id].unconfirmed_refunds

    def _grant(self, key: JobKey, epoch: int) -> None:
        if epoch <= self.epochs.get(key, 0):
            self.report(str(key), f"epoch {epoch} was issued after {self.epochs[key]}")
        self.epochs[key] = epoch

    def _check_dead_letter(self, key: JobKey, error: str) -> None:
        is_expected = key in self.expected_dead or self.may_repeat_refund(key) or self._delays_cancellation(key)
        if self.failed_attempts[key] < self._attempts and not is_expected:
            self.report(str(key), f"a dead letter after {self.failed_attempts[key]} attempts: {error}")
        self.failed_attempts[key] = 0

    def _delays_cancellation(self, key: JobKey) -> bool:
        """Return whether a cancellation waits for a handover that is an hour old, so that an operator must decide."""
        order = self.orders[key.order_id]
        if key.step != "hand_over" or not order.cancelling:
            return False
        parcel = order.parcels[f"{key.order_id}+{key.part}"]
        return bool(parcel.pending_key) and self._database.store.now() - parcel.pending_since >= timedelta(hours=1)

    def _check_allocations(self, stream: str) -> None:
        """Check that allocations match active parcels, and that queued quantities match the orders' backorders."""
        warehouse, _, sku = stream.partition("-")[2].partition("+")
        stock = self.stocks[stream]
        for name, quantity in stock.allocated.items():
            parcel = self.orders[name.partition("+")[0]].parcels.get(name)
            if (
                parcel is None
                or parcel.untracked
                or parcel.state not in ("created", "labeled", "picking")
                or parcel.units.get(sku) != quantity
            ):
                self.report(stream, f"{quantity} allocated to {name}, which is {parcel}")
        for order_id, quantity in stock.queue.items():
            backordered = self.orders[order_id].backorders[warehouse, sku]
            if backordered != quantity - stock.reserved[order_id]:
                self.report(stream, f"{order_id} is queued for {quantity}, but waits for {backordered}")
